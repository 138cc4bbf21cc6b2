//! Runs the stages of rollouts in this zone (decision 049). It needs nothing but the zone's store and its
//! proxies, so a zone that is cut off still rolls back.

mod attempt;
mod failover;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, select_all};
use tokio::time::{Instant, MissedTickBehavior};

use torii_api::Problem;
use torii_api::resources::protection::Protection;
use torii_api::resources::system_change;
use torii_api::rollouts::wait_for_record;
use torii_api_types::rollout::{RolloutZoneState, RolloutZoneStatus};
use torii_index::ProxyId;
use torii_resource::{ResourceKey, Revision};
use torii_rollout::{Record as _, Rollout, RunningRollout, ZoneCanaries, ZoneVerdict};
use torii_store::{Batch, Change, Proposal, Store, View};

use crate::api::plan::{self, CandidateEffect};
use crate::api::proxy_query::ProxyQueryHandler;
use crate::engine::ServedRollout;
use crate::proxies::inventory::ProxyInventory;
use crate::traffic::ProxyCollector;
use attempt::{Attempt, Replica, zone_holder};
use failover::FailoverWatch;

/// The number of verdicts that are kept. One outlives its rollout, which a zone that has taken over may have
/// yet to receive.
const MAX_VERDICTS: usize = 16;
/// Minimum time between comparisons for other writes, which can attach a staged route to another gateway.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(15);
/// Minimum time between two reactions to the proxies, which can change all the time.
const PROXY_DELAY: Duration = Duration::from_millis(50);

/// The task that runs the rollouts of the global control plane and of the zone itself.
#[derive(Debug)]
pub(crate) struct RolloutRunner {
    pub(crate) store: Store,
    pub(crate) proxies: ProxyQueryHandler,
    pub(crate) inventory: ProxyInventory,
    pub(crate) traffic: ProxyCollector,
}

/// An attempt with its candidate.
struct Run {
    attempt: Attempt,
    failover: FailoverWatch,
    /// `None` if the zone receives no change.
    batch: Option<Arc<Batch>>,
    /// The requests that the batch closes, and the state for which that was last decided.
    closed: Option<(Vec<Change>, View)>,
    /// When the attempt's effect was computed, if that was for this batch.
    compared_at: Option<Occasion>,
    /// The gateway proxies that the latest comparison knows.
    compared_proxies: Vec<ProxyId>,
    /// The revision of the latest comparison, and when it began.
    compared_revision: (Revision, Instant),
    /// The comparison in progress. It can take seconds, in which the gate must keep running.
    comparison: Option<BoxFuture<'static, (Occasion, Result<CandidateEffect, Problem>)>>,
    logged_state: RolloutZoneState,
}

/// The stage, and whether the baseline is complete.
type Occasion = (usize, bool);

impl Run {
    fn occasion(&self) -> Occasion {
        (
            self.attempt.rollout.status.stage,
            self.attempt.has_baseline(),
        )
    }

    fn has_current_effect(&self) -> bool {
        self.compared_at == Some(self.occasion())
    }

    fn canary_gateways(&self) -> Vec<ResourceKey> {
        let canaries = self.attempt.canaries();
        let gateways = self
            .attempt
            .effect
            .iter()
            .flat_map(|effect| &effect.gateways);
        gateways
            .filter(|(_, gateway)| !gateway.proxies.is_disjoint(&canaries))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Waits for the comparison in progress. Cancel safe.
    async fn finish_comparison(&mut self) {
        let Some(comparison) = &mut self.comparison else {
            return std::future::pending().await;
        };
        match comparison.await {
            (occasion, Ok(effect)) => {
                (self.compared_at, self.attempt.effect) = (Some(occasion), Some(effect));
            }
            (_, Err(error)) => {
                let rollout = &self.attempt.rollout.status.name;
                tracing::warn!(rollout, %error, "failed to evaluate candidate; retrying");
                self.compared_at = None;
            }
        }
        self.comparison = None;
    }
}

impl RolloutRunner {
    /// Runs until the store or the engine stops.
    pub(crate) async fn run(self) {
        let mut runs = Vec::new();
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut progress = self.proxies.engine.progress();
        let mut proxies = self.inventory.changes();
        loop {
            let view = self.store.view();
            let mut writes = self.store.watch(view.revision());
            // A canary keeps its candidate until the stable version has the completion.
            let caught_up =
                progress.wait_for(|progress| progress.local_revision >= view.revision());
            if caught_up.await.is_err() {
                return;
            }
            runs = self.load(&view, runs);
            // After a failover, the resources of the zone's own rollout can arrive later than its record.
            let is_incomplete = runs
                .iter()
                .all(|run| run.attempt.rollout.status.from_global)
                && Rollout::unfinished(&view).any(|rollout| rollout.has_started);
            drop(view);
            loop {
                self.update(&mut runs).await;
                let is_running = !runs.is_empty();
                let compared = async {
                    select_all(runs.iter_mut().map(|run| run.finish_comparison().boxed())).await;
                };
                let proxies_changed = async {
                    tokio::time::sleep(PROXY_DELAY).await;
                    proxies.changed().await
                };
                tokio::select! {
                    biased;
                    changed = wait_for_record(&mut writes) => match changed {
                        Some(()) => break,
                        None => return,
                    },
                    Ok(()) = progress.changed(), if is_incomplete || is_running => {
                        let mut decided = runs.iter().filter_map(|run| run.closed.as_ref());
                        let view = self.store.view();
                        if is_incomplete
                            || decided.any(|(_, old)| Protection::has_routing_changed(old, &view))
                        {
                            break;
                        }
                    }
                    _ = seconds.tick(), if is_running => self.record_second(&mut runs),
                    () = compared, if is_running => {}
                    Ok(()) = proxies_changed, if is_running => {}
                }
            }
        }
    }

