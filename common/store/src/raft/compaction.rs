//! Size-based snapshot and purge policy.
//!
//! openraft counts entries, but one entry can hold hundreds of commands. The log's size in bytes
//! must also be bounded, because a starting node replays all of it and the WAL has limited
//! capacity.

use std::collections::VecDeque;

use tokio::sync::watch;

use crate::raft::types::Raft;

/// Bytes of commands after which a snapshot is taken, regardless of the entry count.
const SNAPSHOT_THRESHOLD_BYTES: usize = 64 << 20;
/// Maximum bytes of commands retained before a snapshot, for slightly lagging followers.
const RETAINED_BYTES: usize = 32 << 20;
/// Bytes between two sampled log positions.
const SAMPLE_INTERVAL_BYTES: usize = 1 << 20;

/// Tracks the size of applied entries.
#[derive(Debug, Default)]
pub(crate) struct LogSizeTracker {
    /// Bytes applied since startup.
    total_bytes: usize,
    /// Value of `total_bytes` when the last snapshot started.
    bytes_at_last_snapshot: usize,
    /// Sampled log indexes, each with the value of `total_bytes` before it.
    samples: VecDeque<(u64, usize)>,
    due: watch::Sender<CompactionDue>,
}

/// Snapshots and purges requested to bound the log size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CompactionDue {
    /// Number of snapshots requested so far.
    snapshots: u64,
    purge: Option<Purge>,
}

/// A purge to perform once the snapshot exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Purge {
    /// Last entry that the snapshot covers.
    snapshot_index: u64,
    /// Last entry to purge.
    to: u64,
}

impl LogSizeTracker {
    /// Records an applied entry with `bytes` bytes of commands.
    pub(crate) fn add(&mut self, index: u64, bytes: usize) {
        let newest = self.samples.back();
        if newest.is_none_or(|(_, before)| self.total_bytes - before >= SAMPLE_INTERVAL_BYTES) {
            self.samples.push_back((index, self.total_bytes));
        }
        self.total_bytes += bytes;
        if self.total_bytes - self.bytes_at_last_snapshot > SNAPSHOT_THRESHOLD_BYTES {
            self.bytes_at_last_snapshot = self.total_bytes;
            self.due.send_modify(|due| due.snapshots += 1);
        }
    }

    /// Records the start of a snapshot that covers all entries up to `snapshot_index`.
    pub(crate) fn on_snapshot(&mut self, snapshot_index: u64) {
        self.bytes_at_last_snapshot = self.total_bytes;
        let is_expired = |(_, before): &(u64, usize)| self.total_bytes - before >= RETAINED_BYTES;
        let mut first_retained = None;
        while let Some((index, _)) = self.samples.pop_front_if(|sample| is_expired(sample)) {
            first_retained = Some(index);
        }
        if let Some(to) = first_retained.and_then(|first_retained| first_retained.checked_sub(1)) {
            let purge = Some(Purge { snapshot_index, to });
            self.due.send_modify(|due| due.purge = purge);
        }
    }

    /// Subscribes to compaction requests.
    pub(crate) fn subscribe(&self) -> watch::Receiver<CompactionDue> {
        self.due.subscribe()
    }
}

/// Triggers snapshots and purges as they are requested. Exits when the state machine is dropped.
pub(crate) async fn run(raft: Raft, mut due: watch::Receiver<CompactionDue>) {
    let mut handled = CompactionDue::default();
    while due.changed().await.is_ok() {
        let requested = *due.borrow_and_update();
        // These calls fail only if Raft has stopped.
        if requested.snapshots != handled.snapshots && raft.trigger().snapshot().await.is_err() {
            return;
        }
        if requested.purge != handled.purge
            && let Some(purge) = requested.purge
        {
            let wait = raft.wait(None);
            let snapshot_taken = wait.metrics(
                |metrics| metrics.snapshot.map(|last| last.index) >= Some(purge.snapshot_index),
                "the snapshot is taken",
            );
            if snapshot_taken.await.is_err() || raft.trigger().purge_log(purge.to).await.is_err() {
                return;
            }
        }
        handled = requested;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_due_after_byte_threshold() {
        let mut tracker = LogSizeTracker::default();
        let due = tracker.subscribe();
        tracker.add(1, SNAPSHOT_THRESHOLD_BYTES);
        tracker.on_snapshot(1);
        tracker.add(2, SNAPSHOT_THRESHOLD_BYTES);
        assert_eq!(due.borrow().snapshots, 0);
        tracker.add(3, 1);
        assert_eq!(due.borrow().snapshots, 1);
        tracker.add(4, 1);
        assert_eq!(
            due.borrow().snapshots,
            1,
            "the pending snapshot covers this entry"
        );
    }

    #[test]
    fn entries_far_before_snapshot_are_purged() {
        let mut tracker = LogSizeTracker::default();
        let due = tracker.subscribe();
        (1..=20).for_each(|index| tracker.add(index, SAMPLE_INTERVAL_BYTES));
        tracker.on_snapshot(20);
        assert_eq!(
            due.borrow().purge,
            None,
            "the log is below the retention limit"
        );
        (21..=50).for_each(|index| tracker.add(index, SAMPLE_INTERVAL_BYTES));
        tracker.on_snapshot(50);
        // Entries 19 to 50 are 32 MiB.
        let purge = Purge {
            snapshot_index: 50,
            to: 18,
        };
        assert_eq!(due.borrow().purge, Some(purge));
    }
}
