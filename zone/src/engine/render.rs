//! Renders a batch of proxies. The configuration shared by a gateway group is rendered once and
//! then completed for each member.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{GatewayGroupView, ProxyId, SidecarView};
use torii_ir::SecretString;
use torii_pipeline::containment::Rejections;
use torii_pipeline::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, SharedResources, TableForms, XdsInterner,
};
use torii_render::{DataplaneFeatures, ProxyIdentity, Rendered};

use super::containment::records::GatewayRecords;
use crate::metrics;

/// Maximum number of gateways rendered on the engine task. Larger batches use the blocking pool.
const MAX_INLINE_GATEWAYS: usize = 4;

/// Identifies a gateway group by mesh and group name.
type GroupKey = (Arc<str>, Arc<str>);

/// Cached rendering state of the gateway groups that have connected members. A clone shares the
/// state of each group until either side renders it.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupRenderers {
    groups: BTreeMap<GroupKey, Arc<GroupState>>,
}

/// Cached rendering state of one gateway group.
#[derive(Clone, Debug)]
struct GroupState {
    renderer: GroupRenderer,
    forms: TableForms,
}

impl Default for GroupState {
    fn default() -> Self {
        Self {
            renderer: GroupRenderer::with_host_tables(),
            forms: TableForms::default(),
        }
    }
}

/// A builtin gateway to render.
#[derive(Debug)]
pub(super) struct GatewayJob {
    pub(super) proxy_input: PerProxyInput,
    pub(super) group_view: Arc<GatewayGroupView>,
    pub(super) renderer: PerProxyRenderer,
    pub(super) envoy_version: Arc<str>,
    /// Has the parts to replace for that version.
    pub(super) records: GatewayRecords,
}

/// What a builtin gateway was rendered from.
#[derive(Clone, Debug)]
pub(super) struct GatewayInputs {
    pub(super) shared: Arc<SharedResources>,
    pub(super) proxy: PerProxyInput,
    pub(super) envoy_version: Arc<str>,
}

/// A sidecar to render.
#[derive(Debug)]
pub(super) struct SidecarJob {
    pub(super) view: SidecarView,
    pub(super) identity: Option<Arc<ProxyIdentity>>,
    /// Features of the data plane agent that affect the configuration.
    pub(super) features: DataplaneFeatures,
    pub(super) renderer: PerProxyRenderer,
}

/// The result of rendering a proxy.
#[derive(Debug)]
pub(super) struct RenderedProxy {
    pub(super) id: ProxyId,
    pub(super) rendered: Rendered,
    /// `None` for other proxies than builtin gateways.
    pub(super) gateway: Option<GatewayInputs>,
    pub(super) renderer: PerProxyRenderer,
}

/// The gateways of one group to render.
struct GroupJob {
    key: GroupKey,
    state: GroupState,
    group_view: Arc<GatewayGroupView>,
    members: Vec<GatewayJob>,
}

impl GroupRenderers {
    /// Renders gateways. Large batches run on the blocking pool, so that they do not stall
    /// heartbeats and streams.
    pub(super) async fn render(&mut self, jobs: Vec<GatewayJob>) -> Vec<RenderedProxy> {
        let inline = jobs.len() <= MAX_INLINE_GATEWAYS;
        let jobs = self.group_jobs(jobs);
        metrics::count_renders(jobs.len());
        let results = if inline {
            jobs.into_iter().map(GroupJob::run).collect()
        } else {
            run_on_blocking_pool(jobs).await
        };
        self.keep_states(results)
    }

    /// Renders gateways on this thread.
    pub(super) fn render_inline(&mut self, jobs: Vec<GatewayJob>) -> Vec<RenderedProxy> {
        let results = self.group_jobs(jobs).into_iter().map(GroupJob::run);
        self.keep_states(results.collect())
    }

    /// Renders only what the members of a group share.
    pub(super) fn render_shared(&mut self, view: &Arc<GatewayGroupView>) {
        if self.current_gateway(view).is_none() {
            self.render_without(view, None);
        }
    }

    /// Returns what the members of a group share that have these rejections.
    pub(super) fn render_without(
        &mut self,
        view: &Arc<GatewayGroupView>,
        rejections: Option<&Arc<Rejections>>,
    ) -> Arc<SharedResources> {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        let state = Arc::make_mut(self.groups.entry(key).or_default());
        state.renderer.render_without(view, rejections)
    }

    pub(super) fn translate(&mut self, view: &Arc<GatewayGroupView>) -> torii_ir::Gateway {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        Arc::make_mut(self.groups.entry(key).or_default())
            .renderer
            .translate(view)
    }

