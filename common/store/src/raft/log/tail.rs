//! In-memory part of the log: the newest entries and the log's bounds. Performs no I/O.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::disk::codec;
use crate::disk::{DiskWrite, Slot};
use crate::raft::log::entry_size;
use crate::raft::stored::Stored;
use crate::raft::types::{Entry, LogId, Vote};

/// Bytes of entries cached for slightly lagging followers. Entries that are not yet durable are
/// never evicted.
pub(crate) const CACHE_BYTES: usize = 8 << 20;
/// Cache size on a single node, which reads a committed entry only once, to apply it.
pub(crate) const SINGLE_NODE_CACHE_BYTES: usize = 1 << 20;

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
    /// Limit on `cached_bytes`.
    pub(super) max_cached_bytes: usize,
    /// First index that is not durable.
    pub(super) durable: u64,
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
        self.durable = self.durable.max(next);
        while self.cached_bytes > self.max_cached_bytes {
            match self.cached.first_key_value() {
                Some((&index, _)) if index < self.durable => self.evict(index),
                _ => break,
            }
        }
    }

    /// Returns a write of the committed log id if it has changed. The value is only a hint, so it
    /// never justifies its own sync.
    pub(super) fn committed_change(&mut self) -> Option<DiskWrite> {
        if !std::mem::take(&mut self.committed_dirty) {
            return None;
        }
        let value = codec::encode(&Stored(self.committed?)).ok()?;
        Some(DiskWrite::Set {
            slot: Slot::Committed,
            value,
        })
    }

    /// Returns a write of the durable index if it has changed. It is piggybacked on the next
    /// append, because a separate sync would double the cost of a commit. It therefore covers all
    /// acknowledged entries except the newest.
    pub(super) fn synced_change(&mut self) -> Option<DiskWrite> {
        let durable = self.durable;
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
