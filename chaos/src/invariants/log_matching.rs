//! Log Matching (Raft §5.3): if two logs have an entry from the same leader at the same index, they
//! are identical up to that index.
//!
//! Checked by induction: such an entry must have the same contents and the same predecessor in
//! every log.

use std::collections::BTreeMap;

use torii_store::sim::simulated::{EntrySummary, LogPosition};

use crate::invariants::{Invariant, NodeView};

/// Checker that records the digest of every observed entry and, once known, the position of its
/// predecessor.
#[derive(Debug, Default)]
pub struct LogMatching {
    observed_entries: BTreeMap<LogPosition, (u32, Option<LogPosition>)>,
}

impl LogMatching {
    fn check_log(&mut self, node: u64, entries: &[EntrySummary]) -> Result<(), String> {
        let mut previous: Option<&EntrySummary> = None;
        for entry in entries {
            let previous_position = previous.map(|previous| previous.position);
            if let Some(previous) = previous
                && (previous.position.index + 1 != entry.position.index
                    || previous.position.term > entry.position.term)
            {
                return Err(format!(
                    "node {node} has {:?} after {:?}",
                    entry.position, previous.position
                ));
            }
            let recorded = self
                .observed_entries
                .entry(entry.position)
                .or_insert((entry.digest, previous_position));
            if recorded.0 != entry.digest {
                return Err(format!(
                    "two different entries at {:?}, one of them on node {node}",
                    entry.position
                ));
            }
            match (recorded.1, previous_position) {
                (Some(expected), Some(actual)) if expected != actual => {
                    return Err(format!(
                        "{:?} follows {expected:?} in another log, but {actual:?} on node {node}",
                        entry.position
                    ));
                }
                (None, Some(_)) => recorded.1 = previous_position,
                _ => {}
            }
            previous = Some(entry);
        }
        Ok(())
    }
}

impl Invariant for LogMatching {
    fn name(&self) -> &'static str {
        "log matching"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for node in nodes {
            self.check_log(node.node, &node.entries)?;
            self.check_log(node.node, &node.durable.entries)?;
        }
        Ok(())
    }
}
