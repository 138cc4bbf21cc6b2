//! State machine safety (Raft §5.4.3), in what it is for: at the same revision all nodes hold the same.

use std::collections::BTreeMap;

use torii_store::Digest;

use crate::invariants::{Invariant, NodeView, running};

/// The state at each revision that was seen, and who was the first to have it.
#[derive(Debug, Default)]
pub struct StateMachineSafety {
    seen: BTreeMap<u64, (Digest, u64)>,
}

impl Invariant for StateMachineSafety {
    fn name(&self) -> &'static str {
        "at the same revision all nodes hold the same"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            let (revision, digest) = probe.state;
            let known = self.seen.entry(revision).or_insert((digest, node.node));
            if known.0 != digest {
                return Err(format!(
                    "at revision {revision} node {} has {digest}, but node {} had {}",
                    node.node, known.1, known.0
                ));
            }
        }
        Ok(())
    }
}
