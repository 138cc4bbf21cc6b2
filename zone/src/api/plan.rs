//! Serves `torii plan`: what a change would do to the gateways of this zone (decision 048).
//!
//! The change is applied to a [`Candidate`], which is dropped afterward.
//! Nothing is stored, and no proxy gets anything.

mod effects;
mod hostnames;
mod issuers;
mod parts;
mod placeholders;
mod problems;
mod rollout;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use torii_api::resources::protection::Protection;
use torii_api::resources::system_change;
use torii_api::{PlanSource, Problem, ProposedChange};
use torii_api_types::plan::{PlanEffects, PlanParameters, ZonePlan};
use torii_kds::scope::SyncOrigin;
use torii_resource::{Mode, Revision};
use torii_runtime::shares::{FairSemaphore, ShareLimits, current_user};
use torii_runtime::{blocking_pool, clock};
use torii_status_proto::status::v1::{PlanQuery, PlannedChange};
use torii_store::{Batch, Change, Proposal, Store, View};

use crate::engine::snapshot_cache::SnapshotCache;
use crate::engine::{Candidate, EngineHandle, last_known_good};
use crate::kds_client::plan_upsert;
use crate::storage::replica;
use crate::traffic::TrafficCounters;
pub(crate) use rollout::{AffectedGateway, CandidateEffect};

const TITLE: &str = "Could not plan the change";
/// How long a plan waits for the others. Meanwhile it occupies a slot of the query stream.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// How much the plan of a viewer or a tenant may add to the encoded route tables.
const MAX_ADDED_BYTES: usize = 32 << 20;

/// Evaluates plans, one at a time, because each holds a clone of the index. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ZonePlanner {
    zone: Arc<str>,
    store: Store,
    engine: EngineHandle,
    snapshots: SnapshotCache,
    traffic: TrafficCounters,
    permit: Arc<FairSemaphore>,
    /// Shared with the writers of the store.
    pub(crate) protection: Arc<Protection>,
}

impl ZonePlanner {
    pub(crate) fn new(
        zone: &str,
        store: Store,
        engine: EngineHandle,
        snapshots: SnapshotCache,
        traffic: TrafficCounters,
    ) -> Self {
        Self {
            zone: zone.into(),
            protection: Arc::new(Protection::new(Mode::Zone(zone.to_owned()))),
            store,
            engine,
            snapshots,
            traffic,
            permit: Arc::new(FairSemaphore::new(ShareLimits {
                total: 1,
                all_users: 1,
                per_user: 1,
            })),
        }
    }

    /// Evaluates changes from the global control plane, as the zone would import them.
    ///
    /// # Errors
    /// Returns 400 if the zone would not accept one of them.
    pub(crate) async fn answer(&self, query: PlanQuery) -> Result<ZonePlan, Problem> {
        let parameters = PlanParameters {
            replay: query.replay,
            tests: query.tests,
            xds: query.xds,
        };
        let view = self.store.view();
        let changes = query
            .changes
            .into_iter()
            .filter_map(|change| import(&view, change).transpose())
            .collect::<Result<Vec<_>, _>>();
        let batch = preview(
            &view,
            &self.protection,
            changes.map_err(Problem::bad_request)?,
        )?;
        self.evaluate(&view, batch, parameters, query.can_read_secrets)
            .await
    }

    async fn evaluate(
        &self,
        view: &View,
        mut batch: Option<Batch>,
        parameters: PlanParameters,
        can_read_secrets: bool,
    ) -> Result<ZonePlan, Problem> {
        let plan = move |planner: &Self, candidate: &mut Candidate| {
            if !can_read_secrets {
                // The candidate can have Secrets that are newer than `view`.
                placeholders::substitute(candidate, &planner.store.view(), batch.as_mut());
            }
            if let Some(batch) = &batch {
                candidate.replace(issuers::assumed(&planner.store.view(), batch).into_iter());
            }
            let allowed_bytes = (!can_read_secrets).then_some(MAX_ADDED_BYTES);
            let gateways = candidate.index().api_gateways().clone();
            let comparison =
                planner.compare(candidate, batch.as_ref(), parameters.tests, allowed_bytes)?;
            let mut failover_ports = BTreeMap::new();
            for (name, before) in &gateways {
                let port = candidate
                    .index()
                    .api_gateway(name)
                    .and_then(|after| after.failover_port());
                if port != before.failover_port() {
                    failover_ports.insert(name.to_string(), port);
                }
            }
            planner
                .plan_effects(comparison, parameters)
                .map(|effects| ZonePlan {
                    effects,
                    failover_ports,
                })
        };
        self.with_candidate(view.revision(), plan).await?
    }

