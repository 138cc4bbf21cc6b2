//! Membership changes, executed by the leader.
//!
//! Each step is planned from the current membership, so retrying a request completes an interrupted
//! change.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use torii_api::tokens::join::{self, JoinTokenState};
use torii_auth::token;
use torii_runtime::clock;
use torii_store::{AdminOperation, DiskState, Member, Membership, Node, Outcome, Proposal};

use super::credentials;
use super::plan::{self, AddStep};
use super::rpc::{CHANGE_TIMEOUT, MemberRequest, MemberResponse, MembershipError, not_a_member};
use super::{Members, to_member};
use crate::members::peer_authz::PeerCaller;

/// Upper bound on the number of steps needed to add a node.
const MAX_STEPS: usize = 8;
/// How long the leader waits for its own change to appear in the membership watch.
const MEMBERSHIP_UPDATE_TIMEOUT: Duration = Duration::from_secs(1);

impl Members {
    /// Handles a request from `caller`. Fails if this node is not the leader.
    pub(super) async fn handle_as_leader(
        &self,
        rpc: &MemberRequest,
        caller: &PeerCaller,
    ) -> Result<MemberResponse, MembershipError> {
        let membership = self.membership();
        if !membership.is_leader() {
            return Err(MembershipError::NotLeader(
                membership.leader_node().map(to_member),
            ));
        }
        // Confirm leadership first, so that a deposed leader does not reject a request based on
        // stale state.
        self.store.linearizable().await?;
        match rpc {
            MemberRequest::Add {
                member,
                token,
                max_cluster_version,
            } => {
                self.add_member(member, *max_cluster_version, token.as_deref(), caller)
                    .await?;
            }
            MemberRequest::Remove { name, by } => {
                self.remove(name).await?;
                self.audit(
                    by.as_deref(),
                    caller,
                    self.kind().audited_node(),
                    name,
                    Outcome::Deleted,
                )
                .await;
            }
            MemberRequest::TransferLeader { name, by } => {
                let membership = self.membership();
                self.transfer_leadership(&membership, plan::transfer_target(&membership, name)?)
                    .await?;
                self.audit(
                    by.as_deref(),
                    caller,
                    self.kind().audited_leader(),
                    name,
                    Outcome::Updated,
                )
                .await;
            }
            MemberRequest::Renew { request, names } => {
                return self.sign_renewal(caller, request, names).await;
            }
            MemberRequest::FinalizeUpgrade { by } => return self.finalize_upgrade(by).await,
            MemberRequest::Applied { .. } | MemberRequest::Version => {}
        }
        Ok(MemberResponse::Done)
    }

    /// Records a membership change in the audit log. A failure is only logged, because the change
    /// is already committed.
    async fn audit(
        &self,
        by: Option<&str>,
        caller: &PeerCaller,
        kind: &str,
        node: &str,
        outcome: Outcome,
    ) {
        let by = by.map_or_else(|| format!("node {}", caller.name), str::to_owned);
        let operation = AdminOperation::new(by, kind, node, outcome);
        if let Err(error) = self.store.record_audit(operation).await {
            tracing::warn!(node, ?outcome, %error, "failed to write audit record for membership change");
        }
    }

    async fn add_member(
        &self,
        member: &Member,
        max_cluster_version: u32,
        token: Option<&str>,
        caller: &PeerCaller,
    ) -> Result<(), MembershipError> {
        let before = self.membership().nodes;
        let is_member = caller.name == member.name && self.authorizer.is_authorized(caller);
        let join_token = self.verify_join_token(member, token, caller);
        if is_member || join_token.is_some() {
            self.check_unique_name(&before, member).await?;
        }
        if !(is_member && plan::can_rejoin(&before, member) || join_token.is_some()) {
            return Err(not_a_member(&member.name));
        }
        // Collect the keys of the node's previous incarnation. They are dropped once the node is a
        // member.
        let view = self.store.view();
        let keys: Vec<&str> = credentials::node_keys(&view, &caller.name).collect();
        let former_keys = credentials::keys_older_than(&keys, &caller.key);
        if join_token.is_some() {
            // Keep the previous keys, because the previous incarnation may return before this one
            // is a member.
            let _guard = self.change_lock.lock().await;
            self.store.propose(self.record_key(caller, &[])).await?;
        }
        for _ in 0..MAX_STEPS {
            let is_promotion = matches!(
                plan::next_add_step(self.kind(), &self.membership().nodes, member),
                AddStep::ChangeVoters(_)
            );
            if is_promotion {
                // Wait before taking the lock, so that other changes can proceed.
                self.wait_until_caught_up(member).await?;
            }
            let _guard = self.change_lock.lock().await;
            self.check_version(&member.name, max_cluster_version)?;
            let step = plan::next_add_step(self.kind(), &self.membership().nodes, member);
            if matches!(step, AddStep::ChangeVoters(_)) && !is_promotion {
                continue;
            }
            tracing::info!(node = %member.name, ?step, "applying Raft membership change");
            match &step {
                AddStep::Done => {
                    return self
                        .finish_adding(&before, former_keys, member, join_token, caller)
                        .await;
                }
                AddStep::AddLearner => self.store.add_learner(member).await?,
                AddStep::UpdateAddress => self.store.update_address(member).await?,
                AddStep::ChangeVoters(voters) => self.store.change_voters(voters.clone()).await?,
                AddStep::RemoveLearners(nodes) => self.store.remove_learners(nodes.clone()).await?,
            }
            self.wait_for_membership(|membership| {
                plan::next_add_step(self.kind(), &membership.nodes, member) != step
            })
            .await;
        }
        Err(MembershipError::Unavailable(
            "the membership changed concurrently too many times".to_owned(),
        ))
    }

