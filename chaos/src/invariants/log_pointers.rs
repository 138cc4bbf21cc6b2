//! Checks that `purged <= snapshot <= applied <= committed <= last` on each node.
//!
//! A node's metrics may not show its newest snapshot yet, so the snapshot on disk counts too.
//!
//! Entries covered by a snapshot count as committed, because the snapshot is the only evidence
//! right after a restart or an installation.

use crate::invariants::{Invariant, NodeView, running};

/// Stateless checker of the order of log pointers.
#[derive(Debug, Default)]
pub struct LogPointerOrder;

impl Invariant for LogPointerOrder {
    fn name(&self) -> &'static str {
        "purged <= snapshot <= applied <= committed <= last"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            let index = |position: Option<torii_store::sim::simulated::LogPosition>| {
                position.map(|position| position.index)
            };
            let snapshot = index(probe.snapshot);
            let purged = index(probe.purged);
            if purged > snapshot.max(node.durable.snapshot) {
                return Err(format!(
                    "node {}: log is purged up to {purged:?}, but the snapshot ends at {snapshot:?} ({:?} on disk)",
                    node.node, node.durable.snapshot
                ));
            }
            let pointers = [
                ("snapshot", snapshot),
                ("applied", index(probe.applied)),
                ("committed", index(probe.committed).max(snapshot)),
                ("last", index(probe.last).max(snapshot)),
            ];
            for pair in pointers.windows(2) {
                if let [(low, a), (high, b)] = pair
                    && a > b
                {
                    return Err(format!(
                        "node {}: {low} is {a:?}, but {high} is {b:?}",
                        node.node
                    ));
                }
            }
        }
        Ok(())
    }
}
