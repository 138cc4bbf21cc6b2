//! Committed on a quorum: at the moment when an entry is first known to be committed, a majority of voters has it on
//! its disk. Not in memory: this is what a power loss of all nodes would otherwise take.
//!
//! Who votes is read from the logs: a membership counts from the moment when the leader has appended it, and earlier
//! entries that were not committed by then are committed by the new voters. What a node tells of its voters is older
//! than its log at times.

use std::collections::{BTreeMap, BTreeSet};

use torii_store::sim::simulated::LogPosition;

use crate::invariants::{Invariant, NodeView, running};

/// End of the committed log that was checked, and the voters there.
#[derive(Debug, Default)]
pub struct Quorum {
    checked: u64,
    /// The newest membership below `checked`, and its index. None before the first.
    in_force: Option<(u64, Vec<Vec<u64>>)>,
}

fn has(node: &NodeView, at: LogPosition) -> bool {
    let snapshot = node.durable.purged.max(node.durable.snapshot);
    snapshot.is_some_and(|end| end >= at.index)
        || node.durable.entries.iter().any(|entry| entry.at == at)
}

/// Whether a majority of each of these sets holds an entry.
fn suffices(holders: &BTreeSet<u64>, nodes: &[NodeView], sets: &[Vec<u64>]) -> bool {
    // A node that lost its disk had it, or not: it cannot be asked.
    let lost = |voter: &u64| nodes.iter().all(|node| node.node != *voter);
    sets.iter().all(|voters| {
        let holding = voters
            .iter()
            .filter(|voter| holders.contains(voter) || lost(voter));
        holding.count() * 2 > voters.len()
    })
}

/// The memberships, by their index, in the logs that have an entry. Other logs may hold some that never counted.
fn memberships(nodes: &[NodeView], at: LogPosition) -> BTreeMap<u64, &Vec<Vec<u64>>> {
    let logs = nodes
        .iter()
        .flat_map(|node| [&node.entries, &node.durable.entries]);
    let with_entry = logs.filter(|log| log.iter().any(|entry| entry.at == at));
    let memberships = with_entry
        .flatten()
        .filter_map(|entry| Some((entry.at.index, entry.voters.as_ref()?)));
    memberships.collect()
}

impl Quorum {
    fn committed(&mut self, at: LogPosition, nodes: &[NodeView]) -> Result<(), String> {
        let mut known = memberships(nodes, at);
        let later = known.split_off(&(at.index + 1));
        if let Some((index, voters)) = known.pop_last()
            && self.in_force.as_ref().is_none_or(|(old, _)| index > *old)
        {
            self.in_force = Some((index, voters.clone()));
        }
        let holders = nodes.iter().filter(|node| has(node, at));
        let holders: BTreeSet<u64> = holders.map(|node| node.node).collect();
        let in_force = self.in_force.iter().map(|(_, voters)| voters);
        let mut counted = in_force.chain(later.into_values());
        if counted.any(|sets| suffices(&holders, nodes, sets)) {
            return Ok(());
        }
        Err(format!(
            "only {holders:?} have {at:?} on disk, where {:?} vote",
            self.in_force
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
            if (self.checked..=committed.index).contains(&entry.at.index) {
                self.committed(entry.at, nodes).map_err(|reason| {
                    format!("committed according to node {}: {reason}", node.node)
                })?;
            }
        }
        self.checked = self.checked.max(committed.index + 1);
        Ok(())
    }
}
