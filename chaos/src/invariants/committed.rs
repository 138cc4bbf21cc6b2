//! Checks that committed entries never change.
//!
//! All nodes that consider an index committed must have the same entry at that index, and leader
//! IDs must not decrease along the committed log.

use std::collections::BTreeMap;

use torii_store::sim::simulated::EntrySummary;

use crate::invariants::{Invariant, NodeView, running};

/// Checker that records every committed entry.
#[derive(Debug, Default)]
pub struct CommittedLog {
    entries: BTreeMap<u64, EntrySummary>,
}

impl Invariant for CommittedLog {
    fn name(&self) -> &'static str {
        "committed entries are immutable"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            let Some(committed) = probe.committed else {
                continue;
            };
            for entry in &node.entries {
                if entry.position.index > committed.index {
                    break;
                }
                let recorded = self
                    .entries
                    .entry(entry.position.index)
                    .or_insert_with(|| entry.clone());
                if recorded != entry {
                    return Err(format!(
                        "{recorded:?} was committed, but node {} committed {entry:?}",
                        node.node
                    ));
                }
            }
            if let Some(recorded) = self.entries.get(&committed.index)
                && recorded.position != committed
            {
                return Err(format!(
                    "{:?} was committed, but node {} reports {committed:?} as committed",
                    recorded.position, node.node
                ));
            }
        }
        let mut previous: Option<&EntrySummary> = None;
        for entry in self.entries.values() {
            if let Some(previous) = previous
                && (previous.position.term, previous.position.leader)
                    > (entry.position.term, entry.position.leader)
            {
                return Err(format!("{entry:?} was committed after {previous:?}"));
            }
            previous = Some(entry);
        }
        Ok(())
    }
}
