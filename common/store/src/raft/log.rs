//! openraft log storage on a [`Disk`]. The newest entries are also cached in memory, and the disk
//! thread performs all writes.

mod pointers;
mod tail;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, Weak};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use crate::disk::codec;
use crate::disk::writer::DiskWriter;
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::raft::log::tail::{Tail, lock};
use crate::raft::stored::{Storable, Stored};
use crate::raft::types::{Entry, LogId, Types, Vote};
use crate::sim::failpoint;

pub(crate) use crate::raft::log::tail::{CACHE_BYTES, SINGLE_NODE_CACHE_BYTES};

/// Approximate maximum size of the entries in one `AppendEntries` RPC. A single larger entry is
/// sent alone.
const MAX_APPEND_BYTES: usize = 1 << 20;
/// Bytes of entries in memory at which an append waits for the disk. Followers can commit without
/// the leader's disk, so nothing else limits how far it falls behind.
const MAX_UNSYNCED_BYTES: usize = 64 << 20;
/// Number of entries purged per write, so that a long purge does not delay appends.
const PURGE_BATCH_ENTRIES: u64 = 128;

/// The Raft log of one node. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    #[cfg(feature = "mutants")]
    local_id: u64,
    writer: DiskWriter,
    disk: Arc<dyn Disk>,
    tail: Arc<Mutex<Tail>>,
}

/// Read-only handle on a log. Does not keep the disk open.
#[derive(Clone, Debug)]
pub(crate) struct LogReader {
    disk: Weak<dyn Disk>,
    tail: Arc<Mutex<Tail>>,
}

impl LogStore {
    /// Creates the log of node `local_id` on a disk that has been opened and scanned.
    ///
    /// # Errors
    /// Returns `InvalidData` if the scanned state is inconsistent.
    pub(crate) fn new(
        #[cfg_attr(
            not(feature = "mutants"),
            expect(unused_variables, reason = "only a mutant needs it")
        )]
        local_id: u64,
        disk: Arc<dyn Disk>,
        scan: &LogScan,
        writer: DiskWriter,
        max_cached_bytes: usize,
    ) -> io::Result<Self> {
        let purged = last_purged(scan)?;
        let next = purged.map_or(0, |id| id.index + 1);
        let mut last = purged;
        if let Some(range) = &scan.indexes {
            if *range.start() > next {
                return Err(invalid_data(format!(
                    "the log starts at {} instead of {next}",
                    range.start()
                )));
            }
            if *range.end() >= next {
                let entry = read_entry(&*disk, *range.end())?;
                last = entry.map(|entry| entry.log_id).or(last);
            }
            if *range.start() < next {
                // Finish an interrupted purge.
                writer.write_detached(vec![DiskWrite::Purge { to: next - 1 }]);
            }
        }
        let end = last.map_or(0, |id| id.index + 1);
        let synced = decode_slot(scan.synced.as_ref(), "synced")?.unwrap_or(0);
        if end < synced {
            return Err(invalid_data(format!(
                "the log ends before entry {end}, but entries before {synced} were acknowledged"
            )));
        }
        let tail = Tail {
            vote: decode_slot(scan.vote.as_ref(), "vote")?.map(|Stored(vote)| vote),
            committed: decode_slot(scan.committed.as_ref(), "committed")?.map(|Stored(id)| id),
            purged,
            last,
            first: next,
            max_cached_bytes,
            durable: end,
            synced,
            ..Tail::default()
        };
        Ok(Self {
            #[cfg(feature = "mutants")]
            local_id,
            writer,
            disk,
            tail: Arc::new(Mutex::new(tail)),
        })
    }

    /// Returns whether the log has never had an entry or a vote.
    pub(crate) fn is_new(&self) -> bool {
        let tail = lock(&self.tail);
        tail.last.is_none() && tail.vote.is_none()
    }

    /// Returns a reader that does not keep the disk open.
    pub(crate) fn log_reader(&self) -> LogReader {
        LogReader {
            disk: Arc::downgrade(&self.disk),
            tail: Arc::clone(&self.tail),
        }
    }

    /// Writes `changes` and waits until they are durable.
    async fn write(&self, changes: Vec<DiskWrite>) -> io::Result<()> {
        let (sender, done) = oneshot::channel();
        self.writer.write(
            changes,
            Box::new(move |result| {
                // The receiver is gone if the node is shutting down.
                let _ = sender.send(result);
            }),
        );
        done.await
            .unwrap_or_else(|_| Err(io::Error::other("the disk thread has stopped")))
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        let mut tail = lock(&self.tail);
        if let Some(change) = tail.committed_change() {
            self.writer.write_detached(vec![change]);
        }
    }
}

