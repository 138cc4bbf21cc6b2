//! Immutability of the committed log: every node that knows an index to be committed has the same entry there, for ever; and
//! leaders follow one another along the committed log.

use std::collections::BTreeMap;

use torii_store::sim::simulated::EntrySummary;

use crate::invariants::{Invariant, NodeView, running};

/// The committed log.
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
                if entry.at.index > committed.index {
                    break;
                }
                let known = self.entries.entry(entry.at.index);
                let known = known.or_insert_with(|| entry.clone());
                if known != entry {
                    return Err(format!(
                        "{known:?} was committed, but node {} has committed {entry:?}",
                        node.node
                    ));
                }
            }
            if let Some(known) = self.entries.get(&committed.index)
                && known.at != committed
            {
                return Err(format!(
                    "{:?} was committed, but node {} believes that {committed:?} is",
                    known.at, node.node
                ));
            }
        }
        let mut before: Option<&EntrySummary> = None;
        for entry in self.entries.values() {
            if let Some(before) = before
                && (before.at.term, before.at.leader) > (entry.at.term, entry.at.leader)
            {
                return Err(format!("{entry:?} was committed after {before:?}"));
            }
            before = Some(entry);
        }
        Ok(())
    }
}
