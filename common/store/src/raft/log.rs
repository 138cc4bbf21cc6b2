//! openraft log storage on a [`Disk`]. The newest entries are also cached in memory, and the disk
//! thread performs all writes.
#![expect(clippy::result_large_err, reason = "openraft's error types")]

mod pointers;
mod tail;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, Weak};

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogReader};
use tokio::sync::oneshot;

use crate::disk::codec;
use crate::disk::writer::DiskWriter;
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::env::run_blocking;
use crate::raft::flush_progress::FlushProgress;
use crate::raft::log::tail::{Tail, lock};
use crate::raft::snapshot::SnapshotStore;
use crate::raft::types::{Entry, LogId, StorageError, Types, Vote, storage_error};
use crate::sim::failpoint;

/// Approximate maximum size of the entries in one `AppendEntries` RPC. A single larger entry is
/// sent alone.
const MAX_APPEND_BYTES: usize = 1 << 20;
/// Number of entries purged per write, so that a long purge does not delay appends.
const PURGE_BATCH_ENTRIES: u64 = 128;

/// The Raft log of one node. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    local_id: u64,
    writer: DiskWriter,
    disk: Arc<dyn Disk>,
    snapshots: Arc<SnapshotStore>,
    tail: Arc<Mutex<Tail>>,
    /// See `StoreEnv::is_simulated`.
    simulated: bool,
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
        local_id: u64,
        disk: Arc<dyn Disk>,
        scan: &LogScan,
        writer: DiskWriter,
        snapshots: Arc<SnapshotStore>,
        simulated: bool,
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
            vote: decode_slot(scan.vote.as_ref(), "vote")?
                .map(|vote| uncommit_own_vote(vote, local_id)),
            committed: decode_slot(scan.committed.as_ref(), "committed")?,
            purged,
            last,
            first: next,
            flush_progress: FlushProgress::new(end),
            synced,
            ..Tail::default()
        };
        Ok(Self {
            local_id,
            writer,
            disk,
            snapshots,
            tail: Arc::new(Mutex::new(tail)),
            simulated,
        })
    }

    /// Returns the log's flush progress.
    pub(crate) fn flush_progress(&self) -> FlushProgress {
        lock(&self.tail).flush_progress.clone()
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
    fn read(&self, start: u64, end: u64, max_bytes: usize) -> Result<Vec<Entry>, StorageError> {
        if lock(&self.tail).flush_progress.has_failed() {
            // A leader that acked early learns of the failure here, when it rereads unconfirmed
            // entries to resend them.
            let error = "the disk failed";
            return Err(storage_error(ErrorSubject::Logs, ErrorVerb::Read, &error));
        }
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

    fn read_disk(&self, index: u64) -> Result<Entry, StorageError> {
        let failed = |error: &dyn std::fmt::Display| {
            storage_error(ErrorSubject::LogIndex(index), ErrorVerb::Read, error)
        };
        let disk = self
            .disk
            .upgrade()
            .ok_or_else(|| failed(&"the store has stopped"))?;
        let entry = read_entry(&*disk, index).map_err(|error| failed(&error))?;
        entry.ok_or_else(|| failed(&"the entry is missing"))
    }
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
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

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        self.read(start, end, MAX_APPEND_BYTES)
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        self.log_reader().try_get_log_entries(range).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        self.log_reader().limited_get_log_entries(start, end).await
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let tail = lock(&self.tail);
        Ok(LogState {
            last_purged_log_id: tail.purged,
            last_log_id: tail.last,
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log_reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let failed = |error: &dyn std::fmt::Display| {
            storage_error(ErrorSubject::Vote, ErrorVerb::Write, error)
        };
        #[cfg(feature = "mutants")]
        if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::VoteNotPersisted) {
            lock(&self.tail).vote = Some(*vote);
            return Ok(());
        }
        let value = codec::encode(vote).map_err(|error| failed(&error))?;
        let slot = Slot::Vote;
        self.write(vec![DiskWrite::Set { slot, value }])
            .await
            .map_err(|error| failed(&error))?;
        lock(&self.tail).vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(lock(&self.tail).vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        let mut tail = lock(&self.tail);
        tail.committed = committed;
        tail.committed_dirty = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(lock(&self.tail).committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let mut changes = Vec::with_capacity(entries.len() + 1);
        let (next, early) = {
            let mut tail = lock(&self.tail);
            for entry in &entries {
                if let EntryPayload::Membership(membership) = &entry.payload {
                    tail.flush_progress
                        .set_voters(membership.get_joint_config());
                }
            }
            let early = tail.can_ack_early(self.local_id, &entries);
            for entry in entries {
                let index = entry.log_id.index;
                let record = codec::encode(&entry).map_err(|error| {
                    storage_error(ErrorSubject::Log(entry.log_id), ErrorVerb::Write, &error)
                })?;
                if let EntryPayload::Normal(payload) = &entry.payload {
                    payload.mark_logged();
                }
                tail.push(entry);
                changes.push(DiskWrite::Append {
                    index,
                    record: record.into(),
                });
            }
            changes.extend(tail.committed_change());
            changes.extend(tail.synced_change());
            let next = tail.indexes().end;
            if early {
                tail.flush_progress.record_early_ack(next);
            }
            (next, early)
        };
        let (early_callback, durable_callback) = if early {
            (Some(callback), None)
        } else {
            (None, Some(callback))
        };
        let tail = Arc::clone(&self.tail);
        self.writer.write(
            changes,
            Box::new(move |result| {
                let mut tail = lock(&tail);
                match result {
                    Ok(()) => tail.mark_durable(next),
                    Err(_) => tail.flush_progress.fail(),
                }
                drop(tail);
                if let Some(callback) = durable_callback {
                    callback.log_io_completed(result);
                }
            }),
        );
        if let Some(callback) = early_callback {
            callback.log_io_completed(Ok(()));
        }
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let failed = |error: &dyn std::fmt::Display| {
            storage_error(ErrorSubject::Log(log_id), ErrorVerb::Delete, error)
        };
        let previous_entry = match log_id.index.checked_sub(1) {
            Some(index) => self
                .log_reader()
                .try_get_log_entries(index..=index)
                .await?
                .pop(),
            None => None,
        };
        let synced = {
            let mut tail = lock(&self.tail);
            // The previous voters are not looked up, so early acks stay disabled until the next
            // start.
            let truncates_membership = tail
                .cached
                .range(log_id.index..)
                .any(|(_, entry)| matches!(entry.payload, EntryPayload::Membership(_)));
            for index in log_id.index..tail.indexes().end {
                tail.evict(index);
            }
            tail.last = previous_entry.map(|entry| entry.log_id).or(tail.purged);
            tail.flush_progress
                .reset(tail.flush_progress.next_index().min(log_id.index));
            if truncates_membership {
                tail.flush_progress.set_voters(&[]);
            }
            tail.synced_change()
        };
        let from = log_id.index;
        let mut changes = vec![DiskWrite::Truncate { from }];
        changes.extend(synced);
        self.write(changes).await.map_err(|error| failed(&error))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let failed = |error: &dyn std::fmt::Display| {
            storage_error(ErrorSubject::Log(log_id), ErrorVerb::Delete, error)
        };
        let slot = Slot::Purged;
        let value = codec::encode(&log_id).map_err(|error| failed(&error))?;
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
                tail.flush_progress.reset(log_id.index + 1);
            }
            (indexes, purges_all)
        };
        if purges_all {
            let snapshots = Arc::clone(&self.snapshots);
            run_blocking(self.simulated, move || snapshots.persist_received(log_id))
                .await
                .map_err(|error| failed(&error))?
                .map_err(|error| failed(&error))?;
            // The next entry will not follow the entries on disk, so purge them atomically to avoid
            // a gap.
            let to = log_id.index;
            return self
                .write(vec![
                    DiskWrite::Set { slot, value },
                    DiskWrite::Purge { to },
                ])
                .await
                .map_err(|error| failed(&error));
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
    decode_slot(scan.purged.as_ref(), "purged")
}

/// Clears the committed flag of a vote for this node at startup.
///
/// openraft would otherwise resume leadership in the same term. The node may have replicated
/// entries that it then lost, and would reuse their log ids. With an uncommitted vote, it must win
/// a new term first. No other node depends on this flag.
fn uncommit_own_vote(mut vote: Vote, local_id: u64) -> Vote {
    #[cfg(feature = "mutants")]
    if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::LeaderSurvivesRestart) {
        return vote;
    }
    vote.committed &= vote.leader_id.node_id != local_id;
    vote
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
    let entry: Entry = codec::decode(&record)?;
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
