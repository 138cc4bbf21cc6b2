//! Invariants that a Raft cluster must satisfy at all times.
//!
//! Each module checks one invariant. A checker uses only the current state of all nodes and its own
//! record of earlier states. It does not know which faults were injected.

pub mod committed;
pub mod election_safety;
pub mod leader_completeness;
pub mod log_matching;
pub mod log_pointers;
pub mod monotonic;
pub mod quorum;
pub mod stale_disk;
pub mod state_machine_safety;

use torii_store::sim::simulated::{EntrySummary, NodeProbe};

/// State that would survive if the host lost power now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DurableState {
    /// Log entries on disk.
    pub entries: Vec<EntrySummary>,
    /// Last purged log index. Earlier entries are covered by a snapshot.
    pub purged: Option<u64>,
    /// Last index covered by the newest snapshot on disk. Only set if the log was purged beyond the
    /// snapshot that the node reports, or if the log ends before the commit index.
    pub snapshot: Option<u64>,
    /// Term and candidate of the vote.
    pub vote: Option<(u64, u64)>,
}

/// State of one node at one point in time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// Node ID.
    pub node: u64,
    /// Number of times the node has started.
    pub incarnation: u32,
    /// Number of times the node's disks were restored from an old image.
    pub disk_restores: u32,
    /// The highest vote that the other nodes had on disk at the last restore.
    pub vote_at_restore: Option<(u64, u64)>,
    /// Raft and store state. `None` if the node is down.
    pub probe: Option<NodeProbe>,
    /// Log entries. Empty if the node is down.
    pub entries: Vec<EntrySummary>,
    /// State that would survive a power loss.
    pub durable: DurableState,
}

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvariantViolation {
    /// Name of the invariant.
    pub invariant: &'static str,
    /// Description of the state that violates it.
    pub detail: String,
}

impl std::fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.invariant, self.detail)
    }
}

/// Checker of one invariant.
pub trait Invariant {
    /// Returns the name of the invariant.
    fn name(&self) -> &'static str;

    /// Checks the next observed state of the cluster.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String>;
}

/// Returns a new checker for every invariant.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<election_safety::ElectionSafety>::default(),
        Box::<log_matching::LogMatching>::default(),
        Box::<committed::CommittedLog>::default(),
        Box::<quorum::Quorum>::default(),
        Box::<leader_completeness::LeaderCompleteness>::default(),
        Box::<monotonic::Monotonic>::default(),
        Box::new(stale_disk::StaleDiskVotes),
        Box::<log_pointers::LogPointerOrder>::default(),
        Box::<state_machine_safety::StateMachineSafety>::default(),
    ]
}

/// Checks one state of the cluster against all invariants.
///
/// # Errors
/// Returns the first violation.
pub fn check(
    invariants: &mut [Box<dyn Invariant>],
    nodes: &[NodeView],
) -> Result<(), InvariantViolation> {
    for invariant in invariants {
        invariant
            .check(nodes)
            .map_err(|detail| InvariantViolation {
                invariant: invariant.name(),
                detail,
            })?;
    }
    Ok(())
}

/// Iterates over the running nodes.
fn running(nodes: &[NodeView]) -> impl Iterator<Item = (&NodeView, &NodeProbe)> {
    nodes
        .iter()
        .filter_map(|node| node.probe.as_ref().map(|probe| (node, probe)))
}
