//! Election Safety (Raft §5.2): a leader was elected by a majority whose votes are on disk, and it
//! leads a term in only one incarnation.
//!
//! openraft allows several successive leaders in one term. A leader ID is a term and a node, and a
//! node may move its vote to a candidate with a higher ID. Two nodes therefore never share a leader
//! ID. The remaining risk is that a node resumes its leader ID after a restart and reuses the
//! indexes of lost entries.

use std::collections::BTreeMap;

use crate::invariants::{Invariant, NodeView, running};

/// Checker that records the incarnation in which each node led each term.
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
            // A node that has just voted for another node no longer acts as leader.
            if !probe.is_leader || probe.voted_for != node.node {
                continue;
            }
            let leader_id = (probe.term, node.node);
            match self.leaders.get(&leader_id) {
                Some(incarnation) if *incarnation == node.incarnation => continue,
                Some(incarnation) => {
                    return Err(format!(
                        "node {} led term {} in incarnation {incarnation} and leads it again in incarnation {}",
                        node.node, probe.term, node.incarnation
                    ));
                }
                None => {}
            }
            self.leaders.insert(leader_id, node.incarnation);
            for voters in &probe.voters {
                let votes = nodes.iter().filter(|other| {
                    voters.contains(&other.node) && other.durable.vote >= Some(leader_id)
                });
                // The vote of a node that lost its disk is unknown, so count it as granted.
                let lost_disk = |voter: &&u64| nodes.iter().all(|other| other.node != **voter);
                let votes = votes.count() + voters.iter().filter(lost_disk).count();
                if votes * 2 <= voters.len() {
                    return Err(format!(
                        "node {} leads term {} with only {votes} of {} votes on disk",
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
