//! Within a node: purged <= snapshot <= applied <= committed <= last.
//!
//! While a snapshot from the leader is being installed, openraft has purged the log for it already: then it must be on
//! the disk, whole.
//!
//! What a snapshot contains counts as committed: after a restart or an installation nothing else says so at first.

use crate::invariants::{Invariant, NodeView, running};

/// Remembers nothing.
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
                    "node {}: the log is purged up to {purged:?}, but the snapshot reaches {snapshot:?}, on disk {:?}",
                    node.node, node.durable.snapshot
                ));
            }
            let steps = [
                ("snapshot", snapshot),
                ("applied", index(probe.applied)),
                ("committed", index(probe.committed).max(snapshot)),
                ("last", index(probe.last).max(snapshot)),
            ];
            for pair in steps.windows(2) {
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
