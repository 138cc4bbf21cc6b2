//! Serves the candidates of rollouts beside the stable version (decision 049).
//!
//! Every batch reaches all versions, so endpoints and plain writes take effect on the canaries too. A
//! candidate therefore equals the stable version once its change is stored, and dropping it changes no route.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;

use torii_api_types::rollout::RolloutZoneStatus;
use torii_api_types::status::ProblemCode;
use torii_index::{AffectedProxies, Index, ProxyId};
use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_render::gateway::StableVersion;
use torii_resource::tags::SERVICE;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_store::Batch;

use super::recent_subsets::RETENTION;
use super::render::GroupRenderers;
use super::retired_offers::RetiredOffers;
use super::{Candidate, Engine};
use crate::problem::problem;

/// Maximum number of resources of a rollout that get a warning.
const MAX_WARNINGS: usize = 100;
/// Maximum number of ended candidates to keep. Each costs an update for every change.
const MAX_ENDED: usize = 2;

/// What the engine serves of a rollout.
#[derive(Clone, Debug)]
pub(crate) struct ServedRollout {
    pub(crate) name: String,
    /// Turns the stable version into the candidate.
    pub(crate) batch: Arc<Batch>,
    /// The gateway proxies that serve the candidate.
    pub(crate) canaries: BTreeSet<ProxyId>,
}

/// A rollout with its version of the index.
#[derive(Debug)]
pub(super) struct StagedVersion {
    pub(super) rollout: ServedRollout,
    pub(super) candidate: Candidate,
}

/// The stable version that each canary last served, without endpoints. `None` if that is unknown.
pub(super) type StableOfCanaries = BTreeMap<ProxyId, Option<torii_ir::Gateway>>;

impl Engine {
    /// Compares the stable version with the one at a canary's first candidate.
    pub(super) fn track_stable_version(&mut self, id: &ProxyId) -> StableVersion {
        let mut current = self
            .index
            .view(id)
            .and_then(|view| self.groups.gateway(&view.group).cloned());
        if let Some(gateway) = &mut current {
            gateway.endpoints.clear();
        }
        let was_served = self.snapshots.desired(id).is_some();
        let served = self
            .stable_of_canaries
            .entry(id.clone())
            .or_insert_with(|| if was_served { current.clone() } else { None });
        if served.is_some() && *served == current {
            StableVersion::Unchanged
        } else {
            StableVersion::Changed
        }
    }

    /// Returns the position in `staged` of the version that a canary serves.
    pub(super) fn staged_for(&self, id: &ProxyId) -> Option<usize> {
        self.staged
            .iter()
            .position(|staged| staged.rollout.canaries.contains(id))
    }

    /// Returns the version that a proxy serves.
    pub(super) fn version_of(&self, id: &ProxyId) -> (&Index, &GroupRenderers) {
        let candidate = self.staged_for(id).map(|at| &self.staged[at].candidate);
        candidate.map_or((&self.index, &self.groups), |candidate| {
            (&candidate.index, &candidate.groups)
        })
    }

    pub(super) fn candidate_indexes(&self) -> impl Iterator<Item = &Index> {
        self.staged.iter().map(|staged| &staged.candidate.index)
    }

    /// Applies a change to every version, and returns the proxies that it affects in any that they use.
    pub(super) fn update_indexes(
        &mut self,
        update: impl Fn(&mut Index) -> AffectedProxies,
    ) -> AffectedProxies {
        let mut affected = self.update_each_index(update);
        self.share_offers(&mut affected);
        affected
    }

    /// Makes every failover port offer the Services of all versions. Other zones can serve any of them, and
    /// cannot tell a canary from a stable replica.
    pub(super) fn share_offers(&mut self, affected: &mut AffectedProxies) {
        let mut versions = vec![self.index.api_gateways().clone()];
        versions.extend(
            self.candidate_indexes()
                .map(|index| index.api_gateways().clone()),
        );
        let is_offered_elsewhere = |offer: &_| self.index.is_offered_elsewhere(offer);
        let retired = self
            .retired_offers
            .update(&versions, is_offered_elsewhere, Instant::now());
        let offering = self.update_each_index(|index| index.offer_versions(&versions, &retired));
        affected.proxies.extend(offering.proxies);
    }

    fn update_each_index(
        &mut self,
        update: impl Fn(&mut Index) -> AffectedProxies,
    ) -> AffectedProxies {
        let mut affected = update(&mut self.index);
        for StagedVersion { rollout, candidate } in &mut self.staged {
            let in_candidate = update(&mut candidate.index);
            affected.proxies.extend(
                in_candidate
                    .proxies
                    .intersection(&rollout.canaries)
                    .cloned(),
            );
            let is_user = |id: &ProxyId| id.is_zone_proxy() || rollout.canaries.contains(id);
            affected
                .sidecars
                .extend(in_candidate.sidecars.into_iter().filter(is_user));
        }
        for (_, index) in &mut self.ended {
            let sidecars = update(index).sidecars.into_iter();
            affected
                .sidecars
                .extend(sidecars.filter(ProxyId::is_egress));
        }
        affected
    }