    fn keep_states(
        &mut self,
        results: Vec<(GroupKey, GroupState, Vec<RenderedProxy>)>,
    ) -> Vec<RenderedProxy> {
        let mut all = Vec::new();
        for (key, state, proxies) in results {
            self.groups.insert(key, Arc::new(state));
            all.extend(proxies);
        }
        all
    }

    /// Returns the IR that a group's connected members were last rendered from.
    pub(super) fn gateway(&self, view: &GatewayGroupView) -> Option<&torii_ir::Gateway> {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        self.groups.get(&key)?.renderer.gateway()
    }

    /// Returns the ways to the backends that a group's connected members were last given.
    pub(super) fn ways(&self, view: &GatewayGroupView) -> Option<&torii_translate::GatewayWays> {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        self.groups.get(&key)?.renderer.ways()
    }

    /// Returns the IR of exactly this view, if it has been rendered.
    pub(super) fn current_gateway(
        &self,
        view: &Arc<GatewayGroupView>,
    ) -> Option<&torii_ir::Gateway> {
        let key = (view.upstreams.mesh.name.clone(), view.name.clone());
        let renderer = &self.groups.get(&key)?.renderer;
        if !renderer.has_rendered(view) {
            return None;
        }
        renderer.gateway()
    }

    /// Returns the number of groups with cached state.
    pub(super) fn count(&self) -> usize {
        self.groups.len()
    }

    /// Drops the state of groups for which `live` returns false.
    pub(super) fn retain(&mut self, live: impl Fn(&str, &str) -> bool) {
        self.groups.retain(|(mesh, name), _| live(mesh, name));
    }

    fn group_jobs(&mut self, jobs: Vec<GatewayJob>) -> Vec<GroupJob> {
        let mut by_group: BTreeMap<GroupKey, GroupJob> = BTreeMap::new();
        for job in jobs {
            let key = (
                job.group_view.upstreams.mesh.name.clone(),
                job.group_view.name.clone(),
            );
            let group = by_group.entry(key).or_insert_with_key(|key| GroupJob {
                key: key.clone(),
                state: Arc::unwrap_or_clone(self.groups.remove(key).unwrap_or_default()),
                group_view: job.group_view.clone(),
                members: Vec::new(),
            });
            group.members.push(job);
        }
        by_group.into_values().collect()
    }
}

impl GroupJob {
    fn run(mut self) -> (GroupKey, GroupState, Vec<RenderedProxy>) {
        let group = &mut self.state.renderer;
        let complete = group.render(&self.group_view);
        let mut by_version = BTreeMap::new();
        let mut proxies = Vec::with_capacity(self.members.len());
        for mut job in self.members {
            let shared = by_version
                .entry(job.envoy_version.clone())
                .or_insert_with(|| {
                    let rejections = job.records.get(&complete, &job.envoy_version);
                    group.render_without(&self.group_view, rejections)
                });
            let mut rendered = job.renderer.render(shared, &job.proxy_input);
            rendered.resources =
                job.renderer
                    .encode(shared, &rendered.resources, &mut self.state.forms);
            proxies.push(RenderedProxy {
                id: job.proxy_input.proxy.id.clone(),
                rendered,
                renderer: job.renderer,
                gateway: Some(GatewayInputs {
                    shared: shared.clone(),
                    proxy: job.proxy_input,
                    envoy_version: job.envoy_version,
                }),
            });
        }
        (self.key, self.state, proxies)
    }
}

async fn run_on_blocking_pool(
    jobs: Vec<GroupJob>,
) -> Vec<(GroupKey, GroupState, Vec<RenderedProxy>)> {
    let mut running = tokio::task::JoinSet::new();
    for job in jobs {
        running.spawn_blocking(move || job.run());
    }
    let mut results = Vec::new();
    while let Some(result) = running.join_next().await {
        match result {
            Ok(result) => results.push(result),
            Err(error) => {
                tracing::error!(%error, "rendering task failed; affected proxies keep their current configuration")
            }
        }
    }
    results
}

impl SidecarJob {
    /// Renders the proxy's configuration.
    pub(super) fn run(self, interner: &XdsInterner) -> RenderedProxy {
        let Self {
            view,
            identity,
            features,
            mut renderer,
        } = self;
        RenderedProxy {
            id: view.proxy.id.clone(),
            gateway: None,
            rendered: renderer
                .sidecar()
                .with_interner(interner)
                .render(view, identity, features),
            renderer,
        }
    }
}

/// Converts an issued identity to the renderers' input type.
pub(super) fn to_proxy_identity(
    issued: &crate::pki::certificates::IssuedIdentity,
) -> Arc<ProxyIdentity> {
    Arc::new(ProxyIdentity {
        chain: issued.chain_pem.clone(),
        key: SecretString::new(issued.key_pem.as_str()),
    })
}

#[cfg(test)]
mod tests;
