//! The status that the engine publishes: expected proxies and current problems.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::rollout::RolloutZoneStatus;
use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_ir as ir;
use torii_resource::Revision;
use torii_status_proto::status::v1::{
    HostnameReport, PolicyEffects, Problem, ServedGateway, Severity,
};
use torii_store::{Batch, View};

use super::Engine;
use super::render::RenderedProxy;
use crate::engine::problems::{ProblemSources, UnappliedPolicies, WithheldParts};
use crate::gateway_api::ResolvedStatuses;
use crate::health::endpoint_health::{
    BackendHealth, DegradedService, degraded_services, log_degraded_changes,
};
use crate::metrics;
use crate::problem::problem;
use crate::storage::replica;

/// The expected proxies and the problems with their configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct EngineStatus {
    /// All builtin gateway Dataplanes, connected or not, each with the MeshGateway that selects it.
    pub(crate) gateways: BTreeMap<ProxyId, Option<Arc<ServedGateway>>>,
    /// Other proxies that have been rendered or have self-registered.
    pub(crate) sidecars: BTreeSet<ProxyId>,
    /// Resources that are not served as written.
    pub(crate) problems: Vec<Problem>,
    /// What the reports of proxies hold against backends and rules.
    pub(crate) backends: Arc<BackendHealth>,
    /// The edge policies that have no effect on some listener or route.
    pub(crate) unapplied_policies: UnappliedPolicies,
    /// What is not served because Envoy rejects it.
    pub(crate) withheld: WithheldParts,
    /// For each canary, what Envoy rejects of its candidate but not of the stable version.
    pub(crate) rejected_candidates: BTreeMap<ProxyId, Vec<String>>,
    /// What each policy changes. It remains the same `Arc` until a count changes.
    pub(crate) policy_effects: Arc<PolicyEffects>,
    /// The drain and the health of hostnames. It remains the same `Arc` until they change.
    pub(crate) hostnames: Arc<HostnameReport>,
    /// The state of each rollout in this zone.
    pub(crate) rollouts: Vec<RolloutZoneStatus>,
}

impl Engine {
    /// Records rendering results. Returns whether the set of rendering errors changed.
    pub(super) fn record_results(&mut self, results: &[RenderedProxy]) -> bool {
        let mut errors_changed = false;
        for RenderedProxy { id, rendered, .. } in results {
            let errors = rendered
                .errors
                .iter()
                .chain(&rendered.notes)
                .chain(&rendered.patch_matches);
            errors_changed |= self.config_errors.set(id, errors.cloned().collect());
        }
        self.status.send_if_modified(|status| {
            let mut changed = false;
            for RenderedProxy { id, .. } in results {
                if !status.gateways.contains_key(id) && !status.sidecars.contains(id) {
                    Arc::make_mut(status).sidecars.insert(id.clone());
                    changed = true;
                }
            }
            changed
        });
        errors_changed
    }

    pub(super) fn set_candidate_rejections(&self, id: &ProxyId, rejections: Vec<String>) {
        self.status.send_if_modified(|status| {
            let known = status.rejected_candidates.get(id);
            if known.map_or(&[][..], Vec::as_slice) == rejections {
                return false;
            }
            let all = &mut Arc::make_mut(status).rejected_candidates;
            all.insert(id.clone(), rejections);
            all.retain(|id, rejections| !rejections.is_empty() && self.snapshots.is_connected(id));
            true
        });
    }

    /// Marks the new hostnames of gateways and egresses as unverified. Sidecars are too many to
    /// check, because each can have a cluster for every external service.
    pub(super) fn track_hostnames(&self, results: &[RenderedProxy]) {
        for RenderedProxy { id, rendered, .. } in results {
            if id.is_egress() || self.status.borrow().gateways.contains_key(id) {
                let previous = self.snapshots.desired(id);
                let previous = previous.as_ref().map(|desired| &*desired.snapshot);
                let reports_lookups = self
                    .snapshots
                    .features(id)
                    .is_some_and(|features| features.reports_lookups);
                self.endpoint_health.track_hostnames(
                    id,
                    previous,
                    &rendered.resources,
                    reports_lookups,
                );
            }
        }
    }

