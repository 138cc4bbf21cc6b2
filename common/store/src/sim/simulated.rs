//! In-memory host for the simulation in `chaos`. Its disks lose unsynced data on power loss.
//!
//! Compiled only with the `simulation` feature, which production code does not use.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use crate::disk::codec;
use crate::disk::fs::StoreDir;
use crate::disk::fs::sim::SimDir;
use crate::disk::sim::{LogImage, SimLog};
use crate::disk::{Disk, LogScan, Slot};
use crate::env::StoreEnv;
use crate::error::OpenError;
use crate::raft::stored::Stored;
use crate::raft::types::{Entry, LogId, Vote};
use crate::raft::{runtime, snapshot};

pub(crate) use crate::handle::simulation::summarize;
pub use crate::handle::simulation::{EntrySummary, LogPosition, NodeProbe, RaftTrigger};

/// Seeds the random numbers that Raft draws on this thread.
pub fn seed(seed: u64) {
    runtime::seed(seed);
}

/// A simulated host with a log disk, a snapshot directory and a wall clock. Outlives the stores
/// opened on it. Clones share state.
#[derive(Clone, Debug)]
pub struct SimHost(Arc<SimHostState>);

#[derive(Debug)]
struct SimHostState {
    log: Arc<SimLog>,
    dir: SimDir,
    clock: AtomicI64,
    /// Whether only the reserved disk space is left.
    low_space: AtomicBool,
}

/// A copy of a host's disks as they would be after a power loss.
#[derive(Clone, Debug)]
pub struct HostImage {
    log: LogImage,
    dir: SimDir,
}

impl SimHost {
    /// Creates an empty host. `seed` determines what it loses in a crash.
    pub fn new(seed: u64) -> Self {
        let random = Arc::new(Mutex::new(SmallRng::seed_from_u64(seed)));
        Self(Arc::new(SimHostState {
            log: Arc::new(SimLog::new(Arc::clone(&random))),
            dir: SimDir::new(random),
            clock: AtomicI64::new(0),
            low_space: AtomicBool::new(false),
        }))
    }

    pub(crate) fn env(&self) -> Arc<dyn StoreEnv> {
        Arc::new(self.clone())
    }

    /// Simulates a power loss, in which unsynced data may be lost, torn or kept. Stop the store
    /// first. Returns the number of lost log writes.
    pub fn crash(&self) -> usize {
        self.0.dir.crash();
        self.0.log.crash()
    }

    /// Makes each log sync take a random time of up to `latency`.
    pub fn set_sync_latency(&self, latency: Duration) {
        self.0.log.set_max_latency(latency);
    }

    /// Sets whether all writes fail because the disk is full.
    pub fn set_full(&self, full: bool) {
        self.0.log.set_full(full);
        self.0.dir.set_full(full);
    }

    /// Sets whether only the reserve is left: in-flight work succeeds, but new writes are rejected.
    pub fn set_low_space(&self, low_space: bool) {
        self.0.low_space.store(low_space, Ordering::Relaxed);
    }

    /// Makes the next log sync fail, leaving the unsynced writes in an unknown state.
    pub fn fail_next_sync(&self) {
        self.0.log.fail_next_sync();
    }

    /// Flips a bit in a log record that is known to be durable, since corruption of the last record
    /// is indistinguishable from a torn write. Stop the store first. Returns `false` if there is no
    /// such record.
    pub fn corrupt_record(&self) -> bool {
        let slot = self.0.log.durable_slot(Slot::Synced);
        let synced = slot.and_then(|slot| codec::decode(&slot).ok());
        self.0.log.flip_bit(synced.unwrap_or(0))
    }

    /// Returns whether the disk is full.
    pub fn is_full(&self) -> bool {
        self.0.log.is_full()
    }

    /// Returns a copy of the disks.
    pub fn image(&self) -> HostImage {
        HostImage {
            log: self.0.log.image(),
            dir: self.0.dir.after_power_loss(),
        }
    }

    /// Replaces the disks with `image`. Stop the store first.
    pub fn restore(&self, image: &HostImage) {
        self.0.log.restore(&image.log);
        self.0.dir.restore(&image.dir);
    }

    /// Erases the disks.
    pub fn wipe(&self) {
        self.0.log.wipe();
        self.0.dir.wipe();
    }

    /// Sets the wall clock.
    pub fn set_clock(&self, time: Timestamp) {
        self.0.clock.store(time.as_microsecond(), Ordering::Relaxed);
    }

    /// Returns the number of log syncs so far.
    pub fn sync_count(&self) -> u64 {
        self.0.log.sync_count()
    }

    /// Returns the durable entries from index `from` on.
    pub fn durable_entries(&self, from: u64) -> Vec<EntrySummary> {
        let records = self.0.log.durable_records(from);
        let entries = records.into_iter().filter_map(|(_, record)| {
            let Stored::<Entry>(entry) = codec::decode(&record).ok()?;
            Some(summarize(&entry))
        });
        entries.collect()
    }

    /// Returns the index up to which the log is durably purged. Earlier entries are in a snapshot.
    pub fn durable_purged(&self) -> Option<u64> {
        let bytes = self.0.log.durable_slot(Slot::Purged)?;
        let Stored::<LogId>(id) = codec::decode(&bytes).ok()?;
        Some(id.index)
    }

    /// Returns the last index in the newest durable snapshot. Reads the whole snapshot.
    pub fn durable_snapshot(&self) -> Option<u64> {
        snapshot::last_snapshot_log_id(&self.0.dir.after_power_loss()).map(|id| id.index)
    }

    /// Returns the term and candidate of the durable vote.
    pub fn durable_vote(&self) -> Option<(u64, u64)> {
        let bytes = self.0.log.durable_slot(Slot::Vote)?;
        let Stored::<Vote>(vote) = codec::decode(&bytes).ok()?;
        Some((vote.leader_id.term, vote.leader_id.node_id))
    }
}

impl StoreEnv for SimHost {
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError> {
        self.0.log.open().map_err(|error| OpenError::Corrupt {
            path: "log".into(),
            reason: error.to_string(),
        })
    }

    fn snapshots(&self) -> Arc<dyn StoreDir> {
        Arc::new(self.0.dir.clone())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_microsecond(self.0.clock.load(Ordering::Relaxed)).unwrap_or_default()
    }

    fn free_bytes(&self) -> Option<u64> {
        let full = self.0.log.is_full() || self.0.low_space.load(Ordering::Relaxed);
        Some(if full { 0 } else { u64::MAX })
    }

    fn is_simulated(&self) -> bool {
        true
    }
}
