//! Length of the log in bytes, and its limit. openraft counts entries; but one can hold hundreds of commands: a node that
//! starts applies them all again, and the log's disk has room for so many only.

use std::collections::VecDeque;

use tokio::sync::watch;

use crate::raft::types::Raft;

/// Bytes of commands after which a snapshot is made, however few entries they are.
const LONGEST: usize = 64 << 20;
/// Bytes of commands that stay below a snapshot, at most, for followers that are a little behind.
const KEPT: usize = 32 << 20;
/// Between two indexes whose place is known.
const STEP: usize = 1 << 20;

/// Counts what was applied.
#[derive(Debug, Default)]
pub(crate) struct LogSizeTracker {
    /// Bytes since the start.
    total: usize,
    /// The same when the last snapshot began.
    covered: usize,
    /// Some indexes, and the bytes before each.
    steps: VecDeque<(u64, usize)>,
    due: watch::Sender<CompactionDue>,
}

/// Snapshots and purges that are due, to keep a log short.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CompactionDue {
    /// Number of snapshots that were due so far.
    snapshots: u64,
    purge: Option<Purge>,
}

/// Entries that may go once there is a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Purge {
    /// Last entry that the snapshot covers.
    covered: u64,
    /// Last entry to purge.
    to: u64,
}

impl LogSizeTracker {
    /// An entry with commands of so many bytes was applied.
    pub(crate) fn add(&mut self, index: u64, bytes: usize) {
        let newest = self.steps.back();
        if newest.is_none_or(|(_, before)| self.total - before >= STEP) {
            self.steps.push_back((index, self.total));
        }
        self.total += bytes;
        if self.total - self.covered > LONGEST {
            self.covered = self.total;
            self.due.send_modify(|due| due.snapshots += 1);
        }
    }

    /// A snapshot begins that covers everything up to this entry.
    pub(crate) fn restart(&mut self, covered: u64) {
        self.covered = self.total;
        let old = |(_, before): &(u64, usize)| self.total - before >= KEPT;
        let mut first = None;
        while let Some((index, _)) = self.steps.pop_front_if(|step| old(step)) {
            first = Some(index);
        }
        if let Some(to) = first.and_then(|first| first.checked_sub(1)) {
            let purge = Some(Purge { covered, to });
            self.due.send_modify(|due| due.purge = purge);
        }
    }

    /// Follows what is to do.
    pub(crate) fn due(&self) -> watch::Receiver<CompactionDue> {
        self.due.subscribe()
    }
}

/// Makes snapshots and purges whenever they are due. Ends with the state machine.
pub(crate) async fn keep_short(raft: Raft, mut due: watch::Receiver<CompactionDue>) {
    let mut done = CompactionDue::default();
    while due.changed().await.is_ok() {
        let now = *due.borrow_and_update();
        // Each fails only when Raft has ended.
        if now.snapshots != done.snapshots && raft.trigger().snapshot().await.is_err() {
            return;
        }
        if let Some(purge) = now.purge.filter(|_| now.purge != done.purge) {
            let mut metrics = raft.metrics();
            let covered = metrics.wait_for(|now| {
                let snapshot = now.snapshot.map(|last| last.index);
                snapshot >= Some(purge.covered)
            });
            if covered.await.is_err() || raft.trigger().purge_log(purge.to).await.is_err() {
                return;
            }
        }
        done = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_due_after_so_many_bytes_since_the_last() {
        let mut length = LogSizeTracker::default();
        let due = length.due();
        length.add(1, LONGEST);
        length.restart(1);
        length.add(2, LONGEST);
        assert_eq!(due.borrow().snapshots, 0);
        length.add(3, 1);
        assert_eq!(due.borrow().snapshots, 1);
        length.add(4, 1);
        assert_eq!(due.borrow().snapshots, 1, "the one that is due covers it");
    }

    #[test]
    fn what_is_far_below_a_snapshot_may_go() {
        let mut length = LogSizeTracker::default();
        let due = length.due();
        (1..=20).for_each(|index| length.add(index, STEP));
        length.restart(20);
        assert_eq!(due.borrow().purge, None, "it is little");
        (21..=50).for_each(|index| length.add(index, STEP));
        length.restart(50);
        // Entries 19 to 50 are 32 MiB.
        let purge = Purge {
            covered: 50,
            to: 18,
        };
        assert_eq!(due.borrow().purge, Some(purge));
    }
}
