//! Cluster membership and leadership.

use serde::{Deserialize, Serialize};

/// A cluster member, as configured by the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Raft node ID. See [`node_id`].
    pub id: u64,
    /// Name of the node, unique in the cluster.
    pub name: String,
    /// Address of its peer service, `host:port`.
    pub address: String,
}

impl Member {
    /// Creates a member whose ID is derived from its name.
    pub fn new(name: &str, address: &str) -> Self {
        Self {
            id: node_id(name),
            name: name.to_owned(),
            address: address.to_owned(),
        }
    }
}

/// Returns the Raft node ID for `name`: its 64-bit FNV-1a hash, so that all nodes agree without
/// coordination and regardless of the order of their member lists. Never 0.
pub fn node_id(name: &str) -> u64 {
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    hash.max(1)
}

/// A node in the replicated membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Raft node ID.
    pub id: u64,
    /// Name of the node.
    pub name: String,
    /// Address of its peer service, `host:port`.
    pub address: String,
    /// Whether the node counts toward the quorum. `false` for a learner.
    pub voter: bool,
}

/// One node's current view of the members, leader and term.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// All nodes, ordered by id.
    pub nodes: Vec<Node>,
    /// ID of the leader, if known.
    pub leader: Option<u64>,
    /// Raft term.
    pub term: u64,
    /// ID of the local node.
    pub local_id: u64,
    /// Whether a change of voters is unfinished. A quorum then needs a majority of the old and of the new ones.
    pub is_joint: bool,
}

impl Membership {
    /// Returns whether the local node is the leader.
    pub fn is_leader(&self) -> bool {
        self.leader == Some(self.local_id)
    }

    /// Returns the leader, if it is known and is a member.
    pub fn leader_node(&self) -> Option<&Node> {
        let leader = self.leader?;
        self.nodes.iter().find(|node| node.id == leader)
    }

    /// Returns the number of voters that form a majority.
    pub fn quorum(&self) -> usize {
        self.nodes.iter().filter(|node| node.voter).count() / 2 + 1
    }

    /// Returns the voter with this ID.
    pub(crate) fn voter(&self, id: u64) -> Option<Node> {
        let voter = |node: &&Node| node.voter && node.id == id;
        self.nodes.iter().find(voter).cloned()
    }
}