    /// Serves exactly these rollouts, and then publishes the `statuses`.
    pub(super) async fn serve_rollouts(
        &mut self,
        rollouts: Vec<ServedRollout>,
        statuses: Vec<RolloutZoneStatus>,
    ) {
        let mut affected = AffectedProxies::default();
        self.stage(rollouts, &mut affected);
        if !affected.is_empty() {
            let progress = self.progress.borrow().clone();
            self.process_affected(affected, progress).await;
        }
        self.status.send_if_modified(|status| {
            let changed = status.rollouts != statuses;
            if changed {
                Arc::make_mut(status).rollouts = statuses;
            }
            changed
        });
    }

    /// Derives the candidates again, after the stable index was replaced.
    pub(super) fn restage(&mut self, affected: &mut AffectedProxies) {
        let rollouts = self.staged.drain(..).map(|staged| staged.rollout).collect();
        // A snapshot does not say which permissions were withdrawn.
        self.retired_offers = RetiredOffers::default();
        self.ended.clear();
        self.stage(rollouts, affected);
        self.share_offers(affected);
    }

    fn stage(&mut self, rollouts: Vec<ServedRollout>, affected: &mut AffectedProxies) {
        self.stable_of_canaries
            .retain(|id, _| rollouts.iter().any(|rollout| rollout.canaries.contains(id)));
        let mut dropped = std::mem::take(&mut self.staged);
        let mut switched = BTreeSet::new();
        let mut has_new = false;
        for rollout in rollouts {
            let is_same =
                |staged: &StagedVersion| Arc::ptr_eq(&staged.rollout.batch, &rollout.batch);
            let candidate = if let Some(at) = dropped.iter().position(is_same) {
                let kept = dropped.swap_remove(at);
                switched.extend(&kept.rollout.canaries ^ &rollout.canaries);
                kept.candidate
            } else {
                has_new = true;
                switched.extend(rollout.canaries.iter().cloned());
                // A plain write that came after the batch was computed wins.
                let view = self.store.view();
                let mut batch = Batch::clone(&rollout.batch);
                batch
                    .changes
                    .retain(|change| view.get(&change.key) == change.before.as_ref());
                let mut candidate = self.candidate();
                candidate.apply(&batch);
                candidate
            };
            self.staged.push(StagedVersion { rollout, candidate });
        }
        if has_new || !dropped.is_empty() {
            self.share_offers(affected);
            let connected = self.snapshots.connected_proxies().into_iter();
            affected
                .sidecars
                .extend(connected.filter(ProxyId::is_zone_proxy));
        }
        for StagedVersion { rollout, candidate } in dropped {
            switched.extend(rollout.canaries);
            if self.index.egresses().next().is_some() {
                if self.ended.len() == MAX_ENDED {
                    self.ended.pop_front();
                }
                self.ended
                    .push_back((Instant::now() + RETENTION, candidate.index));
            }
        }
        switched.retain(|id| self.index.view(id).is_some());
        affected.proxies.extend(switched);
    }

    /// Returns a candidate that has no changes yet.
    pub(super) fn candidate(&self) -> Candidate {
        let mut index = self.index.clone();
        index.offer_versions(&[], &[]);
        Candidate {
            index,
            groups: self.groups.clone(),
        }
    }

    /// Returns the services to advertise, including those that only a candidate has.
    pub(super) fn available_services(&self) -> Vec<AvailableService> {
        let mut services = self.index.available_services();
        for index in self.candidate_indexes() {
            let name = |service: &AvailableService| {
                (service.mesh.clone(), service.tags.get(SERVICE).cloned())
            };
            let known: BTreeSet<_> = services.iter().map(name).collect();
            let all = index.available_services().into_iter();
            services.extend(all.filter(|service| !known.contains(&name(service))));
        }
        services
    }

    /// Returns a warning for each stored resource that canaries do not serve.
    pub(super) fn rollout_problems(&self) -> Vec<Problem> {
        let served = self.staged.iter().map(|staged| &staged.rollout);
        let problems = served.filter(|rollout| !rollout.canaries.is_empty()).flat_map(|rollout| {
            let name = &rollout.name;
            let reason = format!(
                "the canaries of rollout {name} serve a candidate in place of this version; see `torii rollout status {name}`"
            );
            let stored = rollout.batch.changes.iter().filter(|change| change.before.is_some());
            stored.take(MAX_WARNINGS).map(move |change| {
                problem(ProblemCode::RolloutInProgress, &change.key, Severity::Warning, "", &reason)
            })
        });
        problems.collect()
    }
}
