//! Work of the leader alone. Every change starts from the membership as it is, so that a change that was cut off half
//! way is finished by whoever asks again.

use std::collections::BTreeSet;
use std::iter;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use torii_auth::token;
use torii_runtime::clock;
use torii_store::{AdminOperation, Member, Membership, Node, Outcome, Proposal};

use super::api_types::{LEADER, NODE};
use super::credentials::{self, JoinTokenState};
use super::plan::{self, Step};
use super::rpc::{
    MemberRequest, MemberResponse, MembershipError, PATIENCE, SIGN_OF_LIFE, no_member,
};
use super::{Members, member};
use crate::members::peer_authz::PeerCaller;
use crate::peers::peer_address;

/// More than a node has steps to take.
const STEPS: usize = 8;
/// Time that the news of a change may take to come round on the node that made it.
const NEWS: Duration = Duration::from_secs(1);

impl Members {
    /// Does what `caller` asks for, if this node leads.
    pub(super) async fn lead(
        &self,
        question: &MemberRequest,
        caller: &PeerCaller,
    ) -> Result<MemberResponse, MembershipError> {
        let now = self.now();
        if !now.is_leader() {
            return Err(MembershipError::Elsewhere(now.leader_node().map(member)));
        }
        // One that has been replaced unawares learns it here, before it says no to anybody.
        self.store.linearizable().await?;
        match question {
            MemberRequest::TakeIn { member, token } => {
                self.take_in(member, token.as_deref(), caller).await?;
            }
            MemberRequest::Remove { name, by } => {
                self.remove(name).await?;
                self.note(by.as_deref(), caller, NODE, name, Outcome::Deleted)
                    .await;
            }
            MemberRequest::Lead { name, by } => {
                let now = self.now();
                self.hand_over(&now, plan::leader_to_be(&now, name)?)
                    .await?;
                self.note(by.as_deref(), caller, LEADER, name, Outcome::Updated)
                    .await;
            }
            MemberRequest::Renew { request, names } => {
                return self.certify_next(caller, request, names).await;
            }
            MemberRequest::Applied { .. } => {}
        }
        Ok(MemberResponse::Done)
    }

    /// Notes a change of members in the audit. It is done: a failure changes nothing.
    async fn note(
        &self,
        by: Option<&str>,
        caller: &PeerCaller,
        kind: &str,
        node: &str,
        outcome: Outcome,
    ) {
        let by = by.map_or_else(|| format!("node {}", caller.name), str::to_owned);
        let deed = AdminOperation::new(by, kind, node, outcome);
        if let Err(error) = self.store.note(deed).await {
            tracing::warn!(node, ?outcome, %error, "the members have changed, but that is not in the audit");
        }
    }

    async fn take_in(
        &self,
        member: &Member,
        token: Option<&str>,
        caller: &PeerCaller,
    ) -> Result<(), MembershipError> {
        let before = self.now().nodes;
        let known = caller.name == member.name && self.gate.admits(caller);
        let invitation = self.invitation(member, token, caller);
        if known || invitation.is_some() {
            self.only_one(&before, member).await?;
        }
        if !(known && plan::belongs(&before, member) || invitation.is_some()) {
            return Err(no_member(&member.name));
        }
        // What its former self proved itself by.
        let view = self.store.view();
        let former = credentials::keys(&view, &caller.name).filter(|key| *key != caller.key);
        let former: Vec<&str> = former.collect();
        if invitation.is_some() {
            // Until it has its place, its former self may come back.
            let _alone = self.changing.lock().await;
            self.store.propose(self.knowing(caller, &[])).await?;
        }
        for _ in 0..STEPS {
            let may_vote = matches!(plan::take_in(&self.now().nodes, member), Step::Vote(_));
            if may_vote {
                // Others need not wait for that.
                self.wait_for(member).await?;
            }
            let _alone = self.changing.lock().await;
            let step = plan::take_in(&self.now().nodes, member);
            if matches!(step, Step::Vote(_)) && !may_vote {
                continue;
            }
            tracing::info!(node = %member.name, ?step, "a node gets its place");
            match &step {
                Step::Done => {
                    return self
                        .seated((&before, &former), member, invitation, caller)
                        .await;
                }
                Step::Learn => self.store.add_learner(member).await?,
                Step::Relocate => self.store.relocate(member).await?,
                Step::Vote(voters) => self.store.change_voters(voters.clone()).await?,
                Step::Forget(nodes) => self.store.remove_learners(nodes.clone()).await?,
            }
            self.hear(|now| plan::take_in(&now.nodes, member) != step)
                .await;
        }
        Err(MembershipError::Later(
            "the members keep changing".to_owned(),
        ))
    }

    /// Waits until this node has heard of a change that it has made: the next one starts from there.
    async fn hear(&self, changed: impl FnMut(&Membership) -> bool) {
        let mut members = self.store.members();
        let _ = timeout(NEWS, members.wait_for(changed)).await;
    }

    /// A node has its place: from now on it proves itself by this key, or by one that it has got since, and its invitation is good
    /// for nothing more. `before`: the members, and the keys of its former self.
    async fn seated(
        &self,
        (before, former): (&[Node], &[&str]),
        member: &Member,
        invitation: Option<&str>,
        caller: &PeerCaller,
    ) -> Result<(), MembershipError> {
        let known = credentials::keys(&self.store.view(), &member.name)
            .next()
            .is_some();
        if invitation.is_some() || !known {
            let mut proposal = self.knowing(caller, former);
            if let Some((id, ends)) = invitation
                .and_then(|token| Some((token::id(token)?, token::expiry(token)?.as_second())))
            {
                proposal.marks.extend(credentials::served(&id, ends));
            }
            self.store.propose(proposal).await?;
        }
        if let Some(outcome) = plan::news(before, member, invitation.is_some()) {
            let by = invitation.map(|_| format!("the invited node {}", member.name));
            self.note(by.as_deref(), caller, NODE, &member.name, outcome)
                .await;
        }
        Ok(())
    }

