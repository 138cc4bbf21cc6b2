//! Waits for peers: for how long each has been asked in vain.
//!
//! Only time in which somebody asks counts. Else one question that was dropped, of a node that asks that peer no more, would
//! become a silence of hours; and a node that starts does not wait for a voter that is silent.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Waits for all peers.
#[derive(Debug)]
pub(super) struct PeerLiveness {
    /// Longest time between two questions that belong to the same wait.
    pause: Duration,
    peers: Mutex<BTreeMap<u64, Wait>>,
}

/// Wait for one peer: a question without an answer, or several, one soon after another.
#[derive(Debug)]
struct Wait {
    since: Instant,
    /// Number of questions that are under way.
    open: usize,
    /// Time at which the last question began or ended.
    until: Instant,
}

impl Wait {
    /// Time up to which somebody has waited.
    fn end(&self, now: Instant) -> Instant {
        if self.open > 0 { now } else { self.until }
    }
}

/// Question that is under way. Dropped without an answer, it was in vain.
pub(super) struct PendingRpc<'a> {
    waits: &'a PeerLiveness,
    peer: u64,
    answered: bool,
}

impl PeerLiveness {
    pub(super) fn new(pause: Duration) -> Self {
        Self {
            pause,
            peers: Mutex::default(),
        }
    }

    /// Begins a question.
    pub(super) fn ask(&self, peer: u64) -> PendingRpc<'_> {
        let now = Instant::now();
        let mut peers = self.lock();
        let wait = peers.entry(peer).or_insert(Wait {
            since: now,
            open: 0,
            until: now,
        });
        if now > wait.end(now) + self.pause {
            wait.since = now;
        }
        wait.open += 1;
        wait.until = now;
        drop(peers);
        PendingRpc {
            waits: self,
            peer,
            answered: false,
        }
    }

    /// For how long each peer has been asked in vain, up to now.
    pub(super) fn lengths(&self) -> BTreeMap<u64, Duration> {
        let now = Instant::now();
        let peers = self.lock();
        let lengths = peers.iter().filter_map(|(peer, wait)| {
            let end = wait.end(now);
            (now <= end + self.pause).then(|| (*peer, end - wait.since))
        });
        lengths.collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Wait>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingRpc<'_> {
    /// Ends the question, and with it the wait, if the peer has answered.
    pub(super) fn end(mut self, answered: bool) {
        self.answered = answered;
    }
}

impl Drop for PendingRpc<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut peers = self.waits.lock();
        let Some(wait) = peers.get_mut(&self.peer) else {
            return;
        };
        wait.open -= 1;
        wait.until = now;
        if self.answered {
            // Other questions wait from now on.
            wait.since = now;
            if wait.open == 0 {
                peers.remove(&self.peer);
            }
        }
    }
}