    /// Waits until this node's own change appears in the membership, because the next step is
    /// planned from it.
    async fn wait_for_membership(&self, changed: impl FnMut(&Membership) -> bool) {
        let mut members = self.store.members();
        let _ = timeout(MEMBERSHIP_UPDATE_TIMEOUT, members.wait_for(changed)).await;
    }

    /// Finishes adding a node: records its key, drops the keys of its previous incarnation, and
    /// consumes its join token. Keys from renewals in the meantime are kept.
    ///
    /// `before` is the membership before the change, and `former_keys` lists the keys to drop.
    async fn finish_adding(
        &self,
        before: &[Node],
        former_keys: &[&str],
        member: &Member,
        join_token: Option<&str>,
        caller: &PeerCaller,
    ) -> Result<(), MembershipError> {
        let has_keys = credentials::node_keys(&self.store.view(), &member.name)
            .next()
            .is_some();
        if join_token.is_some() || !has_keys {
            let mut proposal = self.record_key(caller, former_keys);
            if let Some((id, expires)) = join_token
                .and_then(|token| Some((token::id(token)?, token::expiry(token)?.as_second())))
            {
                proposal.metadata.extend(join::consume(&id, expires));
            }
            self.store.propose(proposal).await?;
        }
        if let Some(outcome) = plan::audit_outcome(before, member, join_token.is_some()) {
            let by = join_token.map(|_| format!("joining node {}", member.name));
            self.audit(
                by.as_deref(),
                caller,
                self.kind().audited_node(),
                &member.name,
                outcome,
            )
            .await;
        }
        Ok(())
    }

    /// Returns a proposal that adds the caller's key to its node's keys and removes the keys in
    /// `dropped`.
    fn record_key(&self, caller: &PeerCaller, dropped: &[&str]) -> Proposal {
        let view = self.store.view();
        let recorded = credentials::node_keys(&view, &caller.name);
        let keys =
            credentials::with_key(recorded.filter(|key| !dropped.contains(key)), &caller.key);
        Proposal {
            metadata: credentials::set_node_keys(&caller.name, &keys),
            ..Proposal::default()
        }
    }

    /// Rejects a node whose name belongs to a running member at another address. Otherwise the two
    /// would keep replacing each other.
    async fn check_unique_name(
        &self,
        nodes: &[Node],
        member: &Member,
    ) -> Result<(), MembershipError> {
        for node in plan::same_name_at_other_address(nodes, member) {
            if self.is_reachable(&to_member(node)).await {
                return Err(MembershipError::DuplicateName(format!(
                    "duplicate node name {}: a member with this name is running at {}, so the node at {} is rejected. To move the member, stop it first. To add a node, give it its own name and directory with `torii {} members add`",
                    member.name,
                    node.address,
                    member.address,
                    self.kind()
                )));
            }
        }
        Ok(())
    }