impl LogReader {
    fn read(&self, start: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in start..end {
            let cached = {
                let tail = lock(&self.tail);
                if !tail.indexes().contains(&index) {
                    break;
                }
                tail.cached.get(&index).cloned()
            };
            let entry = match cached {
                Some(entry) => entry,
                None => self.read_disk(index)?,
            };
            bytes += entry_size(&entry);
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn read_disk(&self, index: u64) -> io::Result<Entry> {
        let disk = self
            .disk
            .upgrade()
            .ok_or_else(|| io::Error::other("the store has stopped"))?;
        let entry = read_entry(&*disk, index)?;
        entry.ok_or_else(|| io::Error::other(format!("entry {index} is missing")))
    }
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let indexes = lock(&self.tail).indexes();
        let start = match range.start_bound() {
            Bound::Included(&start) => start,
            Bound::Excluded(&start) => start + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&end) => end + 1,
            Bound::Excluded(&end) => end,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start.max(indexes.start), end.min(indexes.end), usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, MAX_APPEND_BYTES)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(lock(&self.tail).vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let tail = lock(&self.tail);
        Ok(LogState {
            last_purged_log_id: tail.purged,
            last_log_id: tail.last,
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log_reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        #[cfg(feature = "mutants")]
        if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::VoteNotPersisted) {
            lock(&self.tail).vote = Some(*vote);
            return Ok(());
        }
        let value = codec::encode(&Stored(*vote))?;
        let slot = Slot::Vote;
        self.write(vec![DiskWrite::Set { slot, value }]).await?;
        lock(&self.tail).vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut tail = lock(&self.tail);
        tail.committed = committed;
        tail.committed_dirty = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(lock(&self.tail).committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut changes = Vec::new();
        #[cfg(feature = "mutants")]
        let mut callback = callback;
        let (next, is_backlogged) = {
            let mut tail = lock(&self.tail);
            for entry in entries {
                changes.push(DiskWrite::Append {
                    index: entry.log_id.index,
                    record: codec::encode(&entry.to_form())?.into(),
                });
                tail.push(entry);
            }
            changes.extend(tail.committed_change());
            changes.extend(tail.synced_change());
            #[cfg(feature = "mutants")]
            if crate::sim::mutants::is_active(
                crate::sim::mutants::Mutant::LeaderDoesNotWaitForItself,
            ) && tail
                .vote
                .is_some_and(|vote| vote.leader_id.node_id == self.local_id)
            {
                std::mem::replace(&mut callback, IOFlushed::noop()).io_completed(Ok(()));
            }
            (tail.indexes().end, tail.cached_bytes > MAX_UNSYNCED_BYTES)
        };
        let tail = Arc::clone(&self.tail);
        self.writer.write(
            changes,
            Box::new(move |result| {
                if result.is_ok() {
                    lock(&tail).mark_durable(next);
                }
                callback.io_completed(result);
            }),
        );
        if is_backlogged {
            self.write(Vec::new()).await?;
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |last| last.index + 1);
        let synced = {
            let mut tail = lock(&self.tail);
            for index in from..tail.indexes().end {
                tail.evict(index);
            }
            tail.last = tail.last.min(last).max(tail.purged);
            tail.durable = tail.durable.min(from);
            tail.synced_change()
        };
        let mut changes = vec![DiskWrite::Truncate { from }];
        changes.extend(synced);
        self.write(changes).await?;
        // Appends that were still in flight have marked truncated entries as durable.
        let mut tail = lock(&self.tail);
        tail.durable = tail.durable.min(from);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        let slot = Slot::Purged;
        let value = codec::encode(&Stored(log_id))?;
        let (indexes, purges_all) = {
            let mut tail = lock(&self.tail);
            let indexes = tail.indexes();
            for index in indexes.start..=log_id.index.min(indexes.end) {
                tail.evict(index);
            }
            tail.purged = Some(log_id);
            let purges_all = tail.last <= Some(log_id);
            if purges_all {
                tail.last = Some(log_id);
                tail.first = log_id.index + 1;
                tail.durable = log_id.index + 1;
            }
            (indexes, purges_all)
        };
        if purges_all {
            // The next entry will not follow the entries on disk, so purge them atomically to avoid
            // a gap.
            let to = log_id.index;
            return self
                .write(vec![
                    DiskWrite::Set { slot, value },
                    DiskWrite::Purge { to },
                ])
                .await;
        }
        self.writer
            .write_detached(vec![DiskWrite::Set { slot, value }]);
        failpoint::kill_if_enabled("purge");
        let mut to = indexes.start;
        while to < log_id.index {
            to = log_id.index.min(to + PURGE_BATCH_ENTRIES);
            self.writer.write_detached(vec![DiskWrite::Purge { to }]);
        }
        Ok(())
    }
}

/// Returns the last purged log id from a scan.
///
/// # Errors
/// Returns `InvalidData` if the value cannot be decoded.
pub(crate) fn last_purged(scan: &LogScan) -> io::Result<Option<LogId>> {
    Ok(decode_slot(scan.purged.as_ref(), "purged")?.map(|Stored(id)| id))
}

/// Estimates the size of an entry in memory and on the wire, in bytes.
pub(crate) fn entry_size(entry: &Entry) -> usize {
    const OVERHEAD_BYTES: usize = 128;
    match &entry.payload {
        EntryPayload::Normal(payload) => OVERHEAD_BYTES + payload.size(),
        EntryPayload::Blank | EntryPayload::Membership(_) => OVERHEAD_BYTES,
    }
}

fn read_entry(disk: &dyn Disk, index: u64) -> io::Result<Option<Entry>> {
    let Some(record) = disk.read(index)? else {
        return Ok(None);
    };
    let Stored::<Entry>(entry) = codec::decode(&record)?;
    if entry.log_id.index == index {
        Ok(Some(entry))
    } else {
        Err(invalid_data(format!(
            "record {index} contains entry {}",
            entry.log_id
        )))
    }
}

fn decode_slot<T: serde::de::DeserializeOwned>(
    bytes: Option<&Vec<u8>>,
    name: &str,
) -> io::Result<Option<T>> {
    let decode = |bytes: &Vec<u8>| {
        codec::decode(bytes).map_err(|error| match error {
            codec::CodecError::Empty => invalid_data(format!("{name}: {error}")),
            error => error.into(),
        })
    };
    bytes.map(decode).transpose()
}

fn invalid_data(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

#[cfg(test)]
mod tests;
