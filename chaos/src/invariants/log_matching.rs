//! Log matching (Raft §5.3): two logs that have an entry of the same leader at the same index have the same entries up
//! to there. By induction: such an entry has the same contents and the same entry before it, everywhere.

use std::collections::BTreeMap;

use torii_store::sim::simulated::{EntrySummary, LogPosition};

use crate::invariants::{Invariant, NodeView};

/// Every entry that was ever seen: its contents, and the place of the one before it once that is known.
#[derive(Debug, Default)]
pub struct LogMatching {
    seen: BTreeMap<LogPosition, (u32, Option<LogPosition>)>,
}

impl LogMatching {
    fn log(&mut self, node: u64, entries: &[EntrySummary]) -> Result<(), String> {
        let mut before: Option<&EntrySummary> = None;
        for entry in entries {
            let place = before.map(|before| before.at);
            if let Some(before) = before
                && (before.at.index + 1 != entry.at.index || before.at.term > entry.at.term)
            {
                return Err(format!(
                    "node {node} has {:?} after {:?}",
                    entry.at, before.at
                ));
            }
            let known = self.seen.entry(entry.at).or_insert((entry.digest, place));
            if known.0 != entry.digest {
                return Err(format!("two entries at {:?}, one at node {node}", entry.at));
            }
            match (known.1, place) {
                (Some(one), Some(other)) if one != other => {
                    return Err(format!(
                        "{:?} follows {one:?} in one log, {other:?} in that of node {node}",
                        entry.at
                    ));
                }
                (None, Some(_)) => known.1 = place,
                _ => {}
            }
            before = Some(entry);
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
            self.log(node.node, &node.entries)?;
            self.log(node.node, &node.durable.entries)?;
        }
        Ok(())
    }
}
