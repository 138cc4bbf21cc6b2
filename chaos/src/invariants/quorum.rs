//! Checks that an entry is on the disks of a majority of voters when it is first reported as
//! committed.
//!
//! Copies in memory do not count, because a cluster-wide power loss would lose them.
//!
//! The voters are read from the logs, because the membership that a node reports can lag behind its
//! log. A membership takes effect when the leader appends it, and earlier entries that are still
//! uncommitted are then committed by the new voters.

use std::collections::{BTreeMap, BTreeSet};

use torii_store::sim::simulated::LogPosition;

use crate::invariants::{Invariant, NodeView, running};

/// Checker that tracks how much of the committed log was checked, and the voters at that point.
#[derive(Debug, Default)]
pub struct Quorum {
    first_unchecked_index: u64,
    /// Index and voter sets of the latest membership below `first_unchecked_index`. `None` before
    /// the first membership.
    effective_membership: Option<(u64, Vec<Vec<u64>>)>,
}

fn has_on_disk(node: &NodeView, position: LogPosition) -> bool {
    let snapshot = node.durable.purged.max(node.durable.snapshot);
    snapshot.is_some_and(|end| end >= position.index)
        || node
            .durable
            .entries
            .iter()
            .any(|entry| entry.position == position)
}

/// Returns whether `holders` includes a majority of every voter set.
fn is_quorum(holders: &BTreeSet<u64>, nodes: &[NodeView], voter_sets: &[Vec<u64>]) -> bool {
    // It is unknown whether a node that lost its disk had the entry, so assume that it did.
    let lost_disk = |voter: &u64| nodes.iter().all(|node| node.node != *voter);
    voter_sets.iter().all(|voters| {
        let holding = voters
            .iter()
            .filter(|voter| holders.contains(voter) || lost_disk(voter));
        holding.count() * 2 > voters.len()
    })
}

/// Returns the memberships, by index, from the logs that contain the entry at `position`. Other
/// logs may contain memberships that never took effect.
fn memberships(nodes: &[NodeView], position: LogPosition) -> BTreeMap<u64, &Vec<Vec<u64>>> {
    let logs = nodes
        .iter()
        .flat_map(|node| [&node.entries, &node.durable.entries]);
    let with_entry = logs.filter(|log| log.iter().any(|entry| entry.position == position));
    let memberships = with_entry
        .flatten()
        .filter_map(|entry| Some((entry.position.index, entry.voters.as_ref()?)));
    memberships.collect()
}

impl Quorum {
    fn check_committed(&mut self, position: LogPosition, nodes: &[NodeView]) -> Result<(), String> {
        let mut earlier = memberships(nodes, position);
        let later = earlier.split_off(&(position.index + 1));
        if let Some((index, voters)) = earlier.pop_last()
            && self
                .effective_membership
                .as_ref()
                .is_none_or(|(old, _)| index > *old)
        {
            self.effective_membership = Some((index, voters.clone()));
        }
        let holders: BTreeSet<u64> = nodes
            .iter()
            .filter(|node| has_on_disk(node, position))
            .map(|node| node.node)
            .collect();
        let effective_membership = self.effective_membership.iter().map(|(_, voters)| voters);
        let mut candidates = effective_membership.chain(later.into_values());
        if candidates.any(|voter_sets| is_quorum(&holders, nodes, voter_sets)) {
            return Ok(());
        }
        Err(format!(
            "only {holders:?} have {position:?} on disk, but the membership is {:?}",
            self.effective_membership
        ))
    }
}

impl Invariant for Quorum {
    fn name(&self) -> &'static str {
        "committed on a quorum"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        let newest = running(nodes)
            .filter_map(|(node, probe)| Some((node, probe.committed?)))
            .max_by_key(|(_, committed)| committed.index);
        let Some((node, committed)) = newest else {
            return Ok(());
        };
        for entry in &node.entries {
            if (self.first_unchecked_index..=committed.index).contains(&entry.position.index) {
                self.check_committed(entry.position, nodes)
                    .map_err(|reason| {
                        format!("committed according to node {}: {reason}", node.node)
                    })?;
            }
        }
        self.first_unchecked_index = self.first_unchecked_index.max(committed.index + 1);
        Ok(())
    }
}
