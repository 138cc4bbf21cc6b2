//! Connects the stages for a builtin gateway: translation of the index's view, rendering of the IR,
//! and the user's patches. Each stage keeps its cache here.

mod copies;
mod on_demand;
mod per_proxy;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use torii_index::{GatewayGroupView, GatewayView};
use torii_ir as ir;
use torii_translate::{GatewayWays, Translation, Translator};

use torii_render::GatewayRenderer;
use torii_render::ecds::RateLimitFilters;
use torii_render::{Rendered, XdsSnapshot};

use crate::containment::{Fingerprint, Rejections, Withholder};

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
    system_verified_clusters: ByName<ir::Cluster>,
    /// The endpoints whose order depends on the node of each proxy.
    hinted_endpoints: ByName<ir::Endpoints>,
    /// What was known to be rejected, and the parts of that which the group has.
    rejections: Option<Arc<Rejections>>,
    withheld: BTreeMap<Fingerprint, String>,
}

impl SharedResources {
    /// Returns the view that was rendered.
    pub fn view(&self) -> &Arc<GatewayGroupView> {
        &self.view
    }

    /// Returns the IR that was rendered, in which rejected parts are replaced.
    pub fn gateway(&self) -> &ir::Gateway {
        &self.translation.gateway
    }

    /// Returns the replaced parts, each as its resource followed by Envoy's error.
    pub fn withheld(&self) -> &BTreeMap<Fingerprint, String> {
        &self.withheld
    }

    pub(crate) fn rejections(&self) -> Arc<Rejections> {
        self.rejections.clone().unwrap_or_default()
    }
}

/// The caches for the proxies of a group that reject the same parts.
#[derive(Clone, Debug)]
struct Variant {
    rejections: Weak<Rejections>,
    withholder: Withholder,
    renderer: GatewayRenderer,
}

type ByName<T> = OrdMap<Arc<str>, Arc<T>>;

/// Incrementally translates and renders the shared resources of one gateway group. Unchanged
/// resources keep their `Arc`.
#[derive(Clone, Debug, Default)]
pub struct GroupRenderer {
    translator: Translator,
    copies: copies::CopyCosts,
    renderer: GatewayRenderer,
    last: Option<Arc<SharedResources>>,
    variants: Vec<Variant>,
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

    /// Returns the ways to the backends in the last render.
    pub fn ways(&self) -> Option<&GatewayWays> {
        self.last.as_ref().map(|last| &*last.translation.ways)
    }

    /// Returns the IR of `view` without rendering it.
    pub fn translate(&mut self, view: &Arc<GatewayGroupView>) -> ir::Gateway {
        self.translator.translate(view).gateway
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
        let mut translation = self.translator.translate(view);
        if let Some(api) = &view.api {
            self.copies.enforce(&api.gateway, &mut translation);
        }
        let limits = &translation.gateway.rate_limits;
        let rate_limits = match &self.last {
            Some(last) if last.translation.gateway.rate_limits == *limits => {
                last.rate_limits.clone()
            }
            _ => Arc::new(RateLimitFilters::new(limits)),
        };
        let last = self.last.as_deref();
        let shared = SharedResources {
            system_verified_clusters: select(
                &translation.gateway.clusters,
                last.map(|last| (&last.gateway().clusters, &last.system_verified_clusters)),
                ir::Cluster::needs_system_ca,
            ),
            hinted_endpoints: select(
                &translation.gateway.endpoints,
                last.map(|last| (&last.gateway().endpoints, &last.hinted_endpoints)),
                |endpoints| !endpoints.nearby.is_empty(),
            ),
            view: view.clone(),
            snapshot: self.renderer.render(&translation.gateway),
            translation,
            rate_limits,
            rejections: None,
            withheld: BTreeMap::new(),
        };
        self.last.insert(Arc::new(shared)).clone()
    }

    /// Like [`Self::render`], but replaces the parts in `rejections` and reports an error for each. It is
    /// incremental between calls with the same `Arc`.
    pub fn render_without(
        &mut self,
        view: &Arc<GatewayGroupView>,
        rejections: Option<&Arc<Rejections>>,
    ) -> Arc<SharedResources> {
        let complete = self.render(view);
        self.variants
            .retain(|variant| variant.rejections.strong_count() > 0);
        let Some(rejections) = rejections else {
            return complete;
        };
        let key = Arc::downgrade(rejections);
        let known = self
            .variants
            .iter()
            .position(|variant| variant.rejections.ptr_eq(&key));
        let mut variant = match known {
            Some(index) => self.variants.swap_remove(index),
            None => Variant {
                rejections: key,
                withholder: Withholder::default(),
                renderer: self.renderer.clone(),
            },
        };
        let mut translation = complete.translation.clone();
        let withheld = variant
            .withholder
            .apply(&mut translation.gateway, rejections);
        translation.errors.extend(withheld.errors);
        let snapshot = variant.renderer.render(&translation.gateway);
        self.variants.push(variant);
        Arc::new(SharedResources {
            view: view.clone(),
            translation,
            snapshot,
            rate_limits: complete.rate_limits.clone(),
            system_verified_clusters: complete.system_verified_clusters.clone(),
            hinted_endpoints: complete.hinted_endpoints.clone(),
            rejections: Some(rejections.clone()),
            withheld: withheld.parts,
        })
    }
}

/// Returns the entries of `all` that are wanted. Given an earlier `all` and its result, it looks only at the changes.
fn select<T: PartialEq>(
    all: &ByName<T>,
    last: Option<(&ByName<T>, &ByName<T>)>,
    is_wanted: impl Fn(&T) -> bool,
) -> ByName<T> {
    let (before, mut selected) = last
        .map(|(before, selected)| (before.clone(), selected.clone()))
        .unwrap_or_default();
    for change in before.diff(all) {
        match change {
            DiffItem::Add(name, node)
            | DiffItem::Update {
                new: (name, node), ..
            } if is_wanted(node) => selected.insert(name.clone(), node.clone()),
            DiffItem::Add(name, _)
            | DiffItem::Update { new: (name, _), .. }
            | DiffItem::Remove(name, _) => selected.remove(name),
        };
    }
    selected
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
