//! Connects the stages for a builtin gateway: translation of the index's view, rendering of the IR,
//! and the user's patches. Each stage keeps its cache here.

mod per_proxy;

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_index::{GatewayGroupView, GatewayView};
use torii_ir as ir;
use torii_translate::{Translation, Translator};

use torii_render::GatewayRenderer;
use torii_render::ecds::RateLimitFilters;
use torii_render::{Rendered, XdsSnapshot};

pub use per_proxy::{PerProxyInput, PerProxyRenderer, TableForms};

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
    system_verified_clusters: Clusters,
}

type Clusters = OrdMap<Arc<str>, Arc<ir::Cluster>>;

/// Incrementally translates and renders the shared resources of one gateway group. Unchanged
/// resources keep their `Arc`.
#[derive(Clone, Debug, Default)]
pub struct GroupRenderer {
    translator: Translator,
    renderer: GatewayRenderer,
    last: Option<Arc<SharedResources>>,
}

impl GroupRenderer {
    /// Creates a renderer for configuration that is sent to Envoy. See
    /// [`GatewayRenderer::with_host_tables`].
    pub fn with_host_tables() -> Self {
        Self {
            renderer: GatewayRenderer::with_host_tables(),
            ..Self::default()
        }
    }

    /// Returns the IR of the last render.
    pub fn gateway(&self) -> Option<&torii_ir::Gateway> {
        self.last.as_ref().map(|last| &last.translation.gateway)
    }

    /// Returns whether the last render was of `view`.
    pub fn has_rendered(&self, view: &Arc<GatewayGroupView>) -> bool {
        let last = self.last.as_ref();
        last.is_some_and(|last| Arc::ptr_eq(&last.view, view))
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
        let shared = SharedResources {
            system_verified_clusters: self.system_verified(&translation.gateway.clusters),
            view: view.clone(),
            snapshot: self.renderer.render(&translation.gateway),
            translation,
            rate_limits,
        };
        self.last.insert(Arc::new(shared)).clone()
    }

    /// Returns those of `clusters` that need a trust store, looking only at the changed ones.
    fn system_verified(&self, clusters: &Clusters) -> Clusters {
        let last = self.last.as_ref().map(|last| {
            let before = last.translation.gateway.clusters.clone();
            (before, last.system_verified_clusters.clone())
        });
        let (before, mut verified) = last.unwrap_or_default();
        for change in before.diff(clusters) {
            match change {
                DiffItem::Add(name, node)
                | DiffItem::Update {
                    new: (name, node), ..
                } if node.needs_system_ca() => verified.insert(name.clone(), node.clone()),
                DiffItem::Add(name, _)
                | DiffItem::Update { new: (name, _), .. }
                | DiffItem::Remove(name, _) => verified.remove(name),
            };
        }
        verified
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
