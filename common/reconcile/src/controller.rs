//! The only loop of all keepers.

use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Notify;
use tokio::time::Instant;
use torii_resource::Revision;
use torii_runtime::{Backoff, clock};
use torii_store::{Error, Proposal, Store, StoreEvent, View, Watch};

use crate::metrics;
use crate::rate_limit::WriteRateLimiter;
use crate::reconciler::{BlockedReason, ReconcilePlan, Reconciler};
use crate::status::ReconcileStatus;

/// The first rest after a failure, and the longest.
const REST: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(60));

/// Follows the state and makes a keeper's wish so, until the store stops. May be dropped at any await: what was done half
/// is finished by whoever runs the keeper next.
///
/// `nudge` makes it look again when the wish depends on more than the state.
pub async fn run<K: Reconciler>(store: Store, keeper: K, board: ReconcileStatus, nudge: &Notify) {
    let mut members = store.members();
    let mut loops = Loop {
        store,
        keeper,
        board,
        pace: WriteRateLimiter::new(Instant::now()),
        backoff: Backoff::new(REST.0, REST.1),
    };
    loop {
        let leads = members.borrow_and_update().is_leader();
        let (seen, again) = match loops.step(leads).await {
            Next::Now => continue,
            Next::Rest(rest) => {
                tokio::time::sleep(rest).await;
                continue;
            }
            Next::Wait { seen, again } => (seen, again),
            Next::Stop => return,
        };
        let runs = tokio::select! {
            runs = concerned(&loops.keeper, loops.store.watch(seen)) => runs,
            changed = members.changed() => changed.is_ok(),
            () = nudge.notified() => true,
            () = until(again) => true,
        };
        if !runs {
            return;
        }
    }
}

struct Loop<K> {
    store: Store,
    keeper: K,
    board: ReconcileStatus,
    pace: WriteRateLimiter,
    backoff: Backoff,
}

/// The next step.
enum Next {
    /// Another one: the state has changed.
    Now,
    /// Another one after a rest, whatever happens meanwhile: it is done together then.
    Rest(Duration),
    /// Another one when something after this revision concerns the keeper, or at this time.
    Wait {
        seen: Revision,
        again: Option<Timestamp>,
    },
    /// None: the store has stopped.
    Stop,
}

impl<K: Reconciler> Loop<K> {
    /// Works out the wish and, where this node leads, makes it so.
    async fn step(&mut self, leads: bool) -> Next {
        let view = self.store.view();
        let wish = self.keeper.wish(&view, clock::now());
        if !leads {
            self.keeper.postponed();
        }
        if wish.is_empty() || !leads {
            return self.wait(&view, wish);
        }
        // What a new leader has applied may lack entries of its predecessor: it acts on the newest state alone.
        let view = match self.store.linearizable().await {
            Ok(view) => view,
            Err(error) => return self.failed(wish, &error),
        };
        let wish = self.keeper.wish(&view, clock::now());
        if wish.is_empty() {
            return self.wait(&view, wish);
        }
        let proposal = Proposal {
            by: format!("keeper {}", K::NAME),
            ..wish.proposal.clone()
        };
        match self.store.propose(proposal).await {
            Ok(committed) => self.written(committed.revision, wish),
            // Somebody was faster: the next look takes that in.
            Err(Error::Conflict { .. }) => Next::Now,
            Err(error) => self.failed(wish, &error),
        }
    }

    fn wait(&mut self, view: &View, wish: ReconcilePlan) -> Next {
        self.backoff.reset();
        self.board.post(K::NAME, wish.obstacles);
        Next::Wait {
            seen: view.revision(),
            again: wish.again,
        }
    }

    fn written(&mut self, revision: Revision, wish: ReconcilePlan) -> Next {
        let changes = wish.proposal.changes.len();
        tracing::info!(keeper = K::NAME, %revision, changes, "written");
        metrics::written(K::NAME);
        let Some(rest) = self.pace.write(&wish.proposal.changes, Instant::now()) else {
            return Next::Now;
        };
        if rest.too_often {
            self.hindered(
                wish,
                "writes so often that it is held back: does somebody change back what it writes? `torii audit` shows who",
            );
        }
        Next::Rest(rest.time)
    }

    fn failed(&mut self, wish: ReconcilePlan, error: &Error) -> Next {
        self.keeper.postponed();
        if matches!(error, Error::Stopped(_) | Error::Outdated(_)) {
            return Next::Stop;
        }
        tracing::warn!(keeper = K::NAME, %error, "not written; it is tried again");
        self.hindered(wish, &error.to_string());
        Next::Rest(self.backoff.next_delay())
    }

    fn hindered(&self, wish: ReconcilePlan, reason: &str) {
        let mut obstacles = wish.obstacles;
        obstacles.push(BlockedReason::whole(reason));
        self.board.post(K::NAME, obstacles);
    }
}

/// Waits for a change that concerns the keeper. `false`: the store has stopped.
async fn concerned<K: Reconciler>(keeper: &K, mut feed: Watch) -> bool {
    loop {
        match feed.next().await {
            None => return false,
            Some(StoreEvent::Snapshot(_)) => return true,
            Some(StoreEvent::Batch(batch)) => {
                if batch.changes.iter().any(|changed| keeper.concerns(changed)) {
                    return true;
                }
            }
        }
    }
}

async fn until(time: Option<Timestamp>) {
    let Some(time) = time else {
        return std::future::pending().await;
    };
    let left = time.duration_since(clock::now());
    // It has come already when that is negative.
    tokio::time::sleep(Duration::try_from(left).unwrap_or_default()).await;
}
