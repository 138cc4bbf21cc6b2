//! In-memory log disk that loses unsynced writes and can be slow, full or failed.
//!
//! Writes are visible immediately. A crash keeps a prefix of the unsynced writes and may leave the
//! next record torn.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use rand::RngExt;
use rand::rngs::SmallRng;

use crate::disk::frame::{Scan, decode_record, encode_record, invalid_data};
use crate::disk::{Disk, DiskWrite, LogScan, Slot};

/// Disk contents: records and slots.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogImage {
    records: BTreeMap<u64, Vec<u8>>,
    slots: BTreeMap<u64, Vec<u8>>,
}

impl LogImage {
    fn apply(&mut self, change: &DiskWrite) {
        match change {
            DiskWrite::Append { index, record } => {
                self.records.insert(*index, encode_record(*index, record));
            }
            DiskWrite::Truncate { from } => drop(self.records.split_off(from)),
            DiskWrite::Purge { to } => self.records = self.records.split_off(&(to + 1)),
            DiskWrite::Set { slot, value } => {
                let number = *slot as u64;
                self.slots.insert(number, encode_record(number, value));
            }
        }
    }
}

#[derive(Debug, Default)]
struct State {
    visible: LogImage,
    durable: LogImage,
    /// Unsynced writes, in order.
    pending: Vec<DiskWrite>,
    max_latency: Duration,
    full: bool,
    fail_next_sync: bool,
    failed: bool,
    /// Incremented on every crash, to invalidate the handles of the crashed process.
    incarnation: u64,
    syncs: u64,
}

/// The simulated disk. Outlives the processes that open it.
#[derive(Debug)]
pub(crate) struct SimLog {
    state: Mutex<State>,
    random: Arc<Mutex<SmallRng>>,
}

/// One process's handle on the disk.
#[derive(Debug)]
struct Handle {
    disk: Arc<SimLog>,
    incarnation: u64,
}

impl SimLog {
    pub(crate) fn new(random: Arc<Mutex<SmallRng>>) -> Self {
        Self {
            state: Mutex::default(),
            random,
        }
    }

    /// Verifies all records and truncates a torn tail.
    ///
    /// # Errors
    /// Returns `InvalidData` if any other data is corrupt.
    pub(crate) fn open(self: &Arc<Self>) -> io::Result<(Arc<dyn Disk>, LogScan)> {
        let mut state = lock(&self.state);
        let slot = |slot: Slot| {
            let number = slot as u64;
            let encoded = state.visible.slots.get(&number);
            let decoded = encoded.map(|encoded| decode_record(number, encoded).map(<[u8]>::to_vec));
            decoded.transpose()
        };
        let mut log_scan = LogScan {
            vote: slot(Slot::Vote)?,
            committed: slot(Slot::Committed)?,
            purged: slot(Slot::Purged)?,
            owner: slot(Slot::Owner)?,
            synced: slot(Slot::Synced)?,
            indexes: None,
        };
        let mut scan = Scan::default();
        for (index, encoded) in &state.visible.records {
            scan.verify_next(*index, encoded)?;
        }
        let (indexes, torn) = scan.finish();
        log_scan.indexes = indexes;
        if let Some(from) = torn {
            let change = DiskWrite::Truncate { from };
            state.visible.apply(&change);
            state.durable.apply(&change);
        }
        let incarnation = state.incarnation;
        drop(state);
        let disk = Arc::clone(self);
        Ok((Arc::new(Handle { disk, incarnation }), log_scan))
    }

    /// Simulates a power loss. Returns the number of lost writes.
    pub(crate) fn crash(&self) -> usize {
        let mut guard = lock(&self.state);
        let state = &mut *guard;
        let mut random = lock(&self.random);
        let pending = std::mem::take(&mut state.pending);
        let survived = random.random_range(0..=pending.len());
        for change in pending.iter().take(survived) {
            state.durable.apply(change);
        }
        if let Some(DiskWrite::Append { index, record }) = pending.get(survived)
            && random.random_bool(0.5)
        {
            let mut torn = encode_record(*index, record);
            let length = random.random_range(0..torn.len());
            torn.truncate(length);
            state.durable.records.insert(*index, torn);
        }
        state.visible = state.durable.clone();
        state.incarnation += 1;
        state.failed = false;
        state.fail_next_sync = false;
        pending.len() - survived
    }