    /// The caller's key is one that its node proves itself by, beside those that are known and not `forgotten`.
    fn knowing(&self, caller: &PeerCaller, forgotten: &[&str]) -> Proposal {
        let view = self.store.view();
        let known = credentials::keys(&view, &caller.name);
        let known = known.filter(|key| *key != caller.key && !forgotten.contains(key));
        let keys: Vec<&str> = iter::once(&*caller.key).chain(known).collect();
        Proposal {
            marks: credentials::with_keys(&caller.name, &keys),
            ..Proposal::default()
        }
    }

    /// Two nodes of one name would take turns: the one that is there stays.
    async fn only_one(&self, nodes: &[Node], member: &Member) -> Result<(), MembershipError> {
        for node in plan::elsewhere(nodes, member) {
            if self.answers(&super::member(node)).await {
                return Err(MembershipError::Twice(format!(
                    "two nodes are named {}: the one at {} runs and stays, this one at {} is refused; stop that one first to \
                     move it here, or give this one a name and a folder of its own with `torii global members add`",
                    member.name, node.address, member.address
                )));
            }
        }
        Ok(())
    }

    /// The token, if it invites this node, and the key is the one that got a certificate for it.
    fn invitation<'a>(
        &self,
        member: &Member,
        token: Option<&'a str>,
        caller: &PeerCaller,
    ) -> Option<&'a str> {
        let token = token?.trim();
        let claims = match token::verify_node(token, &self.keys.load(), clock::now()) {
            Ok(claims) => claims,
            Err(error) => {
                tracing::warn!(node = %member.name, %error, "a node came with a token that is not good");
                return None;
            }
        };
        let invited = caller.name == member.name
            && claims.node == member.name
            && peer_address(claims.address) == member.address;
        let state = credentials::invitation(&self.store.view(), &token::id(token)?, &caller.key);
        // Open: a node of an earlier build has issued the certificate.
        (invited && state != JoinTokenState::Spent).then_some(token)
    }

    /// Waits until a node has applied what this one has now: being sent everything is not yet having it.
    async fn wait_for(&self, member: &Member) -> Result<(), MembershipError> {
        let entries = self.store.applied(0, Duration::ZERO).await;
        let question = MemberRequest::Applied {
            entries,
            patience: PATIENCE / 2,
        };
        match self.ask(member, &question, PATIENCE).await? {
            MemberResponse::Applied(applied) if applied >= entries => Ok(()),
            _ => Err(MembershipError::Later(format!(
                "{} has not caught up yet",
                member.name
            ))),
        }
    }

    async fn remove(&self, name: &str) -> Result<(), MembershipError> {
        let _alone = self.changing.lock().await;
        let now = self.now();
        let alive = self.alive(&now).await;
        let removal = plan::remove(&now, &alive, name)?;
        if let Some(voters) = removal.voters {
            if !voters.contains(&now.this) {
                let mut nodes = now.nodes.iter();
                let heir = nodes.find(|node| voters.contains(&node.id) && alive.contains(&node.id));
                let heir =
                    heir.ok_or_else(|| MembershipError::Later("nobody can lead".to_owned()))?;
                self.hand_over(&now, heir).await?;
                return Err(MembershipError::Elsewhere(Some(member(heir))));
            }
            let changed = self.store.change_voters(voters).await;
            // When nobody can tell whether it is done, the list can.
            if changed.is_err() && self.now().nodes.iter().any(|node| node.name == name) {
                changed?;
            }
        }
        if !removal.learners.is_empty() {
            self.store.remove_learners(removal.learners).await?;
        }
        self.hear(|now| now.nodes.iter().all(|node| node.name != name))
            .await;
        let forgotten = Proposal {
            marks: credentials::with_keys(name, &[]),
            ..Proposal::default()
        };
        if let Err(error) = self.store.propose(forgotten).await {
            tracing::debug!(%error, "its keys stay noted; without a place among the members they are of no use");
        }
        tracing::info!(node = name, "the node is no member any more");
        Ok(())
    }

    async fn hand_over(&self, now: &Membership, heir: &Node) -> Result<(), MembershipError> {
        if heir.id == now.this {
            return Ok(());
        }
        let heir = member(heir);
        if !self.answers(&heir).await {
            return Err(MembershipError::Conflict(format!(
                "{} does not answer: it cannot lead",
                heir.name
            )));
        }
        Ok(self.store.hand_over(heir.id).await?)
    }

    /// The members that answer, this one included.
    pub(super) async fn alive(&self, now: &Membership) -> BTreeSet<u64> {
        let asked = now.nodes.iter().map(|node| async move {
            let answers = node.id == now.this || self.answers(&member(node)).await;
            answers.then_some(node.id)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn answers(&self, node: &Member) -> bool {
        self.applied_by(node).await.is_some()
    }

    /// Asks a node how many entries it has applied; `None`: it does not answer.
    pub(super) async fn applied_by(&self, node: &Member) -> Option<u64> {
        let question = MemberRequest::Applied {
            entries: 0,
            patience: Duration::ZERO,
        };
        match self.ask(node, &question, SIGN_OF_LIFE).await {
            Ok(MemberResponse::Applied(applied)) => Some(applied),
            Ok(MemberResponse::Done | MemberResponse::Certificate(_)) | Err(_) => None,
        }
    }
}
