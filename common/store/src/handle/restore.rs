//! Online restore: atomically replaces the state of all nodes with a backup.

use jiff::Timestamp;
use torii_core::{Resource, ResourceKey, Revision};

use crate::error::Error;
use crate::handle::Store;
use crate::state::command::{Committed, RestoreStep, Task};

/// Request to install a staged backup.
#[derive(Clone, Debug)]
pub struct Restore {
    /// Restore ID that the parts were staged with.
    pub id: u64,
    /// Number of parts.
    pub parts: u32,
    /// Revision of the backup.
    pub revision: Revision,
    /// Epoch of the backup.
    pub epoch: u64,
    /// Keys that keep their current state, because they are specific to the current nodes.
    pub keep: Vec<ResourceKey>,
    /// Actor recorded in the audit log.
    pub by: String,
}

impl Store {
    /// Stages one part of a backup, invisible to readers. Part 0 starts a new restore. Resending a
    /// part is safe.
    ///
    /// # Errors
    /// See [`Store::propose`]. Returns [`Error::Rejected`] if earlier parts are missing.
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

    /// Frees the parts of an unfinished restore, which otherwise stay in memory and in every
    /// snapshot.
    pub(super) async fn discard_staged_restore(&self) -> Result<(), Error> {
        let staged = self
            .view()
            .state()
            .staged
            .as_ref()
            .map(|staged| staged.restore);
        let Some(restore) = staged else { return Ok(()) };
        match self.commit(Task::DiscardRestore(restore), None).await {
            Err(error @ Error::Rejected(_)) => {
                tracing::warn!(%error, "failed to discard an unfinished restore");
                Ok(())
            }
            result => result.map(drop),
        }
    }

    /// Installs a staged backup as one new revision in a new epoch. The new epoch signals to zones
    /// that the change is intentional and not data loss.
    ///
    /// The epoch is at least the current Unix time in seconds. It therefore exceeds that of any
    /// earlier restore, even on a lost cluster that only the zones remember.
    ///
    /// # Errors
    /// See [`Store::propose`]. Returns [`Error::Rejected`] if the backup is not fully staged.
    pub async fn restore(&self, restore: Restore) -> Result<Committed, Error> {
        let now: Timestamp = self.inner.disk.now();
        let previous_epoch = self.linearizable().await?.epoch().max(restore.epoch);
        let epoch = u64::try_from(now.as_second()).unwrap_or_default();
        let step = RestoreStep::Install {
            restore: restore.id,
            parts: restore.parts,
            epoch: epoch.max(previous_epoch + 1),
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
