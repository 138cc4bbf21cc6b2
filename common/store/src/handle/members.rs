//! Cluster membership changes. Only the leader can make them, and each one is a log entry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::rt::WatchReceiver as _;
use openraft::{ChangeMembers, ServerState};
use tokio::sync::MutexGuard;
use tokio::time::timeout;

use crate::cluster::members::Member;
use crate::error::Error;
use crate::handle::Store;
use crate::raft::types::{Peer, Types};

type MembershipError = RaftError<Types, ClientWriteError<Types>>;

impl Store {
    /// Adds a learner and waits until it has caught up. A learner replicates the log but does not
    /// count toward the quorum.
    ///
    /// Start the node with [`StoreConfig::join`](crate::StoreConfig) and an empty data directory.
    /// It receives the encryption keys first.
    ///
    /// # Errors
    /// - [`Error::Retry`]: this node is not the leader, another change is in progress, or the new
    ///   node is not responding. The node was not added.
    /// - [`Error::Unknown`]: the change may have been committed or may still be, or the node did
    ///   not catch up in time.
    pub async fn add_learner(&self, member: &Member) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        self.send_keys(member).await?;
        // openraft would also end an interrupted change, but keep the removed voters as learners. A
        // leader among them would never step down, and could make no further change.
        if let Some(pending) = self.pending_voters().await? {
            self.finish_change(pending).await?;
        }
        let added = self.inner.raft.add_learner(member.id, member.into(), true);
        await_change(self.inner.request_timeout, Box::pin(added)).await
    }

    /// Updates a member's address.
    ///
    /// # Errors
    /// See [`Store::add_learner`].
    pub async fn update_address(&self, member: &Member) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        let nodes = BTreeMap::from([(member.id, Peer::from(member))]);
        self.change_members(ChangeMembers::SetNodes(nodes)).await
    }

    /// Sets the voters, which must all be members. A current voter that is not listed is removed
    /// from the cluster.
    ///
    /// # Errors
    /// Returns [`Error::Rejected`] if `voters` is empty or contains a non-member. Otherwise see
    /// [`Store::add_learner`].
    pub async fn change_voters(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        if let Some(pending) = self.pending_voters().await?
            && pending != voters
        {
            self.finish_change(pending).await?;
        }
        self.change_members(voters.into()).await
    }

    /// Finishes a change that was interrupted during joint consensus, if there is one. openraft would
    /// keep requiring a quorum of both the old and the new voters until the next change.
    pub(super) async fn resume_change(&self) -> Result<(), Error> {
        let metrics = self.inner.raft.server_metrics();
        let members = metrics.borrow_watched().membership_config.clone();
        let is_joint = members.membership().get_joint_config().len() > 1;
        if !is_joint || self.inner.reconfig_lock.try_lock().is_err() {
            return Ok(());
        }
        let _guard = self.lock_reconfig().await?;
        match self.pending_voters().await? {
            Some(pending) => self.change_members(pending.into()).await,
            None => Ok(()),
        }
    }

    /// Finishes the interrupted change to the voters `pending`. Fails if that removes this node.
    async fn finish_change(&self, pending: BTreeSet<u64>) -> Result<(), Error> {
        self.change_members(pending.into()).await?;
        if !self.can_reconfigure().await? {
            return Err(not_leader_error());
        }
        Ok(())
    }

    /// Commits a change. Removed voters leave the cluster, including those of an interrupted change,
    /// which any change ends.
    async fn change_members(&self, changes: ChangeMembers<u64, Peer>) -> Result<(), Error> {
        let changed = self.inner.raft.change_membership(changes, false);
        await_change(self.inner.request_timeout, Box::pin(changed)).await
    }

    /// Returns the target voters of a change that was interrupted during joint consensus.
    ///
    /// That change must finish before another starts. Otherwise the first step of the new change
    /// would drop the old voters, possibly including the leader, and a leader that is not a member
    /// cannot complete the second step.
    async fn pending_voters(&self) -> Result<Option<BTreeSet<u64>>, Error> {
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

    /// Removes learners from the cluster.
    ///
    /// # Errors
    /// Returns [`Error::Rejected`] if one of the nodes is a voter. Otherwise see
    /// [`Store::add_learner`].
    pub async fn remove_learners(&self, nodes: BTreeSet<u64>) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        self.change_members(ChangeMembers::RemoveNodes(nodes)).await
    }

    /// Takes the reconfiguration lock and checks that this node is the leader and a voter. A
    /// removed leader stays leader until its removal commits, but must not make further changes.
    pub(super) async fn lock_reconfig(&self) -> Result<MutexGuard<'_, ()>, Error> {
        let guard = self.inner.reconfig_lock.lock().await;
        if !self.can_reconfigure().await? {
            return Err(not_leader_error());
        }
        // A new leader rejects changes until its first entry is committed.
        let wait = self.inner.raft.wait(Some(self.inner.timeouts.election()));
        let established = wait.metrics(
            |metrics| {
                let applied = metrics.last_applied.map(|id| id.leader_id);
                applied >= Some(metrics.vote.leader_id)
            },
            "the leader's first entry is applied",
        );
        established.await.map_err(|_| not_leader_error())?;
        Ok(guard)
    }

    async fn can_reconfigure(&self) -> Result<bool, Error> {
        let local_id = self.inner.local_id;
        let allowed = self.inner.raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let is_voter = membership.voter_ids().any(|voter| voter == local_id);
            is_voter && state.server_state == ServerState::Leader
        });
        allowed
            .await
            .map_err(|fatal| Error::Stopped(fatal.to_string()))
    }
}

fn not_leader_error() -> Error {
    Error::Retry {
        reason: "this node is not the leader; send the request to the leader".into(),
    }
}

async fn await_change<T>(
    time_limit: Duration,
    change: impl Future<Output = Result<T, MembershipError>>,
) -> Result<(), Error> {
    let Ok(changed) = timeout(time_limit, change).await else {
        return Err(Error::Unknown(format!(
            "the membership change did not complete within {time_limit:?}"
        )));
    };
    let Err(error) = changed else { return Ok(()) };
    let reason = error.to_string();
    Err(match error {
        RaftError::Fatal(_) => Error::Stopped(reason),
        RaftError::APIError(
            ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
        ) => {
            // This node was the leader when the change started, so other logs may contain it.
            Error::Unknown(format!("this node is no longer the leader: {reason}"))
        }
        // The second step of a change fails in this way if the leader changed after the first.
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => Error::Unknown(reason),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_) => Error::Retry { reason },
            _ => Error::Rejected(reason),
        },
    })
}
