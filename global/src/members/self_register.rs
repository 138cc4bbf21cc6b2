//! A node sees to its place in the cluster: one that has just joined, that came back with nothing, or that has another
//! address asks the leader for it. So does every node once after its start: its data say who it was, and it may have been
//! removed since, or its data may be an old copy. What it knows of the members goes to its folder, so that it can also ask
//! when its data are lost.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use torii_runtime::{Backoff, Blocker};
use torii_store::{Member, Membership};

use super::rpc::{MemberRequest, MembershipError, PATIENCE};
use super::{Members, member};
use crate::peers::{self, listed, peer_address};

/// Time that a node that knows no leader waits for an election before it asks whether it is still a member.
const ELECTION: Duration = Duration::from_secs(3);

/// The cluster does not have this node, or not here.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotAMember {
    /// Node that was removed, or never was a member.
    #[error(
        "this node was removed from its cluster: {0}; to make it a member again, run `torii global members add` and start it with \
         --join and the token that it prints, without its old folder"
    )]
    Removed(String),
    /// Another one has its name.
    #[error("{0}")]
    Twice(String),
}

/// Keeps the node in the cluster until the store stops. `folder`: of the node. `token`: of a machine that has just joined.
/// `unplaced` blocks until a leader has confirmed the node's place.
///
/// # Errors
/// When the leader says that this node is no member, because it was removed, or that another one of its name runs.
pub(crate) async fn belong(
    this: Members,
    folder: PathBuf,
    mut token: Option<String>,
    unplaced: Arc<Blocker>,
) -> Result<(), NotAMember> {
    let mut members = this.store.members();
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
    let mut known = this.folder.cluster.clone();
    let mut confirmed = false;
    loop {
        let now = members.borrow_and_update().clone();
        let own = this.own(&now);
        let place = now.nodes.iter().find(|node| node.id == own.id);
        let settled = place.is_some_and(|node| node.voter && node.address == own.address);
        if settled && confirmed && now.leader.is_some() {
            unplaced.clear();
            backoff.reset();
            if known.learn(listed(&now), own_number(&this))
                && let Err(error) = tokio::task::block_in_place(|| known.write(&folder))
            {
                tracing::warn!(%error, "the folder keeps an old list of members");
            }
            if members.changed().await.is_err() {
                return Ok(());
            }
            continue;
        }
        if settled && now.leader.is_none() {
            // Who was removed unawares campaigns in vain, again and again: only a leader is news.
            let elected = members.wait_for(|now| now.leader.is_some());
            match timeout(ELECTION, elected).await {
                Ok(Ok(_)) => continue,
                Ok(Err(_)) => return Ok(()),
                Err(_) => {}
            }
        }
        match this.ask_for_place(&now, own, token.clone()).await {
            // An invitation is handed back when it has served.
            Ok(()) => {
                (token, confirmed) = (None, true);
                if settled {
                    continue;
                }
            }
            Err(MembershipError::Missing(reason)) => return Err(NotAMember::Removed(reason)),
            Err(MembershipError::Twice(reason)) => return Err(NotAMember::Twice(reason)),
            Err(refusal) => {
                unplaced.block("no leader has confirmed this node's place in the cluster");
                tracing::info!(reason = %refusal, "this node has no place in the cluster yet");
            }
        }
        // Its own store hears of it a moment later, or of nothing.
        if let Ok(Err(_)) = timeout(backoff.next_delay(), members.changed()).await {
            return Ok(());
        }
    }
}

fn own_number(this: &Members) -> u64 {
    peers::number(&this.folder)
}

impl Members {
    /// Returns this node as it should be a member.
    fn own(&self, now: &Membership) -> Member {
        let address = self.folder.this().map(|this| peer_address(this.address));
        Member {
            id: now.this,
            name: self.folder.cluster.name.clone(),
            address: address.unwrap_or_default(),
        }
    }

    async fn ask_for_place(
        &self,
        now: &Membership,
        own: Member,
        token: Option<String>,
    ) -> Result<(), MembershipError> {
        let name = own.name.clone();
        let question = MemberRequest::TakeIn { member: own, token };
        if now.is_leader() {
            return self.lead(&question, &self.caller()).await.map(drop);
        }
        // Those that the store knows of, the leader first; without data, those that the folder remembers.
        let mut others: Vec<Member> = now.leader_node().map(member).into_iter().collect();
        others.extend(now.nodes.iter().map(member));
        others.extend(peers::members(&self.folder));
        others.retain(|other| other.name != name);
        let mut last = MembershipError::Later("no other node is known".to_owned());
        for other in others {
            let mut answer = self.ask(&other, &question, PATIENCE).await;
            if answer.is_ok() {
                self.gate.introduce(&other.name);
            }
            if let Err(MembershipError::Elsewhere(Some(leader))) = &answer
                && leader.name != name
            {
                // Its own data may be too old to know that one, which calls back while it gives the node its place.
                self.gate.introduce(&leader.name);
                answer = self.ask(&leader.clone(), &question, PATIENCE).await;
            }
            match answer {
                Err(refusal @ (MembershipError::Later(_) | MembershipError::Elsewhere(_))) => {
                    last = refusal
                }
                answer => return answer.map(drop),
            }
        }
        Err(last)
    }
}