    /// Flips a bit in a random record before index `below`. Returns `false` if there is no such
    /// record.
    pub(crate) fn flip_bit(&self, below: u64) -> bool {
        let mut state = lock(&self.state);
        let mut random = lock(&self.random);
        let count = state.durable.records.range(..below).count();
        if count == 0 {
            return false;
        }
        let chosen = random.random_range(0..count);
        if let Some(record) = state.durable.records.values_mut().nth(chosen) {
            let offset = random.random_range(0..record.len());
            if let Some(byte) = record.get_mut(offset) {
                *byte ^= 1 << random.random_range(0..8);
            }
        }
        state.visible = state.durable.clone();
        true
    }

    /// Erases everything, as if the directory had been moved away.
    pub(crate) fn wipe(&self) {
        let mut state = lock(&self.state);
        state.visible = LogImage::default();
        state.durable = LogImage::default();
        state.pending.clear();
        state.incarnation += 1;
    }

    /// Returns a copy of what would survive a power loss now.
    pub(crate) fn image(&self) -> LogImage {
        lock(&self.state).durable.clone()
    }

    /// Replaces the disk contents with `image`.
    pub(crate) fn restore(&self, image: &LogImage) {
        let mut state = lock(&self.state);
        state.visible = image.clone();
        state.durable = image.clone();
        state.pending.clear();
        state.incarnation += 1;
    }

    pub(crate) fn set_max_latency(&self, max_latency: Duration) {
        lock(&self.state).max_latency = max_latency;
    }

    pub(crate) fn set_full(&self, full: bool) {
        lock(&self.state).full = full;
    }

    pub(crate) fn is_full(&self) -> bool {
        lock(&self.state).full
    }

    pub(crate) fn fail_next_sync(&self) {
        lock(&self.state).fail_next_sync = true;
    }

    pub(crate) fn sync_count(&self) -> u64 {
        lock(&self.state).syncs
    }

    /// Returns the contents of the durable records from index `from` on.
    pub(crate) fn durable_records(&self, from: u64) -> Vec<(u64, Vec<u8>)> {
        let state = lock(&self.state);
        let records = state.durable.records.range(from..);
        records
            .filter_map(|(index, encoded)| {
                let contents = decode_record(*index, encoded).ok()?;
                Some((*index, contents.to_vec()))
            })
            .collect()
    }

    /// Returns the durable value of a slot.
    pub(crate) fn durable_slot(&self, slot: Slot) -> Option<Vec<u8>> {
        let state = lock(&self.state);
        let number = slot as u64;
        let encoded = state.durable.slots.get(&number)?;
        decode_record(number, encoded).ok().map(<[u8]>::to_vec)
    }
}

impl Handle {
    /// Locks the disk state. Fails if this process has crashed or the disk has failed.
    fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = lock(&self.disk.state);
        if state.incarnation != self.incarnation {
            return Err(io::Error::other("the host has crashed"));
        }
        if state.failed {
            return Err(io::Error::other("the disk has failed"));
        }
        Ok(state)
    }
}

impl Disk for Handle {
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()> {
        let mut state = self.state()?;
        if state.full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        for change in changes {
            if let DiskWrite::Append { index, .. } = change
                && state.visible.records.contains_key(index)
            {
                return Err(invalid_data(format!("record {index} already exists")));
            }
            state.visible.apply(change);
            state.pending.push(change.clone());
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut guard = self.state()?;
        let state = &mut *guard;
        if std::mem::take(&mut state.fail_next_sync) {
            // As on Linux, some writes are durable, the rest are lost, and a second sync would not
            // report the loss.
            let pending = std::mem::take(&mut state.pending);
            let survived = lock(&self.disk.random).random_range(0..=pending.len());
            for change in pending.iter().take(survived) {
                state.durable.apply(change);
            }
            state.failed = true;
            return Err(io::Error::other("input/output error"));
        }
        for change in std::mem::take(&mut state.pending) {
            state.durable.apply(&change);
        }
        state.syncs += 1;
        Ok(())
    }

    fn read(&self, index: u64) -> io::Result<Option<Bytes>> {
        let state = self.state()?;
        let Some(encoded) = state.visible.records.get(&index) else {
            return Ok(None);
        };
        Ok(Some(Bytes::copy_from_slice(decode_record(index, encoded)?)))
    }

    fn sync_delay(&self) -> Duration {
        let max_latency = lock(&self.disk.state).max_latency;
        if max_latency.is_zero() {
            return max_latency;
        }
        let max_micros = u64::try_from(max_latency.as_micros()).unwrap_or(u64::MAX);
        Duration::from_micros(lock(&self.disk.random).random_range(0..=max_micros))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
