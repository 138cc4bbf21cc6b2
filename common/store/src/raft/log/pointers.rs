//! End of a log; and all ends of it, for a simulation.

use crate::raft::log::LogReader;
use crate::raft::log::tail::lock;
#[cfg(feature = "simulation")]
use crate::raft::types::Entry;
use crate::raft::types::{LogId, Vote};

/// The ends of a log.
#[cfg(feature = "simulation")]
pub(crate) struct LogPointers {
    pub(crate) vote: Option<Vote>,
    pub(crate) last: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
}

impl LogReader {
    /// The vote, and the last entry. Everything that this node has told others is in them, and everything that it has
    /// sent as a leader.
    pub(crate) fn end(&self) -> (Vote, Option<LogId>) {
        let tail = lock(&self.tail);
        (tail.vote.unwrap_or_default(), tail.last)
    }
}

#[cfg(feature = "simulation")]
impl LogReader {
    /// Looks without changing anything.
    pub(crate) fn look(&self) -> LogPointers {
        let tail = lock(&self.tail);
        LogPointers {
            vote: tail.vote,
            last: tail.last,
            committed: tail.committed,
            purged: tail.purged,
        }
    }

    /// All entries from an index on that can be read.
    pub(crate) fn entries_from(&self, from: u64) -> Vec<Entry> {
        let known = lock(&self.tail).indexes();
        self.read(known.start.max(from), known.end, usize::MAX)
            .unwrap_or_default()
    }
}
