//! Advances the rollouts of a control plane from the reports of its zones.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;
use torii_api_types::rollout::RolloutPhase;
use torii_auth::AccessPolicy;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_rollout::{Record as _, Rollout, RolloutDocuments};
use torii_store::{Change, Proposal, ResourceChange, View};

use super::REPORT_INTERVAL;
use super::admission::Admission;
use super::secrets;
use crate::api::Api;
use crate::inspect::InsightSource;
use crate::resources::protection::Protection;
use crate::resources::system_change;
use crate::server::problem::Problem;

/// The number of finished rollouts that are kept, and their total size in bytes.
const MAX_FINISHED: usize = 50;
const MAX_FINISHED_BYTES: usize = 32 << 20;

/// Starts, advances, completes and deletes rollouts. Every write is conditional on the rollout's record, so
/// a new leader neither repeats nor skips a step.
#[derive(Debug)]
pub struct RolloutReconciler {
    api: Api,
    zones: InsightSource,
    /// The rollout that was last admitted.
    admitted: Mutex<Option<AdmittedAttempt>>,
}

#[derive(Debug)]
struct AdmittedAttempt {
    name: String,
    attempt: u32,
    roles: Arc<AccessPolicy>,
    view: View,
}

impl AdmittedAttempt {
    /// Returns whether the admission still holds. With a later route or restriction, the canaries could open requests.
    fn holds_for(&self, current: &Self) -> bool {
        self.name == current.name
            && self.attempt == current.attempt
            && Arc::ptr_eq(&self.roles, &current.roles)
            && !Protection::has_routing_changed(&self.view, &current.view)
    }
}

impl Reconciler for RolloutReconciler {
    const NAME: &'static str = "rollouts";

    fn is_triggered_by(&self, change: &ResourceChange) -> bool {
        change.key.kind.as_str() == Rollout::KIND
    }

    /// A zone's store has no precondition on kinds, so a completion waits for its turn like any write.
    fn write_lock(&self) -> Option<Arc<tokio::sync::Mutex<()>>> {
        Some(Arc::clone(&self.api.protection.queue))
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut plan = ReconcilePlan::default();
        let stored: Vec<_> = Rollout::unfinished(view).collect();
        let mut rollouts = stored.clone();
        for rollout in &mut rollouts {
            rollout.finish_if_obsolete(view, now);
        }
        let is_queued = |rollout: &Rollout| rollout.status.phase == RolloutPhase::Queued;
        let has_queue = rollouts.iter().any(is_queued);
        if let Some(running) = Rollout::start_next(&mut rollouts, Rollout::list(view), now) {
            plan.requeue_at = now.checked_add(REPORT_INTERVAL).ok();
            let zones = running.zone_statuses(&self.zones.0.zones(), now);
            if let Err(problem) = self.check_author(view, running, now) {
                refuse(running, &problem, now);
            } else if stored.contains(running) {
                if running.advance(&zones, has_queue, now) {
                    plan.proposal = self.complete(view, running, now);
                    return plan;
                }
                running.end_turn_if_due(&zones, &stored, now);
            }
        } else {
            // Its view would keep old resources in memory.
            *self.admitted.lock().unwrap_or_else(PoisonError::into_inner) = None;
        }
        let changed = rollouts.iter().zip(&stored).filter(|(new, old)| new != old);
        let changes = changed.map(|(new, _)| new.to_change(view));
        plan.proposal.changes = changes.chain(expired(view)).collect();
        plan
    }
}

impl RolloutReconciler {
    /// Creates the reconciler of the control plane that serves `api`, and that has the reports of `zones`.
    pub fn new(api: Api, zones: InsightSource) -> Self {
        Self {
            api,
            zones,
            admitted: Mutex::default(),
        }
    }

