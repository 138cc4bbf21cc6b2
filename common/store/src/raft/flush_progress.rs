//! Tracks how much of the local log is fsynced, so that a leader can replicate entries in parallel
//! with its own disk write.
//!
//! openraft 0.9 replicates an entry only after
//! [`append`](openraft::storage::RaftLogStorage::append) has invoked its callback. A leader's log
//! therefore invokes the callback as soon as the entry is in memory (an early ack), and the network
//! layer holds back each follower's response until the entry is also on the leader's disk (Raft
//! dissertation §10.2.1). As long as every quorum includes a follower, an entry commits only once
//! it is durable on the leader and on enough followers.
//!
//! [`LogStore`](crate::raft::log::LogStore) enforces the two conditions that make this safe. The
//! leader alone must not be a quorum. A restarted leader must not resume its term, because it could
//! reuse the log id of an entry that it lost.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// Flush progress of the log, shared by the log store and the network layer. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct FlushProgress {
    progress: watch::Sender<Progress>,
    /// Whether every quorum has more than one voter.
    has_peers: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct Progress {
    /// First index that is not durable.
    next: u64,
    /// Early-acked appends that are not yet durable, as (exclusive end index, time of the ack).
    pending: VecDeque<(u64, Instant)>,
    failed: bool,
}

impl FlushProgress {
    /// Creates a tracker for a log that is durable below index `next`.
    pub(crate) fn new(next: u64) -> Self {
        let progress = Self::default();
        progress.reset(next);
        progress
    }

    /// Returns the first index that is not durable.
    pub(crate) fn next_index(&self) -> u64 {
        self.progress.borrow().next
    }

    /// Records that all entries below `next` are durable.
    pub(crate) fn advance(&self, next: u64) {
        self.progress.send_if_modified(|progress| {
            while progress
                .pending
                .front()
                .is_some_and(|(end, _)| *end <= next)
            {
                progress.pending.pop_front();
            }
            let advanced = progress.next < next;
            progress.next = progress.next.max(next);
            advanced
        });
    }

    /// Sets the durable end of the log to `next`, which may move it backward.
    pub(crate) fn reset(&self, next: u64) {
        self.progress.send_modify(|progress| progress.next = next);
    }

    /// Records a disk failure. Pending entries will never become durable.
    pub(crate) fn fail(&self) {
        self.progress.send_modify(|progress| progress.failed = true);
    }

    /// Returns whether the disk has failed.
    pub(crate) fn has_failed(&self) -> bool {
        self.progress.borrow().failed
    }

    /// Updates the voter sets. Early acks are allowed only if every set has more than one voter.
    pub(crate) fn set_voters(&self, voter_sets: &[BTreeSet<u64>]) {
        let has_peers = !voter_sets.is_empty() && voter_sets.iter().all(|voters| voters.len() > 1);
        self.has_peers.store(has_peers, Ordering::Release);
    }

    /// Returns whether every quorum is known to include another node.
    pub(crate) fn has_peers(&self) -> bool {
        self.has_peers.load(Ordering::Acquire)
    }

    /// Returns whether a leader may acknowledge entries before they are durable.
    pub(crate) fn can_ack_early(&self) -> bool {
        self.has_peers() && !self.has_failed()
    }

    /// Records an early ack for the entries below `next`.
    pub(crate) fn record_early_ack(&self, next: u64) {
        self.progress.send_if_modified(|progress| {
            progress.pending.push_back((next, Instant::now()));
            false
        });
    }

    /// Returns whether an early-acked append has waited for the disk for longer than `limit`. A
    /// stalled leader must stop sending heartbeats.
    pub(crate) fn is_stalled(&self, limit: Duration) -> bool {
        let progress = self.progress.borrow();
        let oldest = progress.pending.front();
        oldest.is_some_and(|(_, since)| since.elapsed() > limit)
    }

    /// Waits until the entry at `index` is durable. Returns `false` if the disk fails first.
    pub(crate) async fn wait_until_durable(&self, index: u64) -> bool {
        let mut progress = self.progress.subscribe();
        let done = progress.wait_for(|progress| progress.next > index || progress.failed);
        done.await.is_ok_and(|progress| progress.next > index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wait_resolves_when_entry_is_durable_or_disk_fails() {
        let progress = FlushProgress::new(5);
        assert!(progress.wait_until_durable(4).await);
        let (waiter, later) = (progress.clone(), progress.clone());
        let seven = tokio::spawn(async move { waiter.wait_until_durable(7).await });
        let nine = tokio::spawn(async move { later.wait_until_durable(9).await });
        progress.advance(8);
        assert!(seven.await.unwrap());
        progress.fail();
        assert!(!nine.await.unwrap());
        assert!(
            progress.wait_until_durable(7).await,
            "durable entries must stay durable"
        );
    }

    #[test]
    fn is_stalled_while_oldest_early_append_is_pending() {
        let progress = FlushProgress::new(5);
        assert!(!progress.is_stalled(Duration::ZERO));
        progress.record_early_ack(7);
        progress.record_early_ack(8);
        std::thread::yield_now();
        assert!(progress.is_stalled(Duration::ZERO));
        assert!(!progress.is_stalled(Duration::from_secs(3600)));
        progress.advance(7);
        assert!(progress.is_stalled(Duration::ZERO));
        progress.advance(8);
        assert!(!progress.is_stalled(Duration::ZERO));
    }

    #[test]
    fn early_ack_is_disabled_for_sole_voter_or_after_failure() {
        let three = [[1, 2, 3].into()];
        let progress = FlushProgress::new(0);
        assert!(!progress.can_ack_early());
        progress.set_voters(&three);
        assert!(progress.can_ack_early());
        progress.set_voters(&[[1, 2, 3].into(), [1].into()]);
        assert!(!progress.can_ack_early());
        progress.set_voters(&[]);
        assert!(!progress.can_ack_early());
        progress.set_voters(&three);
        progress.fail();
        assert!(!progress.can_ack_early());
    }
}
