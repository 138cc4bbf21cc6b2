//! A machine in memory for the simulation in `chaos`: its disks forget what was not synced when the power goes.
//!
//! Only with the feature `simulation`; no product code uses it.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use rand08::SeedableRng as _;
use rand08::rngs::SmallRng;

use crate::disk::codec;
use crate::disk::fs::StoreDir;
use crate::disk::fs::sim::SimDir;
use crate::disk::sim::{LogImage, SimLog};
use crate::disk::{Disk, LogScan, Slot};
use crate::env::StoreEnv;
use crate::error::OpenError;
use crate::raft::types::{Entry, LogId, Vote};
use crate::raft::{runtime, snapshot};

pub(crate) use crate::handle::simulation::mark;
pub use crate::handle::simulation::{EntrySummary, LogPosition, NodeProbe, RaftTrigger};

/// Makes the random numbers that Raft draws on this thread follow from a seed.
pub fn seed(seed: u64) {
    runtime::seed(seed);
}

/// Simulated machine: log disk, snapshot folder, wall clock. A clone is another handle. It outlives the stores opened on it.
#[derive(Clone, Debug)]
pub struct SimMachine(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    log: Arc<SimLog>,
    folder: SimDir,
    clock: AtomicI64,
    /// Whether only the reserve is left.
    scarce: AtomicBool,
}

/// A copy of a machine's disks, as a power loss would have left them.
#[derive(Clone, Debug)]
pub struct MachineImage {
    log: LogImage,
    folder: SimDir,
}

impl SimMachine {
    /// An empty machine. What it loses in a crash follows from the seed.
    pub fn new(seed: u64) -> Self {
        let random = Arc::new(Mutex::new(SmallRng::seed_from_u64(seed)));
        Self(Arc::new(Parts {
            log: Arc::new(SimLog::new(Arc::clone(&random))),
            folder: SimDir::new(random),
            clock: AtomicI64::new(0),
            scarce: AtomicBool::new(false),
        }))
    }

    pub(crate) fn ground(&self) -> Arc<dyn StoreEnv> {
        Arc::new(self.clone())
    }

    /// Power loss: everything that was not synced is gone, or torn, or by chance there. Stop the processes first.
    /// Returns how many changes of the log were lost.
    pub fn crash(&self) -> usize {
        self.0.folder.crash();
        self.0.log.crash()
    }

    /// Every sync of the log takes up to that long.
    pub fn set_slowness(&self, slowness: Duration) {
        self.0.log.set_slowness(slowness);
    }

    /// Whether the disk takes nothing any more.
    pub fn set_full(&self, full: bool) {
        self.0.log.set_full(full);
        self.0.folder.set_full(full);
    }

    /// Whether there is little room: enough for what is under way, but not for more.
    pub fn set_scarce(&self, scarce: bool) {
        self.0.scarce.store(scarce, Ordering::Relaxed);
    }

    /// The next sync of the log fails, and nothing is known of what was written before it.
    pub fn fail_next_sync(&self) {
        self.0.log.fail_next_sync();
    }

    /// Flips a bit of a record of the log that is known to be durable: of the very last one nothing can tell rot from
    /// an interrupted write. Stop the process first. Whether there was one.
    pub fn rot(&self) -> bool {
        let mark = self.0.log.durable_slot(Slot::Synced);
        let synced = mark.and_then(|mark| codec::decode(&mark).ok());
        self.0.log.rot(synced.unwrap_or(0))
    }

    /// Whether the disk takes nothing any more.
    pub fn full(&self) -> bool {
        self.0.log.full()
    }

    /// A copy of the disks.
    pub fn image(&self) -> MachineImage {
        MachineImage {
            log: self.0.log.image(),
            folder: self.0.folder.after_power_loss(),
        }
    }

    /// Puts a copy back, in the place of everything. Stop the process first.
    pub fn put_back(&self, image: &MachineImage) {
        self.0.log.put_back(&image.log);
        self.0.folder.put_back(&image.folder);
    }

    /// Loses everything.
    pub fn wipe(&self) {
        self.0.log.wipe();
        self.0.folder.wipe();
    }

    /// Sets the wall clock.
    pub fn set_clock(&self, time: Timestamp) {
        self.0.clock.store(time.as_microsecond(), Ordering::Relaxed);
    }

    /// Syncs of the log so far.
    pub fn syncs(&self) -> u64 {
        self.0.log.syncs()
    }

    /// The entries that would survive a power loss now, from an index on.
    pub fn durable_entries(&self, from: u64) -> Vec<EntrySummary> {
        let records = self.0.log.durable_records(from);
        let entries = records.into_iter().filter_map(|(_, record)| {
            let entry: Entry = codec::decode(&record).ok()?;
            Some(mark(&entry))
        });
        entries.collect()
    }

    /// Index up to which the log was purged, for good: what lies before is in a snapshot.
    pub fn durable_purged(&self) -> Option<u64> {
        let bytes = self.0.log.durable_slot(Slot::Purged)?;
        let id: LogId = codec::decode(&bytes).ok()?;
        Some(id.index)
    }

    /// Index of the last entry in the newest snapshot that would survive a power loss now. Reads it whole.
    pub fn durable_snapshot(&self) -> Option<u64> {
        snapshot::reach(&self.0.folder.after_power_loss()).map(|id| id.index)
    }

    /// Term and candidate of the vote that would survive a power loss now.
    pub fn durable_vote(&self) -> Option<(u64, u64)> {
        let bytes = self.0.log.durable_slot(Slot::Vote)?;
        let vote: Vote = codec::decode(&bytes).ok()?;
        Some((vote.leader_id.term, vote.leader_id.node_id))
    }
}

impl StoreEnv for SimMachine {
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError> {
        self.0.log.open().map_err(|error| OpenError::Damaged {
            path: "log".into(),
            reason: error.to_string(),
        })
    }

    fn snapshots(&self) -> Arc<dyn StoreDir> {
        Arc::new(self.0.folder.clone())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_microsecond(self.0.clock.load(Ordering::Relaxed)).unwrap_or_default()
    }

    fn free_bytes(&self) -> Option<u64> {
        let full = self.0.log.full() || self.0.scarce.load(Ordering::Relaxed);
        Some(if full { 0 } else { u64::MAX })
    }

    fn simulated(&self) -> bool {
        true
    }
}
