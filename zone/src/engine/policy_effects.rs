//! Publishes what each policy changes, and which of its references match nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_api_types::status::wire_name;
use torii_index::ProxyId;
use torii_resource::Revision;
use torii_status_proto::status::v1::{PolicyEffect, PolicyEffects};

use super::Engine;

impl Engine {
    /// Counts the `affected` proxies again. Call it after their snapshots are published, so that it
    /// does not delay them, and before the progress reaches the local `revision`.
    pub(super) async fn publish_policy_effects(
        &mut self,
        affected: &BTreeSet<ProxyId>,
        revision: Revision,
    ) {
        // An xDS stream that a snapshot woke may be waiting for this thread.
        tokio::task::yield_now().await;
        let is_new = self.progress.borrow().local_revision != revision;
        let index = &self.index;
        let usage = &mut self.policy_usage;
        let unmatched_changed = is_new && usage.update_unmatched(index);
        for id in affected {
            if !self.snapshots.is_connected(id) {
                usage.remove(id);
            } else if let Some(view) = index.view(id) {
                match self.groups.current_gateway(&view.group) {
                    Some(gateway) => usage.set_gateway(index, id, &view.group, gateway),
                    None => usage.remove(id),
                }
            } else {
                usage.set_sidecar(index, id);
            }
        }
        if let Some(counts) = usage.take_counts() {
            let policies = counts
                .into_iter()
                .map(|(policy, routes, proxies)| PolicyEffect {
                    policy: Some(wire_name(&policy)),
                    routes,
                    proxies,
                });
            let effects = PolicyEffects {
                policies: policies.collect(),
            };
            self.status.send_if_modified(|status| {
                let changed = *status.policy_effects != effects;
                if changed {
                    Arc::make_mut(status).policy_effects = Arc::new(effects);
                }
                changed
            });
        }
        if unmatched_changed {
            self.refresh_problems(false);
        }
    }
}
