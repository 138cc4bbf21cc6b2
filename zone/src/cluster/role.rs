//! Derives what a node does from the state of Raft.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use torii_store::{Membership, Node, Store};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// What a node of a cluster does for its clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Runs the zone in this term.
    Leader(u64),
    /// Forwards to this leader.
    Follower(Node),
    /// Serves from its replica, and writes nothing.
    Leaderless,
}

impl Role {
    fn of(members: &Membership) -> Self {
        match members.leader_node() {
            Some(_) if members.is_leader() => Self::Leader(members.term),
            Some(leader) => Self::Follower(leader.clone()),
            None => Self::Leaderless,
        }
    }

    /// Returns the node's role, after the time that an election takes if there is no leader.
    pub(crate) async fn current(store: &Store) -> Self {
        let election = store.timing().timeouts.election() * 2;
        timeout(election, Self::elected(store))
            .await
            .unwrap_or(Self::Leaderless)
    }

    /// Waits until the node has another role. Cancel safe.
    pub(crate) async fn next(&self, store: &Store) -> Self {
        if *self == Self::Leaderless {
            return Self::elected(store).await;
        }
        loop {
            self.wait_for_change(store).await;
            let next = Self::current(store).await;
            if next != *self {
                return next;
            }
        }
    }

    async fn elected(store: &Store) -> Self {
        // Until then, the leader is the one from before the restart, which may be gone.
        store.wait_until_active().await;
        loop {
            let role = Self::Leaderless.wait_for_change(store).await;
            // A new leader must first apply everything that its predecessor has acknowledged.
            if let Self::Leader(term) = role
                && store.for_term(term).linearizable().await.is_err()
            {
                sleep(RETRY_DELAY).await;
                continue;
            }
            return role;
        }
    }

    async fn wait_for_change(&self, store: &Store) -> Self {
        let mut members = store.members();
        loop {
            let role = Self::of(&members.borrow_and_update());
            if role != *self {
                return role;
            }
            if members.changed().await.is_err() {
                // The store has stopped, which stops the process.
                return std::future::pending().await;
            }
        }
    }
}
