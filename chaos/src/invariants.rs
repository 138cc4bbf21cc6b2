//! Invariants of a Raft cluster, which must hold at every moment. One rule a file; each is a function of what all nodes hold
//! now and of what it remembers. It knows nothing of how the moment came about.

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

/// State that one machine would still have after a power loss now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DurableState {
    /// The log.
    pub entries: Vec<EntrySummary>,
    /// Index up to which the log was purged: what lies before is in a snapshot.
    pub purged: Option<u64>,
    /// Index that the newest snapshot reaches. Only looked up when the log was purged beyond the snapshot that the node says it
    /// has, or ends before what is committed.
    pub snapshot: Option<u64>,
    /// Term and candidate of the vote.
    pub vote: Option<(u64, u64)>,
}

/// State of one node at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// Number of the node.
    pub node: u64,
    /// Number of its starts.
    pub life: u32,
    /// Number of times that an old copy of its disks was put back.
    pub copies: u32,
    /// State of its Raft and its store, when it runs.
    pub probe: Option<NodeProbe>,
    /// Log of the node, when it runs.
    pub entries: Vec<EntrySummary>,
    /// State that its machine would keep.
    pub durable: DurableState,
}

/// A rule that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenInvariant {
    /// The rule.
    pub rule: &'static str,
    /// Observation that breaks it.
    pub detail: String,
}

impl std::fmt::Display for BrokenInvariant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.rule, self.detail)
    }
}

/// A rule.
pub trait Invariant {
    /// Name of the rule.
    fn name(&self) -> &'static str;

    /// Looks at the next moment.
    ///
    /// # Errors
    /// What breaks the rule.
    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String>;
}

/// All rules, with empty memories.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<election_safety::ElectionSafety>::default(),
        Box::<log_matching::LogMatching>::default(),
        Box::<committed::CommittedLog>::default(),
        Box::<quorum::Quorum>::default(),
        Box::<leader_completeness::LeaderCompleteness>::default(),
        Box::<monotonic::Monotonic>::default(),
        Box::<stale_disk::StaleDiskVotes>::default(),
        Box::<log_pointers::LogPointerOrder>::default(),
        Box::<state_machine_safety::StateMachineSafety>::default(),
    ]
}

/// Checks a moment against all rules.
///
/// # Errors
/// The first rule that is broken.
pub fn check(rules: &mut [Box<dyn Invariant>], nodes: &[NodeView]) -> Result<(), BrokenInvariant> {
    for rule in rules {
        rule.check(nodes).map_err(|detail| BrokenInvariant {
            rule: rule.name(),
            detail,
        })?;
    }
    Ok(())
}

/// The nodes that run.
fn running(nodes: &[NodeView]) -> impl Iterator<Item = (&NodeView, &NodeProbe)> {
    nodes
        .iter()
        .filter_map(|node| node.probe.as_ref().map(|probe| (node, probe)))
}
