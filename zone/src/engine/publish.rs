//! Collects the inputs of connected proxies, renders them and publishes their snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use torii_ads::DesiredConfig;
use torii_index::ProxyId;
use torii_pipeline::PerProxyInput;
use torii_resource::Revision;

use super::render::{self, GatewayJob, RenderedProxy, SidecarJob};
use super::{Engine, EngineProgress};
use crate::metrics;

impl Engine {
    /// Renders and publishes proxies, and then advances the engine's progress.
    pub(super) async fn render(&mut self, proxies: BTreeSet<ProxyId>, progress: EngineProgress) {
        self.render_and_publish(proxies.clone(), &progress).await;
        self.publish_policy_effects(&proxies, progress.local_revision)
            .await;
        self.publish_resolved_statuses(progress.local_revision);
        self.progress.send_if_modified(|previous| {
            let changed = *previous != progress;
            *previous = progress;
            changed
        });
        self.publish_hostnames();
    }

    /// Renders and publishes proxies without advancing the engine's progress.
    pub(super) async fn render_and_publish(
        &mut self,
        proxies: BTreeSet<ProxyId>,
        progress: &EngineProgress,
    ) {
        let revision = progress
            .checkpoint
            .as_ref()
            .map_or(Revision::ZERO, |checkpoint| checkpoint.revision);
        let started = Instant::now();
        let (connected, disconnected): (Vec<_>, Vec<_>) = proxies
            .into_iter()
            .partition(|id| self.snapshots.is_connected(id));
        // Drop the errors of disconnected proxies. They may be fixed now, and are not checked again
        // until the proxy reconnects.
        let errors_cleared = disconnected
            .iter()
            .filter(|id| self.config_errors.remove(id))
            .count()
            > 0;
        let results = self.render_connected(connected).await;
        if !results.is_empty() {
            metrics::record_render(started.elapsed());
        }
        // Publish problems first, so that a reader who sees a proxy at a revision also sees that
        // revision's problems.
        let errors_changed = self.record_results(&results) || errors_cleared;
        self.track_hostnames(&results);
        self.refresh_problems(errors_changed);
        self.publish(results, revision, progress.local_revision);
    }

    /// Renders connected proxies. Those whose Mesh is missing keep their last configuration,
    /// because rendering without it would disable mTLS and traffic permissions.
    async fn render_connected(&mut self, mut connected: Vec<ProxyId>) -> Vec<RenderedProxy> {
        connected.retain(|id| self.index.has_mesh_of(id));
        let store_view = self.overlay.view();
        let with_mtls: Vec<ProxyId> = connected
            .iter()
            .filter(|id| self.index.has_mtls(&id.mesh))
            .cloned()
            .collect();
        if with_mtls.len() > 1 {
            self.certificates.prepare(&store_view, with_mtls).await;
        }
        let mut gateways = BTreeMap::<_, Vec<_>>::new();
        let mut results = Vec::new();
        for id in connected {
            let identity = || {
                if !self.index.has_mtls(&id.mesh) {
                    self.certificates.forget(&id);
                    return None;
                }
                let issued = self.certificates.identity(&store_view, &id)?;
                Some(render::to_proxy_identity(&issued))
            };
            if let Some(view) = self.version_of(&id).0.view(&id) {
                let Some(input) = self.snapshots.take_render_input(&id) else {
                    continue;
                };
                gateways
                    .entry(self.staged_for(&id))
                    .or_default()
                    .push(GatewayJob {
                        proxy_input: PerProxyInput {
                            identity: identity(),
                            log_pipe: input.features.log_pipe,
                            extra_addresses: input.features.extra_listen_addresses,
                            host_addresses: input.features.host_addresses,
                            system_ca: input.features.system_ca,
                            telemetry: input.features.telemetry,
                            proxy: view.proxy,
                        },
                        group_view: view.group,
                        renderer: input.renderer,
                        envoy_version: input.features.envoy_version,
                        records: self.containment.records.clone(),
                    });
            } else if let Some(view) = self.index.sidecar(&id) {
                let Some(input) = self.snapshots.take_render_input(&id) else {
                    continue;
                };
                let job = SidecarJob {
                    identity: identity(),
                    features: input.features,
                    renderer: input.renderer,
                    view,
                };
                results.push(job.run(&self.interner));
            } else {
                results.extend(self.render_zone_proxy(&id, &store_view));
            }
        }
        let known_groups = self.groups.count();
        for (staged, jobs) in gateways {
            let Some(at) = staged else {
                results.extend(self.groups.render(jobs).await);
                continue;
            };
            // Status describes the stored resources from this IR, even if all members are canaries.
            for view in jobs
                .iter()
                .filter_map(|job| self.index.view(&job.proxy_input.proxy.id))
            {
                self.groups.render_shared(&view.group);
            }
            results.extend(self.staged[at].candidate.groups.render(jobs).await);
        }
        if self.groups.count() > known_groups {
            // A gateway whose tags changed may have left its previous group empty.
            let index = &self.index;
            self.groups
                .retain(|mesh, group| index.has_group(mesh, group));
        }
        results
    }

    fn publish(
        &mut self,
        results: Vec<RenderedProxy>,
        revision: Revision,
        local_revision: Revision,
    ) {
        for RenderedProxy {
            id,
            rendered,
            renderer,
            gateway,
        } in results
        {
            let mut desired = DesiredConfig {
                revision,
                local_revision,
                snapshot: Arc::new(rendered.resources),
                examination: None,
            };
            if self.staged_for(&id).is_some() {
                let stable = self.track_stable_version(&id);
                torii_render::gateway::mark_candidate(Arc::make_mut(&mut desired.snapshot), stable);
            }
            if let Some(inputs) = gateway {
                let rejections = self.candidate_rejections(&id, &inputs);
                self.set_candidate_rejections(&id, rejections);
                let is_first = self.snapshots.desired(&id).is_none();
                desired = self.containment.on_render(&id, inputs, desired, is_first);
            } else {
                self.containment.remove(&id);
            }
            self.snapshots.publish(&id, desired, renderer);
        }
    }
}
