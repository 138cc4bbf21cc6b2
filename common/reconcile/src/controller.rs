//! The control loop that runs a reconciler.

use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Notify;
use tokio::time::Instant;
use torii_core::Revision;
use torii_runtime::{Backoff, clock};
use torii_store::{Error, Store, StoreEvent, View, Watch};

use crate::metrics;
use crate::rate_limit::WriteRateLimiter;
use crate::reconciler::{BlockedReason, ReconcilePlan, Reconciler};
use crate::status::ReconcileStatus;

/// Initial and maximum retry delay after a failure.
const RETRY_DELAY: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(60));

/// Watches the store and commits the reconciler's plans until the store stops.
///
/// Notify `trigger` to reconcile when the plan depends on input other than the store.
///
/// # Cancel safety
/// The future may be dropped at any await point. The next run of the reconciler completes any
/// partial work.
pub async fn run<K: Reconciler>(
    store: Store,
    reconciler: K,
    status: ReconcileStatus,
    trigger: &Notify,
) {
    let mut members = store.members();
    let mut controller = Controller {
        store,
        reconciler,
        status,
        rate_limiter: WriteRateLimiter::new(Instant::now()),
        backoff: Backoff::new(RETRY_DELAY.0, RETRY_DELAY.1),
    };
    loop {
        let is_leader = members.borrow_and_update().is_leader();
        let (reconciled_revision, requeue_at) = match controller.step(is_leader).await {
            Next::Now => continue,
            Next::Delay(delay) => {
                tokio::time::sleep(delay).await;
                continue;
            }
            Next::Wait {
                reconciled_revision,
                requeue_at,
            } => (reconciled_revision, requeue_at),
            Next::Stop => return,
        };
        let running = tokio::select! {
            running = wait_for_trigger(&controller.reconciler, controller.store.watch(reconciled_revision)) => running,
            changed = members.changed() => changed.is_ok(),
            () = trigger.notified() => true,
            () = wait_until(requeue_at) => true,
        };
        if !running {
            return;
        }
    }
}

struct Controller<K> {
    store: Store,
    reconciler: K,
    status: ReconcileStatus,
    rate_limiter: WriteRateLimiter,
    backoff: Backoff,
}

/// What the loop does next.
enum Next {
    /// Reconcile again immediately, because the state has changed.
    Now,
    /// Reconcile after a delay. Changes in the meantime are handled together.
    Delay(Duration),
    /// Reconcile on a relevant change after `reconciled_revision`, or at `requeue_at`.
    Wait {
        reconciled_revision: Revision,
        requeue_at: Option<Timestamp>,
    },
    /// Exit, because the store has stopped.
    Stop,
}

impl<K: Reconciler> Controller<K> {
    /// Computes the plan and commits it if this node is the leader.
    async fn step(&mut self, is_leader: bool) -> Next {
        let view = self.store.view();
        let plan = self.reconciler.reconcile(&view, clock::now());
        if !is_leader {
            self.reconciler.on_postponed();
        }
        if plan.is_empty() || !is_leader {
            return self.wait(&view, plan);
        }
        let turn = match self.reconciler.write_lock() {
            Some(lock) => Some(lock.lock_owned().await),
            None => None,
        };
        // A new leader may not have applied all of its predecessor's entries, so plan again from a
        // linearizable read.
        let view = match self.store.linearizable().await {
            Ok(view) => view,
            Err(error) => return self.on_error(plan, &error),
        };
        let plan = self.reconciler.reconcile(&view, clock::now());
        if plan.is_empty() {
            return self.wait(&view, plan);
        }
        let mut proposal = plan.proposal.clone();
        if proposal.by.is_empty() {
            proposal.by = format!("reconciler {}", K::NAME);
        }
        let result = self.store.propose(proposal).await;
        drop(turn);
        match result {
            Ok(committed) => self.on_committed(committed.revision, plan),
            // A concurrent write won. The next iteration sees it.
            Err(Error::Conflict { .. }) => Next::Now,
            Err(error) => self.on_error(plan, &error),
        }
    }

    fn wait(&mut self, view: &View, plan: ReconcilePlan) -> Next {
        self.backoff.reset();
        self.status.set_blocked(K::NAME, plan.blocked);
        Next::Wait {
            reconciled_revision: view.revision(),
            requeue_at: plan.requeue_at,
        }
    }

    fn on_committed(&mut self, revision: Revision, plan: ReconcilePlan) -> Next {
        let changes = plan.proposal.changes.len();
        tracing::info!(reconciler = K::NAME, %revision, changes, "committed reconcile plan");
        metrics::record_write(K::NAME);
        let Some(delay) = self
            .rate_limiter
            .record_write(&plan.proposal.changes, Instant::now())
        else {
            return Next::Now;
        };
        if delay.too_often {
            self.report_blocked(
                plan,
                "throttled for writing too often; another writer may be reverting its changes. Run `torii audit` to find it",
            );
        }
        Next::Delay(delay.duration)
    }

    fn on_error(&mut self, plan: ReconcilePlan, error: &Error) -> Next {
        self.reconciler.on_postponed();
        if matches!(error, Error::Stopped(_) | Error::Outdated(_)) {
            return Next::Stop;
        }
        tracing::warn!(reconciler = K::NAME, %error, "failed to commit reconcile plan; retrying");
        self.report_blocked(plan, &error.to_string());
        Next::Delay(self.backoff.next_delay())
    }

    fn report_blocked(&self, plan: ReconcilePlan, reason: &str) {
        let mut blocked = plan.blocked;
        blocked.push(BlockedReason::without_resource(reason));
        self.status.set_blocked(K::NAME, blocked);
    }
}

/// Waits for a change that triggers the reconciler. Returns `false` if the store has stopped.
async fn wait_for_trigger<K: Reconciler>(reconciler: &K, mut watch: Watch) -> bool {
    loop {
        match watch.next().await {
            None => return false,
            Some(StoreEvent::Snapshot(_)) => return true,
            Some(StoreEvent::Batch(batch)) => {
                if batch
                    .changes
                    .iter()
                    .any(|change| reconciler.is_triggered_by(change))
                {
                    return true;
                }
            }
        }
    }
}

async fn wait_until(time: Option<Timestamp>) {
    let Some(time) = time else {
        return std::future::pending().await;
    };
    let remaining = time.duration_since(clock::now());
    // A negative duration means that the time has already passed.
    tokio::select! {
        () = tokio::time::sleep(Duration::try_from(remaining).unwrap_or_default()) => {}
        () = clock::wait_for_step() => {}
    }
}