    /// Returns what the candidate of a rollout changes.
    ///
    /// # Errors
    /// Returns 503 if the zone is busy with plans.
    pub(crate) async fn candidate_effect(
        &self,
        batch: Option<Arc<Batch>>,
    ) -> Result<CandidateEffect, Problem> {
        let Some(batch) = batch else {
            return Ok(CandidateEffect::default());
        };
        let compare = move |planner: &Self, candidate: &mut Candidate| {
            Ok(CandidateEffect::new(
                planner.compare(candidate, Some(&batch), false, None)?,
                &batch,
            ))
        };
        self.with_candidate(Revision::ZERO, compare).await?
    }

    /// Runs `evaluate` on the blocking pool, with a candidate that has the store's `revision`.
    async fn with_candidate<T: Send + 'static>(
        &self,
        revision: Revision,
        evaluate: impl FnOnce(&Self, &mut Candidate) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let permit = tokio::time::timeout(MAX_WAIT, self.permit.acquire(current_user(), 1))
            .await
            .map_err(|_| Problem::unavailable("it is busy with other plans"))?;
        // The changes are relative to the store, which the engine may be behind.
        let mut progress = self.engine.progress();
        let caught_up = progress.wait_for(|progress| progress.local_revision >= revision);
        if caught_up.await.is_err() {
            return Err(Problem::internal(TITLE));
        }
        let mut candidate = self
            .engine
            .candidate()
            .await
            .ok_or_else(|| Problem::internal(TITLE))?;
        let planner = self.clone();
        let evaluate = move || {
            let result = evaluate(&planner, &mut candidate);
            // Freeing the clone takes as long as making it, and the answer need not wait for that.
            tokio::task::spawn_blocking(move || drop((candidate, permit)));
            result
        };
        Ok(blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, evaluate).await?)
    }
}

/// Plans the changes that are written to the zone itself.
impl PlanSource for ZonePlanner {
    fn effects(
        &self,
        change: ProposedChange,
        parameters: PlanParameters,
    ) -> BoxFuture<'_, Result<PlanEffects, Problem>> {
        Box::pin(async move {
            let batch = change.after.map(|(_, mut batch)| {
                // Admission leaves these out for a caller who may only read.
                let changes: Vec<_> = batch
                    .changes
                    .iter()
                    .filter_map(|change| match &change.after {
                        Some(after) => Some(system_change::assert_unchanged(after)),
                        None => change.before.as_deref().map(system_change::remove),
                    })
                    .collect();
                let kept = last_known_good::metadata_updates(&change.before, &changes);
                batch.metadata.extend(kept);
                batch
            });
            self.evaluate(&change.before, batch, parameters, change.can_read_secrets)
                .await
                .map(|plan| plan.effects)
        })
    }
}

/// Returns the write that KDS would make for a change, if any.
fn import(view: &View, change: PlannedChange) -> Result<Option<Change>, String> {
    let (key, received) = SyncOrigin::Global.decode_planned(change)?;
    let Some(resource) = received else {
        let stored = view
            .get(&key)
            .filter(|resource| replica::is_from_global(resource));
        return Ok(stored.map(|stored| system_change::remove(stored)));
    };
    let planned = plan_upsert(view, &resource)
        .map_err(|reason| format!("it would reject {key}: {reason}"))?;
    Ok(planned.1)
}

/// Returns the batch that the zone would store for these changes, or `None` if they change nothing.
pub(crate) fn preview(
    view: &View,
    protection: &Protection,
    mut changes: Vec<Change>,
) -> Result<Option<Batch>, Problem> {
    changes.extend(protection.close(view, &changes));
    let proposal = Proposal {
        metadata: last_known_good::metadata_updates(view, &changes),
        changes,
        ..Proposal::default()
    };
    let previewed = view
        .preview(proposal, clock::now())
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    Ok(previewed.map(|(_, batch)| batch))
}
