//! A backup takes the place of everything, on all nodes at once, while they run.

use jiff::Timestamp;
use torii_resource::{Resource, ResourceKey, Revision};

use crate::error::Error;
use crate::handle::Store;
use crate::state::command::{Committed, RestoreStep, Task};

/// Restore of a backup whose parts were laid aside.
#[derive(Clone, Debug)]
pub struct Restore {
    /// Number that the parts were given with.
    pub number: u64,
    /// Number of parts.
    pub parts: u32,
    /// Revision of the backup.
    pub revision: Revision,
    /// Epoch of the backup.
    pub epoch: u64,
    /// Resources that belong to these nodes and stay as they are.
    pub keep: Vec<ResourceKey>,
    /// Author of the restore, for the audit.
    pub by: String,
}

impl Store {
    /// Lays a part of a backup aside, where no reader sees it. Part 0 begins a restore anew; a part may be sent again.
    ///
    /// # Errors
    /// As [`Store::propose`]; [`Error::Refused`] when parts before it are missing.
    pub async fn stage(
        &self,
        restore: u64,
        part: u32,
        resources: Vec<Resource>,
    ) -> Result<(), Error> {
        let step = RestoreStep::Stage {
            restore,
            part,
            resources,
        };
        self.commit(Task::Restore(step), None).await.map(drop)
    }

    /// Makes a staged backup the state, as one revision after all others, in a new epoch: so that zones take it as what
    /// an operator wants, and not as a loss.
    ///
    /// The epoch is the time in seconds, or more: greater than that of any restore before, also of a cluster that is gone
    /// and of which only its zones know.
    ///
    /// # Errors
    /// As [`Store::propose`]; [`Error::Refused`] when the backup is not there whole.
    pub async fn restore(&self, restore: Restore) -> Result<Committed, Error> {
        let now: Timestamp = self.inner.reserve.now();
        let before = self.linearizable().await?.epoch().max(restore.epoch);
        let epoch = u64::try_from(now.as_second()).unwrap_or_default();
        let step = RestoreStep::Install {
            restore: restore.number,
            parts: restore.parts,
            epoch: epoch.max(before + 1),
            after: restore.revision,
            keep: restore.keep,
            note: format!(
                "restored from a backup of revision {} (epoch {})",
                restore.revision, restore.epoch
            ),
            by: restore.by,
        };
        self.commit(Task::Restore(step), None).await
    }
}
