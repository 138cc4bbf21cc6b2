//! Read-modify-write updates that retry on conflict.

use torii_core::Revision;

use crate::error::Error;
use crate::handle::Store;
use crate::state::View;
use crate::state::command::Proposal;

/// Maximum number of attempts before a conflict is returned.
const MAX_ATTEMPTS: usize = 8;

impl Store {
    /// Calls `plan` with this node's state and commits the resulting proposals in order. Replans
    /// whenever a precondition fails. Empty proposals are skipped. `by` is the actor for the audit
    /// log.
    ///
    /// Returns the revision that includes all proposals, and the output of the last `plan` call.
    ///
    /// # Errors
    /// See [`Store::propose`]. Returns [`Error::Conflict`] if every attempt conflicts. Earlier
    /// proposals may have been committed, so `plan` must derive the remaining work from the state.
    pub async fn update<T>(
        &self,
        by: &str,
        mut plan: impl FnMut(&View) -> (Vec<Proposal>, T),
    ) -> Result<(Revision, T), Error> {
        let mut attempt = 1;
        loop {
            let view = self.view();
            let (proposals, output) = plan(&view);
            match self.propose_in_order(by, view.revision(), proposals).await {
                Ok(revision) => return Ok((revision, output)),
                // This node has applied the conflicting write, so its view is recent enough to
                // replan.
                Err(Error::Conflict { .. }) if attempt < MAX_ATTEMPTS => attempt += 1,
                Err(error) => return Err(error),
            }
        }
    }

    async fn propose_in_order(
        &self,
        by: &str,
        current: Revision,
        proposals: Vec<Proposal>,
    ) -> Result<Revision, Error> {
        let mut revision = current;
        for proposal in proposals {
            if proposal.changes.is_empty() && proposal.metadata.is_empty() {
                continue;
            }
            let by = by.to_owned();
            revision = self.propose(Proposal { by, ..proposal }).await?.revision;
        }
        Ok(revision)
    }
}
