//! Ground that a store stands on: the log's disk, the snapshots' folder, the wall clock, and where work that blocks runs.
//!
//! The system's, or a simulated machine (feature `simulation`). Nothing else in this crate reads a wall clock or opens
//! a file.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::Timestamp;

use crate::disk::fs::{OsDir, StoreDir, free_bytes};
use crate::disk::wal_disk::WalDisk;
use crate::disk::{Disk, LogScan};
use crate::error::OpenError;
use crate::metrics;

/// A machine as a store sees it.
pub(crate) trait StoreEnv: std::fmt::Debug + Send + Sync + 'static {
    /// Opens the log, or makes a new one. Blocks.
    ///
    /// # Errors
    /// When it cannot be used, or what is there is damaged.
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError>;

    /// The folder of the snapshots; it need not exist yet.
    fn snapshots(&self) -> Arc<dyn StoreDir>;

    /// Wall clock (UTC). It may jump.
    fn now(&self) -> Timestamp;

    /// Bytes that the log can still take, as far as is known.
    fn free_bytes(&self) -> Option<u64>;

    /// Whether everything runs on one thread, with the time of a simulation: then nothing may block, and no thread may
    /// be started.
    fn simulated(&self) -> bool {
        false
    }
}

/// The machine that the process runs on, and a folder there.
#[derive(Debug)]
pub(crate) struct OsEnv {
    /// The store's own folder.
    pub(crate) data_dir: PathBuf,
}

impl StoreEnv for OsEnv {
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError> {
        let (disk, found) = WalDisk::open(&self.data_dir.join("log"))?;
        Ok((Arc::new(disk), found))
    }

    fn snapshots(&self) -> Arc<dyn StoreDir> {
        Arc::new(OsDir::new(self.data_dir.join("snapshots")))
    }

    fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    fn free_bytes(&self) -> Option<u64> {
        free_bytes(&self.data_dir)
    }
}

/// The room on a node's disk that is kept for what is under way: purges, votes, snapshots, the node's own start. Without
/// it the node takes no writes and no entries, but goes on, until there is room again.
#[derive(Clone, Debug)]
pub(crate) struct DiskReserve {
    ground: Arc<dyn StoreEnv>,
    bytes: u64,
    /// Name of the node, for the reason.
    node: String,
    /// Whether there was no room the last time, for the log.
    full: Arc<AtomicBool>,
}

impl DiskReserve {
    pub(crate) fn new(ground: Arc<dyn StoreEnv>, bytes: u64, node: String) -> Self {
        Self {
            ground,
            bytes,
            node,
            full: Arc::default(),
        }
    }

    /// Whether something may be written.
    ///
    /// # Errors
    /// The reason, for people.
    pub(crate) fn check(&self) -> Result<(), String> {
        let free = self.ground.free_bytes().unwrap_or(u64::MAX);
        let full = free < self.bytes;
        if self.full.swap(full, Ordering::Relaxed) != full {
            metrics::disk_full(full);
            if full {
                tracing::error!(
                    free,
                    reserve = self.bytes,
                    "the disk is full: this node takes no writes until there is room"
                );
            } else {
                tracing::info!(free, "there is room on the disk again");
            }
        }
        if full {
            return Err(format!(
                "the disk is full at {}: {} MiB are free, {} MiB are kept in reserve; free some space there",
                self.node,
                free >> 20,
                self.bytes >> 20
            ));
        }
        Ok(())
    }

    /// Wall clock of the node.
    pub(crate) fn now(&self) -> Timestamp {
        self.ground.now()
    }
}

/// Runs work that blocks: on a thread for that, or at once in a simulation.
///
/// # Errors
/// When the work panicked or the runtime ends.
pub(crate) async fn blocking<T: Send + 'static>(
    simulated: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if simulated {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await
}