    fn record_second(&self, runs: &mut [Run]) {
        let reports = self.traffic.take();
        let resolved = self.proxies.engine.resolved_statuses().borrow().clone();
        for run in runs {
            if let Some(resolved) = &resolved {
                run.failover.set_gateways(&resolved.gateways);
            }
            run.failover.record_second(&run.attempt, &reports);
            run.attempt.record_second(&reports);
        }
    }

    /// Returns the runs of the rollouts in `view`, and continues the `earlier` ones.
    fn load(&self, view: &View, mut earlier: Vec<Run>) -> Vec<Run> {
        let runs: Vec<_> = RunningRollout::in_zone(view)
            .map(|mut rollout| {
                let id = |rollout: &RunningRollout| {
                    (rollout.status.name.clone(), rollout.status.attempt)
                };
                let found = earlier
                    .iter()
                    .position(|run| id(&run.attempt.rollout) == id(&rollout));
                let new = || Run {
                    attempt: Attempt::new(&self.proxies.zone, rollout.clone()),
                    failover: FailoverWatch::default(),
                    batch: None,
                    closed: None,
                    compared_at: None,
                    compared_proxies: Vec::new(),
                    compared_revision: (Revision::ZERO, Instant::now()),
                    comparison: None,
                    logged_state: RolloutZoneState::Unknown,
                };
                let mut run = found.map_or_else(new, |at| earlier.swap_remove(at));
                let closes_others = self.update_closed(&mut run, &rollout, view);
                if run.batch.is_none()
                    || closes_others
                    || run.attempt.rollout.documents != rollout.documents
                {
                    let batch = plan::preview(
                        view,
                        &self.proxies.planner.protection,
                        rollout.changes(view),
                    )
                    .map_err(|problem| rollout.error = Some(problem.detail));
                    run.batch = batch.unwrap_or_default().map(Arc::new);
                    (run.compared_at, run.comparison) = (None, None);
                }
                run.attempt.verdict = ZoneVerdict::current(view, &rollout.status);
                run.attempt.stored_choice = ZoneCanaries::current(view, &rollout.status);
                run.attempt.rollout = rollout;
                run
            })
            .collect();
        if runs.is_empty() {
            self.traffic.stop();
        }
        runs
    }

    /// Returns whether a candidate must close other requests than before. The global control plane does not
    /// know the zone's own routes, so it cannot end its rollout when they change.
    fn update_closed(&self, run: &mut Run, rollout: &RunningRollout, view: &View) -> bool {
        let protection = &self.proxies.planner.protection;
        let known = run.closed.take();
        let closed = match &known {
            Some((closed, old)) if !Protection::has_routing_changed(old, view) => closed.clone(),
            _ => protection.close(view, &rollout.changes(view)),
        };
        let is_different = known.is_some_and(|(before, _)| before != closed);
        run.closed = Some((closed, view.clone()));
        is_different
    }

