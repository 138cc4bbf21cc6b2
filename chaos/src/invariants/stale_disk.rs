//! A node that was given an old copy of its disks goes by no smaller vote than the others before it does everything:
//! it may have cast that vote itself, or led with it, and remembers neither.

use std::collections::BTreeMap;

use crate::invariants::{Invariant, NodeView};

/// The greatest vote that the others had on disk when a copy was put back.
#[derive(Clone, Copy, Debug, Default)]
struct Floor {
    copies: u32,
    vote: (u64, u64),
}

/// Least votes that nodes with old copies may go by.
#[derive(Debug, Default)]
pub struct StaleDiskVotes {
    floors: BTreeMap<u64, Floor>,
}

impl Invariant for StaleDiskVotes {
    fn name(&self) -> &'static str {
        "votes after an old copy"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for view in nodes {
            let floor = self.floors.entry(view.node).or_default();
            if floor.copies != view.copies {
                let others = nodes.iter().filter(|other| other.node != view.node);
                *floor = Floor {
                    copies: view.copies,
                    vote: others
                        .filter_map(|other| other.durable.vote)
                        .max()
                        .unwrap_or_default(),
                };
            }
            let Some(probe) = view.probe.as_ref().filter(|probe| probe.full) else {
                continue;
            };
            let vote = (probe.term, probe.voted_for);
            if vote < floor.vote {
                return Err(format!(
                    "node {} does everything with the vote {vote:?}, while others had {:?} when its old copy was put back",
                    view.node, floor.vote
                ));
            }
        }
        Ok(())
    }
}
