//! In-memory part of the log: the newest entries and the log's bounds. Performs no I/O.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::disk::codec;
use crate::disk::{DiskWrite, Slot};
use crate::raft::flush_progress::FlushProgress;
use crate::raft::log::entry_size;
use crate::raft::types::{Entry, LogId, Vote};

/// Bytes of entries cached for slightly lagging followers. Entries that are not yet durable are
/// never evicted.
const CACHE_BYTES: usize = 8 << 20;
/// Cache size on a sole voter, which reads a committed entry only once, to apply it.
pub(super) const SOLE_VOTER_CACHE_BYTES: usize = 1 << 20;
/// Maximum size of an append that a leader acks early. A larger append would be resent while the
/// disk is still busy.
pub(super) const MAX_EARLY_ACK_BYTES: usize = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct Tail {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// Whether `committed` has changed since it was last written.
    pub(super) committed_dirty: bool,
    pub(super) purged: Option<LogId>,
    pub(super) last: Option<LogId>,
    /// Index of the first entry appended to an empty log. openraft starts at 0.
    pub(super) first: u64,
    /// The newest entries, contiguous.
    pub(super) cached: BTreeMap<u64, Entry>,
    pub(super) cached_bytes: usize,
    pub(super) flush_progress: FlushProgress,
    /// Last value written to [`Slot::Synced`].
    pub(super) synced: u64,
}

impl Tail {
    pub(super) fn push(&mut self, entry: Entry) {
        if self.indexes().is_empty() {
            self.first = entry.log_id.index;
        }
        self.last = Some(entry.log_id);
        self.cached_bytes += entry_size(&entry);
        self.cached.insert(entry.log_id.index, entry);
    }

    pub(super) fn evict(&mut self, index: u64) {
        if let Some(entry) = self.cached.remove(&index) {
            self.cached_bytes -= entry_size(&entry);
        }
    }

    /// Records that all entries below `next` are durable, and evicts the oldest from the cache.
    pub(super) fn mark_durable(&mut self, next: u64) {
        self.flush_progress.advance(next);
        let durable = self.flush_progress.next_index();
        let limit = if self.flush_progress.has_peers() {
            CACHE_BYTES
        } else {
            SOLE_VOTER_CACHE_BYTES
        };
        while self.cached_bytes > limit {
            match self.cached.first_key_value() {
                Some((&index, _)) if index < durable => self.evict(index),
                _ => break,
            }
        }
    }

    /// Returns whether this node appends `entries` as the current leader and may replicate them
    /// before they are durable.
    pub(super) fn can_ack_early(&self, local_id: u64, entries: &[Entry]) -> bool {
        let is_own_entry = |entry: &Entry| {
            self.vote.is_some_and(|vote| {
                vote.committed
                    && vote.leader_id.node_id == local_id
                    && vote.leader_id == entry.log_id.leader_id
            })
        };
        self.flush_progress.can_ack_early()
            && entries.iter().all(is_own_entry)
            && entries.iter().map(entry_size).sum::<usize>() <= MAX_EARLY_ACK_BYTES
    }

    /// Returns a write of the committed log id if it has changed. The value is only a hint, so it
    /// never justifies its own sync.
    pub(super) fn committed_change(&mut self) -> Option<DiskWrite> {
        if !std::mem::take(&mut self.committed_dirty) {
            return None;
        }
        let value = codec::encode(&self.committed?).ok()?;
        Some(DiskWrite::Set {
            slot: Slot::Committed,
            value,
        })
    }

    /// Returns a write of the durable index if it has changed. It is piggybacked on the next
    /// append, because a separate sync would double the cost of a commit. It therefore covers all
    /// acknowledged entries except the newest.
    pub(super) fn synced_change(&mut self) -> Option<DiskWrite> {
        let durable = self.flush_progress.next_index();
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
    // Ignoring lock poisoning is safe because no code can panic in the middle of an update.
    tail.lock().unwrap_or_else(PoisonError::into_inner)
}
