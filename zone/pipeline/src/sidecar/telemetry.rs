//! Renders the parts of a sidecar's access logs, tracing and metrics that belong to no inbound or
//! outbound (targetref §4.7-§4.9).

use torii_index::SidecarView;
use torii_ir::{self as ir, Diagnostics};
use torii_resource::policy::PASS_THROUGH;
use torii_resource::targetref::{Destination, MatchedPolicies};
use torii_translate::policy as translate;
use torii_translate::policy::telemetry::{ProxyHost, TelemetryProxy};
use torii_translate::policy::tracing::SidecarTracing;

use crate::sidecar::inbound::model::ServedInbound;
use crate::sidecar::inbound::rules::InboundPolicies;
use crate::sidecar::outbound_cache::OutboundCache;
use torii_render::policy::{access_log, collector, metrics};
use torii_render::{DataplaneFeatures, PortReuse};
use torii_render::{TypeUrl, XdsSnapshot};

/// The telemetry settings and patches that a sidecar's listeners share.
pub(crate) struct SidecarTelemetry<'a> {
    pub(crate) proxy: TelemetryProxy<'a>,
    pub(crate) tracing: SidecarTracing<'a>,
    /// The patches of each MeshProxyPatch, in order.
    pub(crate) patches: Vec<ir::Patches>,
    port_reuse: PortReuse,
}

impl<'a> SidecarTelemetry<'a> {
    pub(crate) fn new(
        view: &'a SidecarView,
        features: &'a DataplaneFeatures,
        report: &mut Diagnostics,
    ) -> Self {
        let host = ProxyHost {
            log_pipe: features.log_pipe.as_deref(),
            system_ca: features.system_ca.as_deref(),
            agent: &features.telemetry,
        };
        let proxy = TelemetryProxy::of_sidecar(view, host);
        Self {
            tracing: SidecarTracing::new(view, &proxy, report),
            patches: translate::proxy_patch::mesh::translate(&view.matched, report),
            proxy,
            port_reuse: features.port_reuse,
        }
    }

    /// Adds the access logs and the tracing to the policies of an inbound.
    pub(super) fn apply_to_inbound(
        &self,
        inbound: &ServedInbound<'_>,
        matched: &MatchedPolicies,
        rules: &mut InboundPolicies,
        report: &mut Diagnostics,
    ) {
        let is_http = inbound.workload.protocol.is_http();
        rules.logs = translate::access_log::mesh::inbound(&self.proxy, matched, is_http, report);
        if is_http {
            rules.tracing = self.tracing.for_inbound(inbound.service);
        }
    }

    /// Adds the logs of passthrough traffic, the metrics ports, and the collectors that any listener
    /// references.
    pub(super) fn add_resources(
        &self,
        view: &SidecarView,
        snapshot: &mut XdsSnapshot,
        outbounds: &OutboundCache,
        report: &mut Diagnostics,
    ) {
        let mut collectors = self.tracing.collectors(report);
        if !view.matched.is_empty() {
            self.log_passthrough(view, snapshot, report);
            let networking = view.proxy.spec.networking.iter();
            let inbounds = networking.flat_map(|networking| &networking.inbound);
            let ports: Vec<_> = inbounds.map(|inbound| inbound.port).collect();
            let listeners =
                translate::metrics::listeners(&self.proxy, &view.matched, &ports, report);
            metrics::add(&listeners, self.port_reuse == PortReuse::All, snapshot);
            collectors.extend(translate::access_log::mesh::collectors(
                &self.proxy,
                &view.matched,
            ));
        }
        for node in &collectors {
            let is_referenced = snapshot
                .of_type(TypeUrl::Listener)
                .flat_map(|listener| &listener.clusters)
                .chain(outbounds.dependencies(TypeUrl::Cluster))
                .any(|cluster| *cluster == node.cluster);
            if is_referenced {
                snapshot.insert(TypeUrl::Cluster, collector::render(node));
            }
        }
    }

    fn log_passthrough(
        &self,
        view: &SidecarView,
        snapshot: &mut XdsSnapshot,
        report: &mut Diagnostics,
    ) {
        let destination = Destination::Tagged {
            service: PASS_THROUGH,
            zone: &view.zone,
        };
        for name in ["outbound:passthrough:ipv4", "outbound:passthrough:ipv6"] {
            let Some(listener) = snapshot.get(TypeUrl::Listener, name) else {
                continue;
            };
            let [http, tcp] = [Some(&[][..]), None].map(|rules| {
                translate::access_log::mesh::outbound(
                    &self.proxy,
                    &view.matched,
                    destination,
                    "external",
                    rules,
                    report,
                )
            });
            if let Some(listener) = access_log::with_logs(listener, &http, &tcp) {
                snapshot.insert(TypeUrl::Listener, listener);
            }
        }
    }
}