    /// Publishes the resolver's statuses if they changed. The snapshots of the local `revision` must
    /// already be published.
    pub(super) fn publish_resolved_statuses(&self, revision: Revision) {
        let statuses = self.index.gateway_api_statuses().to_owned();
        // A replaced certificate changes a Gateway, but not its status.
        let gateways = self.index.api_gateways();
        self.resolved_statuses.send_if_modified(|published| {
            let changed = published.as_ref().is_none_or(|old| {
                !old.statuses.ptr_eq(&statuses) || !old.gateways.ptr_eq(gateways)
            });
            if changed {
                *published = Some(ResolvedStatuses {
                    statuses,
                    gateways: gateways.clone(),
                    revision,
                });
            }
            changed
        });
    }

    /// Rebuilds the problem list if `errors_changed` is set or another source changed.
    pub(super) fn refresh_problems(&mut self, errors_changed: bool) {
        let (degraded, stale) = degraded_services(self.endpoint_health.unhealthy(), &self.index);
        for endpoint in &stale {
            self.endpoint_health.remove(endpoint);
        }
        let backends = BackendHealth {
            lookups: self
                .endpoint_health
                .lookups(|id| self.snapshots.is_connected(id)),
            services: degraded,
            rules: self.traffic_health.failing_rules(),
        };
        let mut ca_errors = self.certificates.ca_errors(&self.store.view());
        // A zone without proxies in a mesh does not need its keys, and may no longer have them.
        ca_errors.retain(|mesh, _| self.index.has_proxies(mesh));
        let sources = ProblemSources {
            unused: self.index.problems().collect(),
            shadowed: self.index.shadowed_gateways().cloned().collect(),
            unmatched: self.policy_usage.unmatched().to_vec(),
            port_conflicts: self
                .index
                .port_conflicts(|id| self.snapshots.is_connected(id)),
            excluded: self.excluded.problems().collect(),
            traffic: self.traffic_health.problems(),
            rollouts: self.rollout_problems(),
            bypasses: self.bypasses_between_gateways(),
            ca_errors,
            missing_meshes: self.proxies_without_mesh(),
            reported: self.reported_problems(&backends),
            backends: Arc::new(backends),
        };
        if !errors_changed && sources == self.problems {
            return;
        }
        log_degraded_changes(&self.problems.backends.services, &sources.backends.services);
        self.problems = sources;
        metrics::set_unhealthy_endpoints(
            self.problems
                .backends
                .services
                .iter()
                .map(DegradedService::unhealthy_count)
                .sum(),
        );
        let problems = self.problems.list(&self.config_errors);
        let unapplied = self.config_errors.unapplied_policies();
        let withheld = self.config_errors.withheld();
        self.status.send_if_modified(|status| {
            let changed = status.problems != problems
                || status.unapplied_policies != unapplied
                || status.withheld != withheld
                || status.backends != self.problems.backends;
            if changed {
                let status = Arc::make_mut(status);
                (status.problems, status.unapplied_policies) = (problems, unapplied);
                status.withheld = withheld;
                status.backends = Arc::clone(&self.problems.backends);
            }
            changed
        });
    }

    /// Returns the warnings about the connected gateways that reach what another protects.
    fn bypasses_between_gateways(&mut self) -> Vec<ir::Diagnostic> {
        let status = self.status.borrow();
        let gateways = status
            .gateways
            .keys()
            .filter(|id| self.groups.count() > 1 && self.snapshots.is_connected(id))
            .filter_map(|id| self.groups.ways(&self.index.view(id)?.group));
        self.bypasses.update(gateways)
    }

