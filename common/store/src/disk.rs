//! Disk of the log: a small trait, so that a simulated disk can stand in for the real one.
//!
//! Knows numbered records and three small values; not what is inside them. Never decides when to sync: the writer does.

pub(crate) mod codec;
pub(crate) mod encryption;
pub(crate) mod frame;
pub(crate) mod fs;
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

use crate::state::command::MAX_COMMAND;

/// Bytes that one [`Disk::write`] can take: the largest command, and what else comes with it.
pub(crate) const LARGEST: usize = MAX_COMMAND + (1 << 20);

/// Change on a disk; those of one [`Disk::write`] are applied together or, after a crash, not at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DiskWrite {
    /// Adds a record of the log. Its index must be free: truncate first.
    Append { index: u64, record: Bytes },
    /// Removes all records from this index on.
    Truncate { from: u64 },
    /// Removes all records up to this index, inclusive, for good: none of them is written again.
    Purge { to: u64 },
    /// Replaces a small value.
    Set { slot: Slot, value: Vec<u8> },
}

impl DiskWrite {
    /// Bytes that it has on a disk, at most.
    pub(crate) fn bytes(&self) -> usize {
        // Kind, index and length.
        const AROUND: usize = 24;
        AROUND
            + match self {
                Self::Append { record, .. } => record.len(),
                Self::Set { value, .. } => value.len(),
                Self::Truncate { .. } | Self::Purge { .. } => 0,
            }
    }
}

/// The small values beside the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Slot {
    /// Term and candidate voted for.
    Vote,
    /// Log id that was known to be committed; a hint.
    Committed,
    /// Last log id that was removed from the front.
    Purged,
    /// Format, and the node that the data belongs to.
    Owner,
    /// Up to which index, exclusive, the log was durable when this was written: a log that ends before it has lost
    /// what was acknowledged.
    Synced,
    /// The last frame of the journal that the database has.
    Frame,
}

/// Result of the scan at opening. Every record was read and its checksum verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogScan {
    pub(crate) vote: Option<Vec<u8>>,
    pub(crate) committed: Option<Vec<u8>>,
    pub(crate) purged: Option<Vec<u8>>,
    pub(crate) owner: Option<Vec<u8>>,
    pub(crate) synced: Option<Vec<u8>>,
    /// Indexes of the log, without holes.
    pub(crate) indexes: Option<RangeInclusive<u64>>,
}

impl LogScan {
    /// Replaces a small value that a start looks at.
    fn set(&mut self, slot: Slot, value: Vec<u8>) {
        let place = match slot {
            Slot::Vote => &mut self.vote,
            Slot::Committed => &mut self.committed,
            Slot::Purged => &mut self.purged,
            Slot::Owner => &mut self.owner,
            Slot::Synced => &mut self.synced,
            Slot::Frame => return,
        };
        *place = Some(value);
    }
}

/// A durable store of records.
pub(crate) trait Disk: std::fmt::Debug + Send + Sync + 'static {
    /// Applies changes, in order, of [`LARGEST`] bytes together at most. Visible to [`Disk::read`] at once; durable only
    /// after [`Disk::sync`]. May wait for room.
    ///
    /// # Errors
    /// The disk must not be used any more.
    fn write(&self, changes: &[DiskWrite]) -> io::Result<()>;

    /// Makes everything written so far survive a power loss.
    ///
    /// # Errors
    /// Nothing is known of what was written since the last sync: the disk must not be used any more.
    fn sync(&self) -> io::Result<()>;

    /// Reads a record of the log; `None`: there is none.
    ///
    /// # Errors
    /// `InvalidData` when it is damaged.
    fn read(&self, index: u64) -> io::Result<Option<Bytes>>;

    /// From now on a write fails that would have to wait until somebody makes room on a full disk: the store shuts down.
    fn hurry(&self) {}

    /// Returns the time that a simulated disk makes the next sync wait. A real one takes its time in [`Disk::sync`].
    fn delay(&self) -> Duration {
        Duration::ZERO
    }
}
