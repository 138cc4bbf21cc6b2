//! Tracks how long each peer has been unresponsive.
//!
//! Only time spent actively sending RPCs counts. Otherwise one dropped RPC to a peer that is never
//! contacted again would look like hours of silence, and a starting node does not wait for an
//! unresponsive voter.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Ongoing waits for all peers.
#[derive(Debug)]
pub(super) struct PeerLiveness {
    /// Maximum gap between two RPCs that belong to the same wait.
    max_gap: Duration,
    peers: Mutex<BTreeMap<u64, Wait>>,
}

/// An ongoing wait for one peer: one unanswered RPC, or a series of closely spaced ones.
#[derive(Debug)]
struct Wait {
    since: Instant,
    /// Number of RPCs in flight.
    in_flight: usize,
    /// Time at which the last RPC started or finished.
    last_activity: Instant,
}

impl Wait {
    /// Returns the end of the wait so far.
    fn end(&self, now: Instant) -> Instant {
        if self.in_flight > 0 {
            now
        } else {
            self.last_activity
        }
    }
}

/// Guard for an in-flight RPC. The RPC counts as failed if the guard is dropped without a response.
pub(super) struct PendingRpc<'a> {
    liveness: &'a PeerLiveness,
    peer: u64,
    responded: bool,
}

impl PeerLiveness {
    pub(super) fn new(max_gap: Duration) -> Self {
        Self {
            max_gap,
            peers: Mutex::default(),
        }
    }

    /// Records the start of an RPC.
    pub(super) fn begin_rpc(&self, peer: u64) -> PendingRpc<'_> {
        let now = Instant::now();
        let mut peers = self.lock();
        let wait = peers.entry(peer).or_insert(Wait {
            since: now,
            in_flight: 0,
            last_activity: now,
        });
        if now > wait.end(now) + self.max_gap {
            wait.since = now;
        }
        wait.in_flight += 1;
        wait.last_activity = now;
        drop(peers);
        PendingRpc {
            liveness: self,
            peer,
            responded: false,
        }
    }

    /// Returns how long each peer has currently been unresponsive.
    pub(super) fn durations(&self) -> BTreeMap<u64, Duration> {
        let now = Instant::now();
        let peers = self.lock();
        let durations = peers.iter().filter_map(|(peer, wait)| {
            let end = wait.end(now);
            (now <= end + self.max_gap).then(|| (*peer, end - wait.since))
        });
        durations.collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Wait>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingRpc<'_> {
    /// Records the end of the RPC. A response also ends the wait.
    pub(super) fn finish(mut self, responded: bool) {
        self.responded = responded;
    }
}

impl Drop for PendingRpc<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        let mut peers = self.liveness.lock();
        let Some(wait) = peers.get_mut(&self.peer) else {
            return;
        };
        wait.in_flight -= 1;
        wait.last_activity = now;
        if self.responded {
            // Any other in-flight RPCs start a new wait now.
            wait.since = now;
            if wait.in_flight == 0 {
                peers.remove(&self.peer);
            }
        }
    }
}
