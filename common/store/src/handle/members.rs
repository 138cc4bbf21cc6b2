//! Changing who forms the cluster. Only the leader can; each change is an entry of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use tokio::sync::MutexGuard;
use tokio::time::timeout;

use crate::cluster::members::Member;
use crate::error::Error;
use crate::handle::Store;
use crate::raft::types::Peer;

type Failed = RaftError<u64, ClientWriteError<u64, Peer>>;

impl Store {
    /// Adds a node that gets everything and counts for no majority, and waits until it has caught up. Start it with
    /// [`StoreConfig::join`](crate::StoreConfig) on an empty folder. It gets the store's keys first.
    ///
    /// # Errors
    /// [`Error::Retry`]: this node does not lead, another change is under way, or the new one does not answer; nothing was
    /// changed.
    /// [`Error::Unknown`]: it may be done, or still become so; or the node has not caught up in time.
    pub async fn add_learner(&self, member: &Member) -> Result<(), Error> {
        let _alone = self.alone().await?;
        self.give_keys(member).await?;
        let added = self.inner.raft.add_learner(member.id, member.into(), true);
        within(self.inner.patience, Box::pin(added)).await
    }

    /// Tells the cluster where a member is now.
    ///
    /// # Errors
    /// As [`Store::add_learner`].
    pub async fn relocate(&self, member: &Member) -> Result<(), Error> {
        let _alone = self.alone().await?;
        let nodes = BTreeMap::from([(member.id, Peer::from(member))]);
        let changes = ChangeMembers::SetNodes(nodes);
        let changed = self.inner.raft.change_membership(changes, true);
        within(self.inner.patience, Box::pin(changed)).await
    }

    /// Makes these nodes the voters. All must be members; a voter that is not named leaves the cluster.
    ///
    /// # Errors
    /// [`Error::Refused`] when one is not a member, or there is none; otherwise as [`Store::add_learner`].
    pub async fn change_voters(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let _alone = self.alone().await?;
        if let Some(begun) = self.half_changed().await?
            && begun != voters
        {
            self.vote(begun).await?;
            if !self.may_change().await? {
                return Err(not_leading());
            }
        }
        self.vote(voters).await
    }

    async fn vote(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let changed = self.inner.raft.change_membership(voters, false);
        within(self.inner.patience, Box::pin(changed)).await
    }

    /// The voters of a change that was cut off half way. Another must not begin before it is finished: the old voters
    /// would drop out at its first step, the leader perhaps among them, and a leader that is no member cannot take the
    /// second.
    async fn half_changed(&self) -> Result<Option<BTreeSet<u64>>, Error> {
        let voters = self.inner.raft.with_raft_state(|state| {
            let membership = state.membership_state.effective().membership();
            match membership.get_joint_config().as_slice() {
                [_, .., last] => Some(last.clone()),
                _ => None,
            }
        });
        voters
            .await
            .map_err(|fatal| Error::Stopped(fatal.to_string()))
    }

    /// Removes nodes that do not vote.
    ///
    /// # Errors
    /// [`Error::Refused`] when one votes; otherwise as [`Store::add_learner`].
    pub async fn remove_learners(&self, nodes: BTreeSet<u64>) -> Result<(), Error> {
        let _alone = self.alone().await?;
        let changes = ChangeMembers::RemoveNodes(nodes);
        let changed = self.inner.raft.change_membership(changes, false);
        within(self.inner.patience, Box::pin(changed)).await
    }

    /// Holds off other changes from here, and sees that this node may make one: it leads, and votes. A leader that has
    /// just been removed leads until that is committed, but must not change members any more.
    pub(super) async fn alone(&self) -> Result<MutexGuard<'_, ()>, Error> {
        let alone = self.inner.changing.lock().await;
        if self.may_change().await? {
            Ok(alone)
        } else {
            Err(not_leading())
        }
    }

    async fn may_change(&self) -> Result<bool, Error> {
        let this = self.inner.node;
        let may = self.inner.raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let votes = membership.voter_ids().any(|voter| voter == this);
            votes && state.server_state == ServerState::Leader
        });
        may.await.map_err(|fatal| Error::Stopped(fatal.to_string()))
    }
}

fn not_leading() -> Error {
    Error::Retry {
        reason: "this node does not lead; ask the leader".into(),
    }
}

async fn within<T>(
    patience: Duration,
    change: impl Future<Output = Result<T, Failed>>,
) -> Result<(), Error> {
    let Ok(changed) = timeout(patience, change).await else {
        return Err(Error::Unknown(format!(
            "the change of members is not done within {patience:?}"
        )));
    };
    let Err(error) = changed else { return Ok(()) };
    let reason = error.to_string();
    Err(match error {
        RaftError::Fatal(_) => Error::Stopped(reason),
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => {
            // It led when it began: the change can be in other logs.
            Error::Unknown(format!("this node does not lead: {reason}"))
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_) => Error::Retry { reason },
            ChangeMembershipError::EmptyMembership(_)
            | ChangeMembershipError::LearnerNotFound(_) => Error::Refused(reason),
        },
    })
}
