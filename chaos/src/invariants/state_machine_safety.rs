//! State Machine Safety (Raft §5.4.3), checked by its effect: all nodes have the same state at the
//! same revision.

use std::collections::BTreeMap;

use torii_store::Digest;

use crate::invariants::{Invariant, NodeView, running};

/// Checker that records the state digest of each revision and the first node that reported it.
#[derive(Debug, Default)]
pub struct StateMachineSafety {
    digests: BTreeMap<u64, (Digest, u64)>,
}

impl Invariant for StateMachineSafety {
    fn name(&self) -> &'static str {
        "state machine safety"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            let (revision, digest) = probe.state;
            let recorded = self.digests.entry(revision).or_insert((digest, node.node));
            if recorded.0 != digest {
                return Err(format!(
                    "at revision {revision} node {} has {digest}, but node {} had {}",
                    node.node, recorded.1, recorded.0
                ));
            }
        }
        Ok(())
    }
}
