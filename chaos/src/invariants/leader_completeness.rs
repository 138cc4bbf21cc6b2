//! Leader completeness (Raft §5.4): a leader has every entry that was committed before it was elected.

use std::collections::{BTreeMap, BTreeSet};

use torii_store::sim::simulated::LogPosition;

use crate::invariants::{Invariant, NodeView, running};

/// The committed log, and the leaders that were checked.
#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    committed: BTreeMap<u64, LogPosition>,
    checked: BTreeSet<(u64, u64)>,
}

impl Invariant for LeaderCompleteness {
    fn name(&self) -> &'static str {
        "leader completeness"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            if !probe.leads || probe.voted_for != node.node {
                continue;
            }
            let elected = (probe.term, node.node);
            if !self.checked.insert(elected) {
                continue;
            }
            let first = node
                .entries
                .first()
                .map_or(u64::MAX, |entry| entry.at.index);
            for (index, at) in self.committed.range(first..) {
                // Entries of later leaders were committed after its election.
                if (at.term, at.leader) >= elected {
                    break;
                }
                let offset = usize::try_from(index - first).unwrap_or(usize::MAX);
                let own = node.entries.get(offset).map(|entry| entry.at);
                if own != Some(*at) {
                    return Err(format!(
                        "node {} leads in term {} with {own:?} instead of {at:?}, which was committed",
                        node.node, probe.term
                    ));
                }
            }
            let end = probe.last.map_or(0, |last| last.index);
            let missing = self
                .committed
                .range(end + 1..)
                .find(|(_, at)| (at.term, at.leader) < elected);
            if let Some((_, at)) = missing {
                return Err(format!(
                    "node {} leads in term {} with a log that ends at {end}, before {at:?}, which was committed",
                    node.node, probe.term
                ));
            }
        }
        for (node, probe) in running(nodes) {
            let committed = probe.committed.map_or(0, |committed| committed.index);
            for entry in &node.entries {
                if entry.at.index <= committed {
                    self.committed.entry(entry.at.index).or_insert(entry.at);
                }
            }
        }
        Ok(())
    }
}
