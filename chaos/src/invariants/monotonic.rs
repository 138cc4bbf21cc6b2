//! Checks that votes and log positions never decrease.
//!
//! Within one incarnation this covers the vote and the committed, applied, snapshot and purged
//! positions. Across restarts it covers the vote on disk.

use std::collections::BTreeMap;

use crate::invariants::{Invariant, NodeView};

#[derive(Clone, Copy, Debug, Default)]
struct LastSeen {
    disk_restores: u32,
    incarnation: u32,
    vote: (u64, u64),
    indexes: [Option<u64>; 4],
    durable_vote: (u64, u64),
}

const INDEX_NAMES: [&str; 4] = ["committed", "applied", "snapshot", "purged"];

/// Checker that records the last observed vote and log positions of each node.
#[derive(Debug, Default)]
pub struct Monotonic {
    nodes: BTreeMap<u64, LastSeen>,
}

impl Invariant for Monotonic {
    fn name(&self) -> &'static str {
        "monotonicity"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for view in nodes {
            let node = view.node;
            let last = self.nodes.entry(node).or_default();
            if last.disk_restores != view.disk_restores {
                // The disk was restored from an old image, so earlier observations no longer apply.
                *last = LastSeen {
                    disk_restores: view.disk_restores,
                    ..LastSeen::default()
                };
            }
            let durable = view.durable.vote.unwrap_or_default();
            if durable < last.durable_vote {
                return Err(format!(
                    "durable vote of node {node} decreased from {:?} to {durable:?}",
                    last.durable_vote
                ));
            }
            last.durable_vote = durable;
            let Some(probe) = &view.probe else { continue };
            if last.incarnation != view.incarnation {
                *last = LastSeen {
                    incarnation: view.incarnation,
                    disk_restores: view.disk_restores,
                    durable_vote: durable,
                    ..LastSeen::default()
                };
            }
            let vote = (probe.term, probe.voted_for);
            if vote < last.vote {
                return Err(format!(
                    "vote of node {node} decreased from {:?} to {vote:?}",
                    last.vote
                ));
            }
            if vote > durable {
                return Err(format!(
                    "node {node} uses vote {vote:?}, but has {durable:?} on disk"
                ));
            }
            last.vote = vote;
            let indexes = [probe.committed, probe.applied, probe.snapshot, probe.purged]
                .map(|position| position.map(|position| position.index));
            for ((name, before), now) in INDEX_NAMES.iter().zip(last.indexes).zip(indexes) {
                if now < before {
                    return Err(format!(
                        "{name} index of node {node} decreased from {before:?} to {now:?}"
                    ));
                }
            }
            last.indexes = indexes;
        }
        Ok(())
    }
}
