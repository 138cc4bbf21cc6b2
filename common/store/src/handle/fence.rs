//! Handles whose writes are never forwarded. Work that only the leader may do would otherwise
//! overwrite that of its successor.

use std::sync::Arc;

use tokio::time::Instant;

use crate::cluster::members::Node;
use crate::error::Error;
use crate::handle::{Inner, Store};

/// Which leader may take the writes and linearizable reads of a handle.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fence {
    AnyLeader,
    /// Only this node, in this term.
    Term(u64),
    NoLeader,
}

impl Store {
    pub(super) fn unfenced(inner: Arc<Inner>) -> Self {
        Self {
            inner,
            fence: Fence::AnyLeader,
        }
    }

    /// Returns a handle whose writes and linearizable reads fail at once with [`Error::Retry`],
    /// unless this node is the leader in `term`.
    #[must_use]
    pub fn for_term(&self, term: u64) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            fence: Fence::Term(term),
        }
    }

    /// Returns a handle whose writes and linearizable reads always fail at once with [`Error::Retry`].
    #[must_use]
    pub fn without_leader(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            fence: Fence::NoLeader,
        }
    }
}

impl Inner {
    /// Returns the node to send a request to.
    pub(super) async fn leader_for(&self, fence: Fence, deadline: Instant) -> Result<Node, Error> {
        let term = match fence {
            Fence::AnyLeader => return self.wait_for_leader(deadline).await,
            Fence::Term(term) => Some(term),
            Fence::NoLeader => None,
        };
        let members = self.members.borrow();
        match members.leader_node() {
            Some(leader) if members.is_leader() && term == Some(members.term) => Ok(leader.clone()),
            Some(_) if term.is_some() => Err(self.stopped_or_retry("the leader has changed")),
            _ => Err(self.stopped_or_retry("this node has no quorum, which needs a majority of the nodes to be reachable and able to write")),
        }
    }
}
