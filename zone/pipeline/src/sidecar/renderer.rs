//! Renders a sidecar from its own resources and those that it shares with other sidecars.

use std::sync::Arc;

use torii_index::SidecarView;

use super::outbounds::IncrementalOutbounds;
use super::shared::{DnsTable, Shared, TaggedRoutes, lock};
use super::{OwnResources, dns_mode};
use crate::interner::XdsInterner;
use crate::sidecar::outbound::dns_table::Records;
use torii_render::DataplaneFeatures;
use torii_render::ProxyIdentity;
use torii_render::ecds::split_sidecar_listeners;
use torii_render::{Rendered, TypeUrl};

/// Incrementally renders one sidecar in ECDS form, which preserves connections across updates.
///
/// If only services, hostnames or addresses changed, only the affected outbounds are rendered
/// again, once for all proxies that share them.
#[derive(Debug, Default)]
pub struct SidecarRenderer {
    last: Option<Box<CachedSidecar>>,
    interner: XdsInterner,
}

#[derive(Debug)]
struct CachedSidecar {
    view: SidecarView,
    inputs: OwnInputs,
    own: OwnResources,
    /// Keeps the shared state alive.
    _shared: (Shared<IncrementalOutbounds>, Option<Shared<DnsTable>>),
    _routes: Option<Shared<TaggedRoutes>>,
}

/// What a proxy's own resources depend on, other than its view.
#[derive(Debug, PartialEq)]
struct OwnInputs {
    identity: Option<Arc<ProxyIdentity>>,
    features: DataplaneFeatures,
    /// The secrets and the clusters that the outbounds reference.
    dependencies: [Vec<Arc<str>>; 2],
}

impl SidecarRenderer {
    /// Shares resources and rendering work with other proxies through `interner`.
    pub fn with_interner(&mut self, interner: &XdsInterner) -> &mut Self {
        self.interner = interner.clone();
        self
    }

    /// Returns the result of [`render_sidecar`], converted to ECDS form.
    ///
    /// [`render_sidecar`]: crate::render_sidecar
    pub fn render(
        &mut self,
        view: SidecarView,
        identity: Option<Arc<ProxyIdentity>>,
        features: DataplaneFeatures,
    ) -> Rendered {
        let XdsInterner {
            resources: interner,
            sidecars,
        } = &self.interner;
        let (shared_outbounds, routes) = sidecars.outbounds(&view, &features, interner);
        let dns_table =
            dns_mode(&view, &features).map(|mode| sidecars.dns_table(&view, &features, mode));
        let outbounds = lock(&shared_outbounds);
        let cache = &outbounds.rendered.cache;
        let inputs = OwnInputs {
            identity,
            features,
            dependencies: [TypeUrl::Secret, TypeUrl::Cluster]
                .map(|type_url| cache.dependencies(type_url).cloned().collect()),
        };
        let last = self.last.take();
        // Any MeshTimeout changes the defaults of the inbounds, even one for a single destination.
        let last = last.filter(|last| {
            last.inputs == inputs
                && last.view.matched == view.matched
                && view.changes_since(&last.view).is_some()
        });
        let mut own_resources = last.map(|last| last.own).unwrap_or_else(|| {
            let identity = inputs.identity.as_deref();
            let features = &inputs.features;
            let mut resources =
                OwnResources::new(&view, identity, features, &Records::new(), cache);
            resources.snapshot =
                interner.intern_snapshot(&split_sidecar_listeners(&resources.snapshot));
            resources
        });
        if let Some(table) = &dns_table {
            // Replaces the empty or previous table.
            let (type_url, resource) = lock(table).resource.clone();
            own_resources.snapshot.insert(type_url, resource);
        }
        let untagged = &outbounds.rendered;
        let rendered = match &routes {
            Some(routes) => own_resources.with_outbounds(&view, untagged, &lock(routes).tagged),
            None => own_resources.with_outbounds(&view, untagged, &untagged.snapshot),
        };
        drop(outbounds);
        self.last = Some(Box::new(CachedSidecar {
            view,
            inputs,
            own: own_resources,
            _shared: (shared_outbounds, dns_table),
            _routes: routes,
        }));
        rendered
    }
}
