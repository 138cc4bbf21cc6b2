//! The store's environment: the log disk, the snapshot directory, the wall clock and the executor
//! for blocking work.
//!
//! The environment is either the operating system or a simulated host (feature `simulation`). No
//! other module in this crate reads the wall clock or opens a file.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;

use crate::disk::fs::{OsDir, StoreDir, free_bytes};
use crate::disk::wal_disk::WalDisk;
use crate::disk::{Disk, LogScan};
use crate::error::OpenError;
use crate::version::NewerFormat;

/// File that a later version must create before it changes how the log is framed or where it is
/// stored. Such a change cannot be told from corruption otherwise.
const LAYOUT_FILE: &str = "layout";

/// The host on which a store runs.
pub(crate) trait StoreEnv: std::fmt::Debug + Send + Sync + 'static {
    /// Opens or creates the log. Blocks.
    ///
    /// # Errors
    /// Returns an error if the log is unusable or corrupt.
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError>;

    /// Returns the snapshot directory, which may not exist yet.
    fn snapshots(&self) -> Arc<dyn StoreDir>;

    /// Returns the wall-clock time (UTC), which is not monotonic.
    fn now(&self) -> Timestamp;

    /// Returns the free space for the log in bytes, if known.
    fn free_bytes(&self) -> Option<u64>;

    /// Returns whether everything runs on one thread in simulated time. If so, the store must not
    /// block or spawn threads.
    fn is_simulated(&self) -> bool {
        false
    }
}

/// The real host, with a data directory.
#[derive(Debug)]
pub(crate) struct OsEnv {
    pub(crate) data_dir: PathBuf,
}

impl StoreEnv for OsEnv {
    fn open_log(&self) -> Result<(Arc<dyn Disk>, LogScan), OpenError> {
        if self.data_dir.join(LAYOUT_FILE).exists() {
            return Err(OpenError::Newer {
                path: self.data_dir.clone(),
                reason: NewerFormat(format!("unknown directory layout in `{LAYOUT_FILE}`")),
            });
        }
        let (disk, scan) = WalDisk::open(&self.data_dir.join("log"))?;
        Ok((Arc::new(disk), scan))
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

/// Runs blocking `work` on the blocking pool, or inline in a simulation.
///
/// # Errors
/// Returns an error if `work` panics or the runtime shuts down.
pub(crate) async fn run_blocking<T: Send + 'static>(
    simulated: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if simulated {
        return Ok(work());
    }
    tokio::task::spawn_blocking(work).await
}
