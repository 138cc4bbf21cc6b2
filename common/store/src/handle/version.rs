//! Raises the cluster version, and keeps entries of later versions out of the log until then.

use crate::error::Error;
use crate::handle::Store;
use crate::state::command::Task;
use crate::version::ClusterVersion;

impl Store {
    /// Raises the cluster version. Does nothing if it is already at least `version`. `by` is the
    /// actor for the audit log, or `None` for a new cluster, which gets no audit record.
    ///
    /// The caller must ensure that every member supports `version`. A member that does not stops
    /// when it applies this change, and keeps its data.
    ///
    /// # Errors
    /// See [`Store::propose`].
    pub async fn raise_cluster_version(
        &self,
        version: ClusterVersion,
        by: Option<String>,
    ) -> Result<(), Error> {
        if version > self.view().cluster_version() {
            let task = Task::RaiseClusterVersion { version, by };
            self.commit(task, None).await?;
        }
        Ok(())
    }

    /// Checks that every member can apply `task`. A stale view is safe, because the version never
    /// decreases.
    pub(super) fn check_cluster_version(&self, task: &Task) -> Result<(), Error> {
        let required = task.required_version();
        let current = self.view().cluster_version();
        if required <= current {
            return Ok(());
        }
        Err(Error::Rejected(format!(
            "it requires cluster version {required}, but the cluster is at version {current}: upgrade all nodes, then run `torii global finalize-upgrade`"
        )))
    }
}

#[cfg(test)]
mod tests;
