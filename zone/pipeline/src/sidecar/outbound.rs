//! Connects the stages of the outbounds of a sidecar or delegated gateway, one outbound at a time.
//!
//! `dns_table` publishes the mesh hostnames to the DNS proxy, and `passthrough` handles redirected
//! connections that match no other listener.

mod allowed_destinations;
pub(super) mod dns_table;
pub(super) mod passthrough;
mod passthrough_chain;

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_index::SidecarView;
use torii_ir::Diagnostics;
use torii_render::{DataplaneFeatures, XdsResource, endpoint, mesh};
use torii_translate::SidecarTranslator;
use torii_translate::outbound::{OutboundKey, WeightedDestination};

use crate::patch::sidecar::patch_outbound;
use crate::sidecar::outbound_cache::RenderedOutbound;

/// Renders the outbounds of one view.
pub(super) struct OutboundRenderer<'a> {
    sidecar: SidecarTranslator<'a>,
    features: &'a DataplaneFeatures,
}

impl<'a> OutboundRenderer<'a> {
    pub(super) fn new(view: &'a SidecarView, features: &'a DataplaneFeatures) -> Self {
        // The proxy's own resources report the problems.
        let sidecar = super::translator(view, features, &mut Diagnostics::default());
        Self { sidecar, features }
    }

    /// Translates, renders and patches one outbound.
    pub(super) fn render(&self, key: &OutboundKey) -> RenderedOutbound {
        let mut rendered = RenderedOutbound::default();
        key.for_each_listener(self.sidecar.view, self.features.ipv6, |outbound| {
            // Its own service selects the policies, and its protocol decides whether an unusable
            // TrafficRoute applies.
            rendered.services.insert(Arc::from(outbound.service));
            if let Some((node, target)) = self.sidecar.outbound(outbound, &mut rendered.report) {
                let services = target
                    .destinations()
                    .map(WeightedDestination::service)
                    .chain(target.consulted.iter().map(String::as_str));
                rendered.services.extend(services.map(Arc::from));
                rendered
                    .resources
                    .extend(mesh::outbound::render(&node, self.features));
            }
        });
        patch_outbound(
            &mut rendered.resources,
            &self.sidecar.patches,
            &mut rendered.report,
        );
        rendered
    }

    /// Renders only the load assignments of these outbounds, each paired with its key. Returns `None`
    /// if one of them has a diagnostic or a destination without endpoints.
    pub(super) fn assignments<'k>(
        &self,
        keys: &'k BTreeSet<OutboundKey>,
    ) -> Option<Vec<(&'k OutboundKey, XdsResource)>> {
        let mut all = Vec::new();
        let mut report = Diagnostics::default();
        let mut has_endpoints = true;
        for key in keys {
            key.for_each_listener(self.sidecar.view, self.features.ipv6, |outbound| {
                for (name, endpoints) in self.sidecar.outbound_endpoints(outbound, &mut report) {
                    has_endpoints &= endpoints.no_endpoints.is_none();
                    all.push((key, endpoint::render(&name, &endpoints)));
                }
            });
        }
        (has_endpoints && report.is_empty()).then_some(all)
    }
}

/// Renders the outbounds with these keys, in key order.
pub(super) fn render_keys(
    view: &SidecarView,
    features: &DataplaneFeatures,
    keys: &BTreeSet<OutboundKey>,
) -> Vec<RenderedOutbound> {
    let renderer = OutboundRenderer::new(view, features);
    keys.iter().map(|key| renderer.render(key)).collect()
}
