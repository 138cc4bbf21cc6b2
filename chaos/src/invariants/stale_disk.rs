//! Checks the vote of a node that restarted from a stale disk image.
//!
//! Before the node becomes active, its vote must be at least the highest vote that the other nodes
//! had at the time of the restore. The node may have cast that vote or led with it, and its disk
//! has no record of either.

use crate::invariants::{Invariant, NodeView};

/// Checker that compares each active node's vote with [`NodeView::vote_at_restore`].
#[derive(Debug, Default)]
pub struct StaleDiskVotes;

impl Invariant for StaleDiskVotes {
    fn name(&self) -> &'static str {
        "no stale vote after disk restore"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for view in nodes {
            let probe = view.probe.as_ref().filter(|probe| probe.active);
            let (Some(probe), Some(min_vote)) = (probe, view.vote_at_restore) else {
                continue;
            };
            let vote = (probe.term, probe.voted_for);
            if vote < min_vote {
                return Err(format!(
                    "node {} is active with vote {vote:?}, but other nodes had {min_vote:?} when its disk was restored",
                    view.node
                ));
            }
        }
        Ok(())
    }
}
