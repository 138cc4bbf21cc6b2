//! Accessors for the vote and the last log id, and for all log pointers in simulations.

use crate::raft::log::LogReader;
use crate::raft::log::tail::lock;
#[cfg(feature = "simulation")]
use crate::raft::types::Entry;
use crate::raft::types::{LogId, Vote};

/// The vote and the main positions in a log.
#[cfg(feature = "simulation")]
pub(crate) struct LogPointers {
    pub(crate) vote: Option<Vote>,
    pub(crate) last: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
}

impl LogReader {
    /// Returns the vote and the last log id. They cover everything that this node has acknowledged,
    /// or has replicated as the leader.
    pub(crate) fn vote_and_last_log_id(&self) -> (Vote, Option<LogId>) {
        let tail = lock(&self.tail);
        (tail.vote.unwrap_or_else(|| Vote::new(0, 0)), tail.last)
    }

    /// Returns the first index that is not yet durable.
    pub(crate) fn synced_entries(&self) -> u64 {
        lock(&self.tail).durable
    }
}

#[cfg(feature = "simulation")]
impl LogReader {
    /// Returns the current log pointers.
    pub(crate) fn pointers(&self) -> LogPointers {
        let tail = lock(&self.tail);
        LogPointers {
            vote: tail.vote,
            last: tail.last,
            committed: tail.committed,
            purged: tail.purged,
        }
    }

    /// Returns the entries from index `from` on, or nothing if they cannot be read.
    pub(crate) fn entries_from(&self, from: u64) -> Vec<Entry> {
        let indexes = lock(&self.tail).indexes();
        self.read(indexes.start.max(from), indexes.end, usize::MAX)
            .unwrap_or_default()
    }
}
