//! A second version of the zone's configuration, which has changes that are not stored
//! (decision 048).

use std::sync::Arc;

use torii_index::{AffectedProxies, GatewayView, Index};
use torii_pipeline::{PerProxyInput, PerProxyRenderer};
use torii_render::Rendered;
use torii_resource::Resource;
use torii_store::Batch;

use super::containment::records::GatewayRecords;
use super::last_known_good;
use super::render::{GatewayJob, GroupRenderers};

/// A clone of the engine's index and renderers.
///
/// It shares every unchanged node with them, so only what a batch changes is translated and
/// rendered. It also inherits the state that depends on history, such as which tables are split into
/// scoped routes, so it renders what the engine would after the same batches.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(super) index: Index,
    pub(super) groups: GroupRenderers,
}

impl Candidate {
    pub(crate) const fn index(&self) -> &Index {
        &self.index
    }

    /// Applies a batch of the store, or one from [`View::preview`](torii_store::View::preview).
    pub(crate) fn apply(&mut self, batch: &Batch) -> AffectedProxies {
        apply_to_index(&mut self.index, batch)
    }

    /// Replaces the resources that have the same keys.
    pub(crate) fn replace(&mut self, resources: impl Iterator<Item = Arc<Resource>>) {
        let changes = resources.map(|resource| (resource.key.clone(), Some(resource)));
        self.index.apply_with([], changes);
    }

    /// Returns only the IR of a gateway proxy, which takes far less memory than its configuration.
    pub(crate) fn translate(&mut self, view: &GatewayView) -> torii_ir::Gateway {
        self.groups.translate(&view.group)
    }

    /// Returns the IR and the configuration of a gateway proxy whose `view` is from this index.
    pub(crate) fn render(
        &mut self,
        view: &GatewayView,
        input: PerProxyInput,
        renderer: &mut PerProxyRenderer,
    ) -> (torii_ir::Gateway, Rendered) {
        let job = GatewayJob {
            proxy_input: input,
            group_view: view.group.clone(),
            renderer: std::mem::take(renderer),
            envoy_version: "".into(),
            records: GatewayRecords::default(),
        };
        let mut rendered = Rendered::default();
        for result in self.groups.render_inline(vec![job]) {
            (rendered, *renderer) = (result.rendered, result.renderer);
        }
        let gateway = self.groups.gateway(&view.group).cloned();
        (gateway.unwrap_or_default(), rendered)
    }
}

/// Applies the resources and the last known good versions of a batch.
pub(super) fn apply_to_index(index: &mut Index, batch: &Batch) -> AffectedProxies {
    let changes = batch
        .changes
        .iter()
        .map(|change| (change.key.clone(), change.after.clone()));
    index.apply_with(last_known_good::changed_versions(batch), changes)
}
