//! Connects the stages for a builtin gateway: translation of the index's view, rendering of the IR,
//! and the user's patches. Each stage keeps its cache here.

mod per_proxy;

use std::sync::Arc;

use torii_ir as ir;
use torii_mesh::{GatewayGroupView, GatewayView};
use torii_translate::{Translation, Translator};

use crate::ecds::RateLimitFilters;
use crate::gateway::GatewayRenderer;
use crate::resource::{Rendered, XdsSnapshot};

pub use per_proxy::{PerProxyInput, PerProxyRenderer};

/// The resources shared by all proxies of a gateway group: everything except listeners, connection
/// limits and identity certificates.
#[derive(Debug)]
pub struct SharedResources {
    view: Arc<GatewayGroupView>,
    translation: Translation,
    snapshot: XdsSnapshot,
    /// The ECDS filters for the gateway's rate limits.
    rate_limits: Arc<RateLimitFilters>,
    /// The clusters that depend on the trust store of each proxy's host.
    system_verified_clusters: Vec<(Arc<str>, Arc<ir::Cluster>)>,
}

/// Incrementally translates and renders the shared resources of one gateway group. Unchanged
/// resources keep their `Arc`.
#[derive(Debug, Default)]
pub struct GroupRenderer {
    translator: Translator,
    renderer: GatewayRenderer,
    last: Option<Arc<SharedResources>>,
}

impl GroupRenderer {
    /// Returns the IR of the last render.
    pub fn gateway(&self) -> Option<&torii_ir::Gateway> {
        self.last.as_ref().map(|last| &last.translation.gateway)
    }

    /// Renders the resources shared by the proxies of a group.
    pub fn render(&mut self, view: &Arc<GatewayGroupView>) -> Arc<SharedResources> {
        if let Some(last) = self
            .last
            .as_ref()
            .filter(|last| Arc::ptr_eq(&last.view, view))
        {
            return last.clone();
        }
        let translation = self.translator.translate(view);
        let limits = &translation.gateway.rate_limits;
        let rate_limits = match &self.last {
            Some(last) if last.translation.gateway.rate_limits == *limits => {
                last.rate_limits.clone()
            }
            _ => Arc::new(RateLimitFilters::new(limits)),
        };
        let clusters = translation.gateway.clusters.iter();
        let shared = SharedResources {
            system_verified_clusters: clusters
                .filter(|(_, cluster)| cluster.system_verified_endpoints().next().is_some())
                .map(|(name, cluster)| (name.clone(), cluster.clone()))
                .collect(),
            view: view.clone(),
            snapshot: self.renderer.render(&translation.gateway),
            translation,
            rate_limits,
        };
        self.last.insert(Arc::new(shared)).clone()
    }
}

/// Incrementally renders a single gateway proxy. Combines the group and per-proxy renderers for
/// callers that do not share a group between proxies.
#[derive(Debug, Default)]
pub struct Renderer {
    group: GroupRenderer,
    per_proxy: PerProxyRenderer,
}

impl Renderer {
    /// Returns the same result as [`render_gateway`].
    pub fn render(&mut self, view: &GatewayView) -> Rendered {
        let shared = self.group.render(&view.group);
        self.per_proxy
            .render(&shared, &PerProxyInput::new(view.proxy.clone()))
    }
}

/// Renders the complete configuration of a builtin gateway: a listener and route configurations per
/// port, a cluster and endpoints per destination, the secrets that they reference, and one runtime
/// layer. The runtime layer exists even without a MeshGateway.
///
/// Configuration that cannot be served is reported in [`Rendered::errors`]. The rest is still
/// served.
pub fn render_gateway(view: &GatewayView) -> Rendered {
    Renderer::default().render(view)
}