    /// Checks that the author may still write the change, because canaries serve it already.
    fn check_author(&self, view: &View, rollout: &Rollout, now: Timestamp) -> Result<(), Problem> {
        let api = &self.api;
        let status = &rollout.status;
        let admission = Admission { api, view, now };
        let policy = api.access.at(view);
        admission.author(rollout)?;
        let current = AdmittedAttempt {
            name: status.name.clone(),
            attempt: status.attempt,
            roles: policy,
            view: view.clone(),
        };
        // Nothing that runs under the lock panics.
        let mut admitted = self.admitted.lock().unwrap_or_else(PoisonError::into_inner);
        if !admitted
            .as_ref()
            .is_some_and(|earlier| earlier.holds_for(&current))
        {
            admission.complete(rollout)?;
        }
        *admitted = Some(current);
        Ok(())
    }

    /// Returns the one proposal that stores the change and the last phase.
    fn complete(&self, view: &View, rollout: &mut Rollout, now: Timestamp) -> Proposal {
        let api = &self.api;
        let admitted = Admission { api, view, now }.complete(rollout);
        match &admitted {
            Ok(_) => rollout.complete(now),
            Err(problem) => refuse(rollout, problem, now),
        }
        let mut proposal = admitted.unwrap_or_default();
        proposal.changes.push(rollout.to_change(view));
        if rollout.status.phase == RolloutPhase::Completed {
            proposal
                .changes
                .extend(secrets::erase(view, &rollout.status.name));
        }
        proposal
    }
}

fn refuse(rollout: &mut Rollout, problem: &Problem, now: Timestamp) {
    let cause = format!("it is no longer admitted: {}", problem.detail.trim_end());
    rollout.roll_back(RolloutPhase::Failed, &cause, now);
}

/// Returns the deletes of the finished rollouts beyond the limits.
fn expired(view: &View) -> Vec<Change> {
    let mut all: Vec<_> = view.list(Rollout::KIND).collect();
    all.sort_by_key(|record| Reverse((record.modified.revision, record.created.time)));
    let finished = all.into_iter().filter_map(|record| {
        let group = Rollout::finished_group(record)?;
        let documents = view.get(&RolloutDocuments::key(&record.key.name));
        let both: Vec<_> = documents.into_iter().chain([record]).collect();
        let bytes = both.iter().map(|stored| stored.spec.len()).sum::<usize>();
        Some((group, bytes, both))
    });
    let records = beyond_limits(finished).into_iter().flatten();
    records
        .map(|record| system_change::remove(record))
        .collect()
}

/// Chooses the rollouts to delete, from the group and the size in bytes of each. The group with the largest
/// share of either limit loses its oldest first, so that a busy team does not make Torii forget the change of
/// another that was rolled back.
fn beyond_limits<'a, T>(newest_first: impl Iterator<Item = (&'a str, usize, T)>) -> Vec<T> {
    let mut totals = BTreeMap::<_, (usize, usize)>::new();
    let mut ranked: Vec<_> = newest_first
        .map(|(group, size, rollout)| {
            let (count, bytes) = totals.entry(group).or_default();
            (*count, *bytes) = (*count + 1, *bytes + size);
            let share = (*count * (MAX_FINISHED_BYTES / MAX_FINISHED)).max(*bytes);
            (share, size, rollout)
        })
        .collect();
    ranked.sort_by_key(|(share, ..)| *share);
    let mut count = 0;
    let mut bytes = 0;
    let mut deleted = Vec::new();
    for (_, size, rollout) in ranked {
        if count < MAX_FINISHED && bytes + size <= MAX_FINISHED_BYTES {
            (count, bytes) = (count + 1, bytes + size);
        } else {
            deleted.push(rollout);
        }
    }
    deleted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_that_exceeds_limit_loses_only_own_oldest_rollouts() {
        for (count, size, kept) in [(10, 4 << 20, 7), (40, 1, 30)] {
            let busy = (0..count).map(|age| ("busy", size, Some(age)));
            let other = std::iter::repeat_n(("other", 1_000, None), 20);
            let expected: Vec<_> = (kept..count).map(Some).collect();
            assert_eq!(beyond_limits(busy.chain(other)), expected, "{size}");
        }
    }
}
