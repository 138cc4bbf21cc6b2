//! Storage abstraction for the Raft log, so that a simulated disk can replace the real one.
//!
//! A disk stores indexed records and a few small values, all opaque. The log writer decides when to
//! sync.

pub(crate) mod codec;
pub(crate) mod encryption;
pub(crate) mod frame;
pub(crate) mod fs;
pub(crate) mod monitor;
#[cfg(test)]
mod power_loss;
pub mod quarantine;
#[cfg(feature = "simulation")]
pub(crate) mod sim;
mod sled;
mod wal;
pub(crate) mod wal_disk;
pub(crate) mod writer;

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::state::command::MAX_COMMAND_BYTES;

/// Maximum size of one [`Disk::write`] in bytes: the largest command plus overhead.
pub(crate) const MAX_WRITE_BYTES: usize = MAX_COMMAND_BYTES + (1 << 20);

/// One modification of a disk. All modifications in one [`Disk::write`] are atomic, even across a
/// crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DiskWrite {
    /// Appends a log record. The index must be unused, so truncate first.
    Append { index: u64, record: Bytes },
    /// Removes all records from this index on.
    Truncate { from: u64 },
    /// Permanently removes all records up to and including this index. These indexes are never
    /// written again.
    Purge { to: u64 },
    /// Replaces a small value.
    Set { slot: Slot, value: Vec<u8> },
}

impl DiskWrite {
    /// Returns an upper bound on the on-disk size in bytes.
    pub(crate) fn max_size(&self) -> usize {
        // Kind, index and length.
        const OVERHEAD_BYTES: usize = 24;
        OVERHEAD_BYTES
            + match self {
                Self::Append { record, .. } => record.len(),
                Self::Set { value, .. } => value.len(),
                Self::Truncate { .. } | Self::Purge { .. } => 0,
            }
    }
}

/// Small values stored alongside the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Slot {
    /// Term and candidate voted for.
    Vote,
    /// Last log id known to be committed. Only a hint.
    Committed,
    /// Last purged log id.
    Purged,
    /// Format version and the node that owns the data.
    Owner,
    /// Exclusive index up to which the log was durable when this value was written. A log that ends
    /// earlier has lost acknowledged entries.
    Synced,
    /// Last WAL frame that was applied to the database.
    Frame,
}

/// Result of the scan on open, which reads every record and verifies its checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogScan {
    pub(crate) vote: Option<Vec<u8>>,
    pub(crate) committed: Option<Vec<u8>>,
    pub(crate) purged: Option<Vec<u8>>,
    pub(crate) owner: Option<Vec<u8>>,
    pub(crate) synced: Option<Vec<u8>>,
    /// Contiguous range of log indexes.
    pub(crate) indexes: Option<RangeInclusive<u64>>,
}

impl LogScan {
    /// Sets the value of a slot, if it is needed at startup.
    fn set(&mut self, slot: Slot, value: Vec<u8>) {
        let field = match slot {
            Slot::Vote => &mut self.vote,
            Slot::Committed => &mut self.committed,
            Slot::Purged => &mut self.purged,
            Slot::Owner => &mut self.owner,
            Slot::Synced => &mut self.synced,
            Slot::Frame => return,
        };
        *field = Some(value);
    }
}

/// Durable storage for log records.
pub(crate) trait Disk: std::fmt::Debug + Send + Sync + 'static {
    /// Applies `changes` in order. Their total size must not exceed [`MAX_WRITE_BYTES`]. They are
    /// visible to [`Disk::read`] immediately, but durable only after [`Disk::sync`]. May block
    /// until there is space.
    ///
    /// # Errors
    /// After an error, the disk must not be used again.
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()>;

    /// Makes all previous writes survive a power loss.
    ///
    /// # Errors
    /// After an error, the state of writes since the last sync is unknown and the disk must not be
    /// used again.
    fn sync(&self) -> io::Result<()>;

    /// Reads a log record. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Returns `InvalidData` if the record is corrupt.
    fn read(&self, index: u64) -> io::Result<Option<Bytes>>;

    /// Makes writes fail instead of waiting for space on a full disk. Called when the store shuts
    /// down.
    fn begin_shutdown(&self) {}

    /// Returns the simulated latency of the next sync. Zero for a real disk, which blocks in
    /// [`Disk::sync`] instead.
    fn sync_delay(&self) -> Duration {
        Duration::ZERO
    }
}
