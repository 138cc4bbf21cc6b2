//! Election safety (Raft §5.2): who leads was elected by a majority whose votes are on disk, and leads in one life only.
//!
//! openraft lets a term have several leaders, one after another: a leader is named by term and node, and a node may
//! move its vote to a candidate with a greater number. So no two nodes can have the same name of a leader; what can
//! happen is that a node takes up its own again after a restart, and gives numbers of lost entries to others.

use std::collections::BTreeMap;

use crate::invariants::{Invariant, NodeView, running};

/// In which life a node led in which term.
#[derive(Debug, Default)]
pub struct ElectionSafety {
    leaders: BTreeMap<(u64, u64), u32>,
}

impl Invariant for ElectionSafety {
    fn name(&self) -> &'static str {
        "election safety"
    }

    fn check(&mut self, nodes: &[NodeView]) -> Result<(), String> {
        for (node, probe) in running(nodes) {
            // A node that has just moved its vote acts as a leader no more.
            if !probe.leads || probe.voted_for != node.node {
                continue;
            }
            let elected = (probe.term, node.node);
            match self.leaders.get(&elected) {
                Some(life) if *life == node.life => continue,
                Some(life) => {
                    return Err(format!(
                        "node {} led in term {} in its life {life}, and does again in its life {}",
                        node.node, probe.term, node.life
                    ));
                }
                None => {}
            }
            self.leaders.insert(elected, node.life);
            for voters in &probe.voters {
                let votes = nodes.iter().filter(|other| {
                    voters.contains(&other.node) && other.durable.vote >= Some(elected)
                });
                // One that has lost its disk voted, or not: it cannot be asked.
                let lost = |voter: &&u64| nodes.iter().all(|other| other.node != **voter);
                let votes = votes.count() + voters.iter().filter(lost).count();
                if votes * 2 <= voters.len() {
                    return Err(format!(
                        "node {} leads in term {} with {votes} of {} votes on disk",
                        node.node,
                        probe.term,
                        voters.len()
                    ));
                }
            }
        }
        Ok(())
    }
}