    /// Returns the token if it is a valid join token for this node and no other key has redeemed
    /// it.
    fn verify_join_token<'a>(
        &self,
        member: &Member,
        token: Option<&'a str>,
        caller: &PeerCaller,
    ) -> Option<&'a str> {
        let token = token?.trim();
        let claims = match token::verify_node(token, &self.keys.load(), clock::now()) {
            Ok(claims) => claims,
            Err(error) => {
                tracing::warn!(node = %member.name, %error, "rejected invalid join token");
                return None;
            }
        };
        let is_for_node = caller.name == member.name
            && claims.node == member.name
            && self.kind().peer_address(claims.address) == member.address;
        let is_usable = match join::state(&self.store.view(), &token::id(token)?, &caller.key) {
            JoinTokenState::Redeemed => true,
            // A member that moves to another address keeps its certificate, and so never redeems its token.
            // Any other caller has joined the cluster from before a recovery, and has that cluster's log.
            JoinTokenState::Unused => self.authorizer.is_authorized(caller),
            JoinTokenState::Consumed => false,
        };
        (is_for_node && is_usable).then_some(token)
    }

    /// Waits until `member` has applied every entry that this node has applied so far. Having been
    /// sent the entries is not sufficient.
    async fn wait_until_caught_up(&self, member: &Member) -> Result<(), MembershipError> {
        let entries = self.store.wait_for_applied(0, Duration::ZERO).await;
        let rpc = MemberRequest::Applied {
            entries,
            max_wait: CHANGE_TIMEOUT / 2,
        };
        match self.send(member, &rpc, CHANGE_TIMEOUT).await {
            Ok(MemberResponse::Applied(applied)) if applied >= entries => Ok(()),
            Err(error @ MembershipError::Unavailable(_)) => Err(error),
            // The node would take its own `NotFound` for the news that it was removed.
            _ => Err(MembershipError::Unavailable(format!(
                "{} has not caught up yet",
                member.name
            ))),
        }
    }

    async fn remove(&self, name: &str) -> Result<(), MembershipError> {
        let _guard = self.change_lock.lock().await;
        let membership = self.membership();
        let mut available = self.reachable_members(&membership).await;
        let disks = self.store.disks();
        available.retain(|id| disks.get(id).is_none_or(DiskState::can_write));
        let removal = plan::plan_removal(&membership, &available, name)?;
        if let Some(voters) = removal.voters {
            if !voters.contains(&membership.local_id) {
                let target = membership
                    .nodes
                    .iter()
                    .find(|node| voters.contains(&node.id) && available.contains(&node.id))
                    .ok_or_else(|| {
                        MembershipError::Unavailable(
                            "no reachable voter can take over leadership".to_owned(),
                        )
                    })?;
                self.transfer_leadership(&membership, target).await?;
                return Err(MembershipError::NotLeader(Some(to_member(target))));
            }
            let changed = self.store.change_voters(voters).await;
            // If the outcome is unknown, the membership shows whether the change took effect.
            if changed.is_err() && self.membership().nodes.iter().any(|node| node.name == name) {
                changed?;
            }
        }
        if !removal.learners.is_empty() {
            self.store.remove_learners(removal.learners).await?;
        }
        self.wait_for_membership(|membership| {
            membership.nodes.iter().all(|node| node.name != name)
        })
        .await;
        let delete_keys = Proposal {
            metadata: credentials::set_node_keys(name, &[]),
            ..Proposal::default()
        };
        if let Err(error) = self.store.propose(delete_keys).await {
            tracing::debug!(%error, "failed to delete keys of removed member; they no longer grant access");
        }
        tracing::info!(node = name, "removed member");
        Ok(())
    }

    async fn transfer_leadership(
        &self,
        membership: &Membership,
        target: &Node,
    ) -> Result<(), MembershipError> {
        if target.id == membership.local_id {
            return Ok(());
        }
        let target = to_member(target);
        if !self.is_reachable(&target).await {
            return Err(MembershipError::Conflict(format!(
                "cannot transfer leadership to {}: the node is unreachable",
                target.name
            )));
        }
        let disk = self.store.disks().remove(&target.id);
        if let Some(disk) = disk.filter(|disk| !disk.can_write()) {
            return Err(MembershipError::Conflict(format!(
                "cannot transfer leadership to {}: the node {disk}",
                target.name
            )));
        }
        Ok(self.store.transfer_leader(target.id).await?)
    }

    /// Returns the IDs of the reachable members, including this node.
    pub(super) async fn reachable_members(&self, membership: &Membership) -> BTreeSet<u64> {
        let probes = membership.nodes.iter().map(|node| async move {
            let responds =
                node.id == membership.local_id || self.is_reachable(&to_member(node)).await;
            responds.then_some(node.id)
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    async fn is_reachable(&self, node: &Member) -> bool {
        self.query_applied(node).await.is_some()
    }

    /// Returns the number of log entries that `node` has applied and synced, or `None` if it does
    /// not respond.
    pub(super) async fn query_applied(&self, node: &Member) -> Option<u64> {
        let rpc = MemberRequest::Applied {
            entries: 0,
            max_wait: Duration::ZERO,
        };
        // The probe may need a new connection, which takes three round trips in all.
        let time_limit = self.store.timing().timeouts.election();
        match self.send(node, &rpc, time_limit).await {
            Ok(MemberResponse::Applied(applied)) => Some(applied),
            Ok(_) | Err(_) => None,
        }
    }
}
