//! Keeps this node registered in the Raft membership.
//!
//! A node that has just joined, lost its data or changed its address asks the leader to add it.
//! Every node also asks once at startup, because it may have been removed while it was down, or its
//! data may be stale. The member list is saved in the node directory, so that the node can find its
//! peers even after losing its data.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use torii_runtime::{Backoff, Blocker};
use torii_store::{ClusterVersion, Member, Membership};

use super::plan::{self, AddStep};
use super::rpc::{CHANGE_TIMEOUT, MemberRequest, MembershipError};
use super::{Members, to_member};
use crate::ClusterKind;
use crate::peers::{self, member_list};

/// How long a node without a leader waits for an election before it asks whether it is still a
/// member.
const ELECTION_WAIT: Duration = Duration::from_secs(3);

/// The leader rejected this node's membership.
#[derive(Debug, thiserror::Error)]
pub enum NotAMember {
    /// The node was removed or was never a member.
    #[error(
        "this node was removed from its cluster: {0}. To add a host of `torii run` again, use `torii host join`. For another node, delete its node directory, run `torii {1} members add`, and start the node with --join and the printed token"
    )]
    Removed(String, ClusterKind),
    /// Another running node has the same name.
    #[error("{0}")]
    DuplicateName(String),
    /// The node does not support the cluster version.
    #[error("{0}")]
    TooOld(String),
}

/// Keeps this node registered until the store stops.
///
/// `dir` is the node directory, and `token` is the join token of a node that has just joined.
/// `readiness` blocks until a leader confirms the node's membership.
///
/// # Errors
/// Fails if the leader responds that this node was removed or is too old, or that another node with
/// its name is running.
pub async fn maintain_membership(
    handle: Members,
    dir: PathBuf,
    mut token: Option<String>,
    readiness: Arc<Blocker>,
) -> Result<(), NotAMember> {
    let mut members = handle.store.members();
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
    let mut cluster_file = handle.node_dir.cluster.clone();
    let mut confirmed = false;
    loop {
        let membership = members.borrow_and_update().clone();
        let local = handle.desired_member(&membership);
        let entry = membership.nodes.iter().find(|node| node.id == local.id);
        let registered = entry.is_some_and(|node| node.voter && node.address == local.address)
            || plan::next_add_step(handle.kind(), &membership.nodes, &local) == AddStep::Done;
        if registered && confirmed && membership.leader.is_some() {
            readiness.clear();
            backoff.reset();
            if cluster_file.update_members(member_list(&membership), local_raft_id(&handle))
                && let Err(error) = tokio::task::block_in_place(|| cluster_file.write(&dir))
            {
                tracing::warn!(%error, "failed to update the member list in the node directory");
            }
            if members.changed().await.is_err() {
                return Ok(());
            }
            continue;
        }
        if registered && membership.leader.is_none() {
            // A node that was removed without noticing keeps starting elections, so ignore all
            // changes except a new leader.
            let elected = members.wait_for(|membership| membership.leader.is_some());
            match timeout(ELECTION_WAIT, elected).await {
                Ok(Ok(_)) => continue,
                Ok(Err(_)) => return Ok(()),
                Err(_) => {}
            }
        }
        match handle
            .request_membership(&membership, local, token.clone())
            .await
        {
            // The join token is single-use, so do not send it again.
            Ok(()) => {
                (token, confirmed) = (None, true);
                if registered {
                    continue;
                }
            }
            Err(MembershipError::NotFound(reason)) => {
                return Err(NotAMember::Removed(reason, handle.kind()));
            }
            Err(MembershipError::DuplicateName(reason)) => {
                return Err(NotAMember::DuplicateName(reason));
            }
            Err(MembershipError::TooOld(reason)) => return Err(NotAMember::TooOld(reason)),
            Err(error) => {
                readiness.block("waiting for the leader to confirm this node's membership");
                tracing::info!(reason = %error, "membership not confirmed yet; retrying");
            }
        }
        // Wait for the change to reach the local store. It may never arrive, so retry after the
        // backoff delay.
        if let Ok(Err(_)) = timeout(backoff.next_delay(), members.changed()).await {
            return Ok(());
        }
    }
}

fn local_raft_id(handle: &Members) -> u64 {
    peers::raft_id(&handle.node_dir)
}

impl Members {
    /// Returns the desired membership entry of this node.
    fn desired_member(&self, membership: &Membership) -> Member {
        let address = self
            .node_dir
            .local_member()
            .map(|local| self.kind().peer_address(local.address));
        Member {
            id: membership.local_id,
            name: self.node_dir.cluster.name.clone(),
            address: address.unwrap_or_default(),
        }
    }

    async fn request_membership(
        &self,
        membership: &Membership,
        local: Member,
        token: Option<String>,
    ) -> Result<(), MembershipError> {
        let name = local.name.clone();
        let request = MemberRequest::Add {
            member: local,
            token,
            max_cluster_version: ClusterVersion::supported().number(),
        };
        if membership.is_leader() {
            return self
                .handle_as_leader(&request, &self.caller())
                .await
                .map(drop);
        }
        // Try the leader first, then the other members in the store. A node without data relies on
        // the list in its node directory.
        let mut others: Vec<Member> = membership
            .leader_node()
            .map(to_member)
            .into_iter()
            .collect();
        others.extend(membership.nodes.iter().map(to_member));
        others.extend(peers::members(&self.node_dir));
        others.retain(|other| other.name != name);
        let mut last_error = MembershipError::Unavailable("no other nodes are known".to_owned());
        for other in others {
            let mut response = self.send(&other, &request, CHANGE_TIMEOUT).await;
            if response.is_ok() {
                self.authorizer.add_referral(&other.name);
            }
            if let Err(MembershipError::NotLeader(Some(leader))) = &response
                && leader.name != name
            {
                // The local data may be too old to include this leader, which connects back while
                // it adds the node.
                self.authorizer.add_referral(&leader.name);
                response = self.send(&leader.clone(), &request, CHANGE_TIMEOUT).await;
            }
            match response {
                Err(error @ (MembershipError::Unavailable(_) | MembershipError::NotLeader(_))) => {
                    last_error = error
                }
                response => return response.map(drop),
            }
        }
        Err(last_error)
    }
}
