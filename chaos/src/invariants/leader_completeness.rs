//! Leader Completeness (Raft §5.4): a leader has every entry that was committed before its
//! election.

use std::collections::{BTreeMap, BTreeSet};

use torii_store::sim::simulated::LogPosition;

use crate::invariants::{Invariant, NodeView, running};

/// Checker that records the committed log and the leaders already checked.
#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    committed: BTreeMap<u64, LogPosition>,
    checked_leaders: BTreeSet<(u64, u64)>,
}

impl Invariant for LeaderCompleteness {
    fn name(&self) -> &'static str {
        "leader completeness"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            if !probe.is_leader || probe.voted_for != node.node {
                continue;
            }
            let leader_id = (probe.term, node.node);
            if !self.checked_leaders.insert(leader_id) {
                continue;
            }
            let first_index = node
                .entries
                .first()
                .map_or(u64::MAX, |entry| entry.position.index);
            for (index, position) in self.committed.range(first_index..) {
                // Entries of later leaders were committed after this election.
                if (position.term, position.leader) >= leader_id {
                    break;
                }
                let offset = usize::try_from(index - first_index).unwrap_or(usize::MAX);
                let actual = node.entries.get(offset).map(|entry| entry.position);
                if actual != Some(*position) {
                    return Err(format!(
                        "node {} leads term {} with {actual:?} instead of committed entry {position:?}",
                        node.node, probe.term
                    ));
                }
            }
            let last_index = probe.last.map_or(0, |last| last.index);
            let missing = self
                .committed
                .range(last_index + 1..)
                .find(|(_, position)| (position.term, position.leader) < leader_id);
            if let Some((_, position)) = missing {
                return Err(format!(
                    "node {} leads term {}, but its log ends at {last_index}, before committed entry {position:?}",
                    node.node, probe.term
                ));
            }
        }
        for (node, probe) in running(nodes) {
            let committed = probe.committed.map_or(0, |committed| committed.index);
            for entry in &node.entries {
                if entry.position.index <= committed {
                    self.committed
                        .entry(entry.position.index)
                        .or_insert(entry.position);
                }
            }
        }
        Ok(())
    }
}
