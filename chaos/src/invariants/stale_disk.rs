//! Checks the vote of a node that restarted from a stale disk image.
//!
//! Before the node becomes active, its vote must be at least the highest vote that the other nodes
//! had at the time of the restore. The node may have cast that vote or led with it, and its disk
//! has no record of either.

use std::collections::BTreeMap;

use crate::invariants::{Invariant, NodeView};

/// The highest vote that the other nodes had on disk when the image was restored.
#[derive(Clone, Copy, Debug)]
struct MinVote {
    disk_restores: u32,
    vote: (u64, u64),
}

/// Checker that tracks the minimum allowed vote of each restored node.
#[derive(Debug, Default)]
pub struct StaleDiskVotes {
    min_votes: BTreeMap<u64, MinVote>,
}

impl Invariant for StaleDiskVotes {
    fn name(&self) -> &'static str {
        "no stale vote after disk restore"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for view in nodes {
            // A node that rejoins under a new ID has an empty disk and has never voted, so earlier
            // restores on its host do not constrain it.
            let min_vote = self.min_votes.entry(view.node).or_insert(MinVote {
                disk_restores: view.disk_restores,
                vote: (0, 0),
            });
            if min_vote.disk_restores != view.disk_restores {
                let others = nodes.iter().filter(|other| other.node != view.node);
                *min_vote = MinVote {
                    disk_restores: view.disk_restores,
                    vote: others
                        .filter_map(|other| other.durable.vote)
                        .max()
                        .unwrap_or_default(),
                };
            }
            let Some(probe) = view.probe.as_ref().filter(|probe| probe.active) else {
                continue;
            };
            let vote = (probe.term, probe.voted_for);
            if vote < min_vote.vote {
                return Err(format!(
                    "node {} is active with vote {vote:?}, but other nodes had {:?} when its disk was restored",
                    view.node, min_vote.vote
                ));
            }
        }
        Ok(())
    }
}
