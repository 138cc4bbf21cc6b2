//! Changes that are worked out from the state, and again when somebody was faster.

use torii_resource::Revision;

use crate::error::Error;
use crate::handle::Store;
use crate::state::View;
use crate::state::command::Proposal;

/// Number of times that a change is worked out before a conflict is returned.
const ATTEMPTS: usize = 8;

impl Store {
    /// Proposes what `plan` makes of this node's state, one after the other; and plans anew whenever a condition does not
    /// hold any more. An empty proposal is passed over. `by` is for the audit.
    ///
    /// Returns the revision that has all of it, and what else the last plan came to.
    ///
    /// # Errors
    /// As [`Store::propose`]; [`Error::Conflict`] when others kept changing the same. Of several proposals the first ones
    /// may be committed: the plan must find out by itself what is left to do.
    pub async fn update<T>(
        &self,
        by: &str,
        mut plan: impl FnMut(&View) -> (Vec<Proposal>, T),
    ) -> Result<(Revision, T), Error> {
        let mut attempt = 1;
        loop {
            let view = self.view();
            let (proposals, told) = plan(&view);
            match self.one_by_one(by, view.revision(), proposals).await {
                Ok(revision) => return Ok((revision, told)),
                // This node has applied what the condition met: its view is new enough.
                Err(Error::Conflict { .. }) if attempt < ATTEMPTS => attempt += 1,
                Err(error) => return Err(error),
            }
        }
    }

    async fn one_by_one(
        &self,
        by: &str,
        present: Revision,
        proposals: Vec<Proposal>,
    ) -> Result<Revision, Error> {
        let mut revision = present;
        for proposal in proposals {
            if proposal.changes.is_empty() && proposal.marks.is_empty() {
                continue;
            }
            let by = by.to_owned();
            revision = self.propose(Proposal { by, ..proposal }).await?.revision;
        }
        Ok(revision)
    }
}
