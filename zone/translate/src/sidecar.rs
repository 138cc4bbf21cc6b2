//! Translates a sidecar or delegated gateway. `inbound` and `outbound` have the methods for its
//! listeners.

use std::sync::Arc;

use torii_index::SidecarView;
use torii_ir::{self as ir, Diagnostics, ResourceRef};
use torii_resource::kinds::Dataplane;
use torii_resource::tags::Tags;

use crate::outbound::{OutboundKey, OutboundResolver};
use crate::policy::proxy_patch;
use crate::policy::telemetry::{ProxyHost, TelemetryProxy};
use crate::policy::tracing::SidecarTracing;
use crate::upstream::policies::tags_header;

/// Translates the listeners of one sidecar, each on its own, with the settings that they share.
#[derive(Debug)]
pub struct SidecarTranslator<'a> {
    /// The input.
    pub view: &'a SidecarView,
    /// The proxy as it appears in its logs, spans and metrics.
    pub proxy: TelemetryProxy<'a>,
    /// The tracing of its HTTP listeners.
    pub tracing: SidecarTracing<'a>,
    /// The patches of each MeshProxyPatch, in order.
    pub patches: Vec<ir::Patches>,
    pub(crate) tag_sets: Vec<&'a Tags>,
    pub(crate) tags_header: Arc<str>,
}

impl<'a> SidecarTranslator<'a> {
    /// Translates the shared settings, and reports their problems.
    pub fn new(view: &'a SidecarView, host: ProxyHost<'a>, report: &mut Diagnostics) -> Self {
        let proxy = TelemetryProxy::of_sidecar(view, host);
        let tag_sets = view.proxy.tag_sets();
        Self {
            view,
            tracing: SidecarTracing::new(view, &proxy, report),
            patches: proxy_patch::mesh::translate(&view.matched, report),
            proxy,
            tags_header: tags_header(&tag_sets).into(),
            tag_sets,
        }
    }

    /// Translates all inbounds and outbounds, for a host whose addresses are unknown.
    pub fn translate(self, host_has_ipv6: bool, report: &mut Diagnostics) -> ir::Sidecar {
        let own_ips = self.view.proxy.own_ips();
        let mut outbounds = Vec::new();
        for key in OutboundKey::all(self.view, report) {
            if !matches!(key, OutboundKey::Address(address) if own_ips.contains(&address.ip())) {
                key.for_each_listener(self.view, host_has_ipv6, |outbound| {
                    outbounds.extend(self.outbound(outbound, report).map(|(node, _)| node));
                });
            }
        }
        ir::Sidecar {
            source: self.dataplane().field(""),
            inbounds: self.inbounds(&[], report),
            outbounds,
            patches: self.patches,
        }
    }

    /// Returns the resolver of the destinations, or `None` if the proxy has no outbounds.
    pub fn resolver(&self) -> Option<OutboundResolver<'_>> {
        OutboundResolver::new(self.view, &self.tag_sets)
    }

    pub(crate) fn dataplane(&self) -> ResourceRef {
        let id = &self.view.proxy.id;
        ResourceRef::of::<Dataplane>(id.mesh.as_str(), id.name.as_str())
    }
}