    /// Returns the problems of the backends and certificates that the connected gateways have reported on.
    fn reported_problems(&self, backends: &BackendHealth) -> Vec<Problem> {
        let status = self.status.borrow();
        let gateways = status
            .gateways
            .keys()
            .filter(|id| self.snapshots.is_connected(id))
            .filter_map(|id| Some((id, self.groups.gateway(&self.index.view(id)?.group)?)));
        let mut problems = backends.problems(gateways.clone());
        for (id, gateway) in gateways {
            for name in self.endpoint_health.rejected_certificates(id) {
                if let Some(ir::Secret { source, .. }) = gateway
                    .on_demand_certificates
                    .get(name.as_str())
                    .map(|secret| &**secret)
                {
                    let reason = format!(
                        "Envoy rejects the certificate for {name}: replace it. The log of `torii dp run` has Envoy's reason"
                    );
                    let code = ProblemCode::ConfigurationRejected;
                    problems.push(Problem {
                        proxy: id.to_string(),
                        ..problem(
                            code,
                            &source.resource.key(),
                            Severity::Error,
                            &source.field,
                            reason,
                        )
                    });
                }
            }
        }
        problems
    }

    /// Returns the first connected proxy of each missing Mesh.
    fn proxies_without_mesh(&self) -> Vec<ProxyId> {
        if !self.index.has_missing_mesh() {
            return Vec::new();
        }
        let mut connected = self.snapshots.connected_proxies();
        connected.retain(|id| !self.index.has_mesh_of(id));
        connected.dedup_by(|next, first| next.mesh == first.mesh);
        connected
    }

    /// Marks the sidecars that have registered or connected as expected, so that they are reported
    /// as disconnected after a restart until they reconnect.
    pub(super) fn expect_recorded(&self, view: &View) {
        let registered = replica::registered(view).chain(replica::overwriting(view));
        self.add_expected(registered.chain(replica::expected(view)));
    }

    /// Like [`Self::expect_recorded`], for what a batch restores after disk loss or a failover.
    pub(super) fn expect_restored(&self, batch: &Batch) {
        let view = self.store.view();
        self.add_expected(replica::recorded_in(batch));
        let created = batch
            .changes
            .iter()
            .filter(|change| change.before.is_none());
        let ids = created.filter_map(|change| ProxyId::from_key(&change.key));
        self.add_expected(
            ids.filter(|id| view.metadata_value(&replica::expected_key(id)).is_some()),
        );
    }

    fn add_expected(&self, ids: impl Iterator<Item = ProxyId>) {
        let ids: BTreeSet<_> = ids.filter(|id| self.index.has_sidecar(id)).collect();
        self.status.send_if_modified(|status| {
            let changed = !ids.is_subset(&status.sidecars);
            if changed {
                self.snapshots.mark_changed(&ids);
                Arc::make_mut(status).sidecars.extend(ids);
            }
            changed
        });
    }

    /// Updates the expected proxies from the gateways that a batch affected and those that it
    /// removed.
    pub(super) fn update_expected(
        &mut self,
        affected: &BTreeSet<ProxyId>,
        removed: &BTreeSet<ProxyId>,
    ) {
        let index = &self.index;
        let snapshots = &self.snapshots;
        self.status.send_if_modified(|status| {
            let is_sidecar = |id: &ProxyId| status.sidecars.contains(id);
            let dropped: Vec<_> = removed
                .iter()
                .filter(|id| {
                    status.gateways.contains_key(id) || is_sidecar(id) && !index.has_sidecar(id)
                })
                .collect();
            let added: Vec<_> = affected
                .iter()
                .map(|id| (id, index.served_gateway(id)))
                .filter(|(id, served)| {
                    let known = status.gateways.get(id).map(Option::as_deref);
                    known != Some(served.as_ref()) || is_sidecar(id)
                })
                .collect();
            if dropped.is_empty() && added.is_empty() {
                return false;
            }
            // Notify while holding the status lock, so that readers see the updated sets.
            snapshots.mark_changed(
                dropped
                    .iter()
                    .copied()
                    .chain(added.iter().map(|(id, _)| *id)),
            );
            let status = Arc::make_mut(status);
            for id in dropped {
                status.gateways.remove(id);
            }
            status
                .sidecars
                .retain(|id| !removed.contains(id) || index.has_sidecar(id));
            for (id, served) in added {
                status.sidecars.remove(id);
                status.gateways.insert(id.clone(), served.map(Arc::new));
            }
            true
        });
    }
}
