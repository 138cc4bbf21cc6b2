//! Part of a log that is in memory: its newest entries and where it begins and ends. No I/O.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::disk::codec;
use crate::disk::{DiskWrite, Slot};
use crate::raft::flush_progress::FlushProgress;
use crate::raft::log::size;
use crate::raft::types::{Entry, LogId, Vote};

/// Bytes of entries that stay in memory for peers that are a little behind; those that are not durable yet stay in any case.
const CACHE_BYTES: usize = 8 << 20;
/// The same where nobody else votes: what is committed is read once more, to be applied.
pub(super) const CACHE_BYTES_ALONE: usize = 1 << 20;
/// Bytes of an append that a leader may call back early. A larger one would be sent again while its disk is busy.
pub(super) const EARLY_BYTES: usize = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct Tail {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// Whether `committed` has changed since it was last written.
    pub(super) committed_is_new: bool,
    pub(super) purged: Option<LogId>,
    pub(super) last: Option<LogId>,
    /// Index of the first entry that was appended to an empty log. openraft begins with 0.
    pub(super) first: u64,
    /// The newest entries, without holes.
    pub(super) cached: BTreeMap<u64, Entry>,
    pub(super) cached_bytes: usize,
    pub(super) durable: FlushProgress,
    /// Newest value for [`Slot::Synced`].
    pub(super) synced: u64,
}

impl Tail {
    pub(super) fn push(&mut self, entry: Entry) {
        if self.indexes().is_empty() {
            self.first = entry.log_id.index;
        }
        self.last = Some(entry.log_id);
        self.cached_bytes += size(&entry);
        self.cached.insert(entry.log_id.index, entry);
    }

    pub(super) fn forget(&mut self, index: u64) {
        if let Some(entry) = self.cached.remove(&index) {
            self.cached_bytes -= size(&entry);
        }
    }

    /// Everything below `next` is durable; the oldest may leave memory.
    pub(super) fn durable_up_to(&mut self, next: u64) {
        self.durable.reached(next);
        let durable = self.durable.next();
        let most = if self.durable.has_peers() {
            CACHE_BYTES
        } else {
            CACHE_BYTES_ALONE
        };
        while self.cached_bytes > most {
            match self.cached.first_key_value() {
                Some((&index, _)) if index < durable => self.forget(index),
                _ => break,
            }
        }
    }

    /// Whether this node appends the entries as the leader that it is, and may let its peers have them at once.
    pub(super) fn may_be_early(&self, node: u64, entries: &[Entry]) -> bool {
        let leads = |entry: &Entry| {
            self.vote.is_some_and(|vote| {
                vote.committed
                    && vote.leader_id.node_id == node
                    && vote.leader_id == entry.log_id.leader_id
            })
        };
        self.durable.may_be_early()
            && entries.iter().all(leads)
            && entries.iter().map(size).sum::<usize>() <= EARLY_BYTES
    }

    /// The write that keeps the newest committed id, if it has changed. A hint: it is never worth a sync of its own.
    pub(super) fn committed_change(&mut self) -> Option<DiskWrite> {
        if !std::mem::take(&mut self.committed_is_new) {
            return None;
        }
        let value = codec::encode(&self.committed?).ok()?;
        Some(DiskWrite::Set {
            slot: Slot::Committed,
            value,
        })
    }

    /// The write that keeps how far the log is durable, if that has changed. It travels with the next append: a sync of
    /// its own would double the cost of a commit. So it tells of every acknowledged entry but the newest.
    pub(super) fn synced_change(&mut self) -> Option<DiskWrite> {
        let durable = self.durable.next();
        if self.synced == durable {
            return None;
        }
        let value = codec::encode(&durable).ok()?;
        self.synced = durable;
        Some(DiskWrite::Set {
            slot: Slot::Synced,
            value,
        })
    }

    pub(super) fn indexes(&self) -> std::ops::Range<u64> {
        let start = self.purged.map_or(0, |id| id.index + 1);
        start.max(self.first)..self.last.map_or(0, |id| id.index + 1)
    }
}

pub(super) fn lock(tail: &Mutex<Tail>) -> MutexGuard<'_, Tail> {
    // No code that can panic runs between two halves of a change.
    tail.lock().unwrap_or_else(PoisonError::into_inner)
}