    /// Brings the attempts up to date with the proxies, and the engine with the attempts.
    async fn update(&self, runs: &mut [Run]) {
        let is_drained = self
            .proxies
            .engine
            .status()
            .borrow()
            .hostnames
            .drain
            .is_some();
        for at in 0..runs.len() {
            let holder = zone_holder(runs.iter().map(|run| &run.attempt));
            let run = &mut runs[at];
            run.attempt.gate.set_drained(is_drained);
            self.compare_if_due(run);
            if run.has_current_effect() {
                run.attempt
                    .start_stage(holder.is_none_or(|holder| holder == at));
            }
            run.attempt.update_replicas(|id| self.replica(id));
        }
        for run in runs.iter_mut() {
            self.store_choice(&mut run.attempt).await;
        }
        let has_blocked = runs.iter().any(|run| run.attempt.is_blocked);
        let statuses: Vec<_> = runs
            .iter()
            .map(|run| RolloutZoneStatus {
                blocks_another: has_blocked && run.attempt.holds_zone(),
                canary_gateways: run.canary_gateways(),
                failover_errors: run.failover.errors.clone(),
                ..run.attempt.status(run.has_current_effect())
            })
            .collect();
        let served: Vec<_> = runs
            .iter()
            .filter_map(|run| {
                Some(ServedRollout {
                    name: run.attempt.rollout.status.name.clone(),
                    batch: run.batch.clone()?,
                    canaries: run.attempt.canaries(),
                })
            })
            .collect();
        // A rollback does not wait for the disk.
        self.proxies.engine.serve_rollouts(served, statuses.clone());
        for (run, status) in runs.iter_mut().zip(statuses) {
            if std::mem::replace(&mut run.logged_state, status.state) != status.state {
                let RolloutZoneStatus {
                    rollout,
                    state,
                    message,
                    ..
                } = &status;
                tracing::info!(rollout, %state, reason = message, "state of rollout changed");
            }
            if run.attempt.must_store(&status) {
                self.store_verdict(status).await;
            }
        }
        // Traffic reports wait for a busy engine too, so that time must not count as silence.
        self.proxies.engine.query(|_| ()).await;
    }

    fn compare_if_due(&self, run: &mut Run) {
        let status = self.proxies.engine.status().borrow().clone();
        let is_current =
            run.has_current_effect() && status.gateways.keys().eq(&run.compared_proxies);
        let revision = self.proxies.engine.progress().borrow().local_revision;
        let (compared, time) = run.compared_revision;
        let is_recent = compared == revision || time.elapsed() < COMPARISON_INTERVAL;
        if is_current && is_recent || run.comparison.is_some() {
            return;
        }
        run.compared_revision = (revision, Instant::now());
        run.compared_proxies = status.gateways.keys().cloned().collect();
        let planner = self.proxies.planner.clone();
        let batch = run.batch.clone();
        let occasion = run.occasion();
        run.comparison = Some(Box::pin(async move {
            let effect = planner.candidate_effect(batch).await;
            if effect.is_err() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            (occasion, effect)
        }));
    }

    fn replica(&self, id: &ProxyId) -> Option<Replica> {
        let (_, has_counters) = self.proxies.snapshots.traffic_counting(id)?;
        let status = self
            .proxies
            .status_table
            .get(id)
            .filter(|status| status.connected)?;
        let mut rejections = BTreeMap::new();
        for rejection in status.rejections {
            rejections.insert(rejection.resource, rejection.message);
        }
        let engine = self.proxies.engine.status();
        for detail in engine
            .borrow()
            .rejected_candidates
            .get(id)
            .into_iter()
            .flatten()
        {
            rejections.insert(detail.clone(), detail.clone());
        }
        Some(Replica {
            has_counters,
            is_pending: status.pending || status.slow_dns_cluster.is_some(),
            rejections,
        })
    }

    async fn store_choice(&self, attempt: &mut Attempt) {
        let Some(choice) = attempt.unstored_choice() else {
            return;
        };
        let name = ZoneCanaries::name(&attempt.rollout.status);
        let plan = |view: &View| {
            let proposal = Proposal {
                changes: vec![choice.put(view, name)],
                ..Proposal::default()
            };
            (vec![proposal], ())
        };
        let stored = self.store.update("health gate", plan).await;
        match stored {
            Ok(_) => attempt.stored_choice = Some(choice),
            Err(error) => {
                tracing::warn!(rollout = choice.rollout, %error, "failed to store canaries of rollout; retrying");
            }
        }
    }

    /// Stores a verdict as a resource. Unlike metadata, that makes a revision, which watchers see.
    async fn store_verdict(&self, status: RolloutZoneStatus) {
        let name = status.rollout.clone();
        let attempt = status.attempt;
        let verdict = ZoneVerdict(status);
        let stored = self.store.update("health gate", |view| {
            // An operator may have just aborted it.
            let stored = ZoneVerdict::get(view, &name);
            if stored.is_some_and(|verdict| {
                verdict.0.attempt == attempt && verdict.0.state.ends_attempt()
            }) {
                return (Vec::new(), ());
            }
            let mut others: Vec<_> = view
                .list(ZoneVerdict::KIND)
                .filter(|verdict| {
                    verdict.key.name != name
                        && view.get(&RunningRollout::key(&verdict.key.name)).is_none()
                })
                .collect();
            others.sort_by_key(|verdict| Reverse(verdict.modified.revision));
            let expired = others
                .into_iter()
                .skip(MAX_VERDICTS)
                .map(|verdict| system_change::remove(verdict));
            let proposal = Proposal {
                changes: expired.chain([verdict.put(view, &name)]).collect(),
                ..Proposal::default()
            };
            (vec![proposal], ())
        });
        if let Err(error) = stored.await {
            tracing::warn!(rollout = name, %error, "failed to store verdict of rollout; retrying");
        }
    }
}
