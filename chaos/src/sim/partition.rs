//! Waits of clients while some links are cut and a majority of nodes still reach one another.

use std::time::Duration;

use crate::sim::cluster::{SimCluster, SimNode};
use crate::sim::trace::Trace;

/// Time for which the links are cut, and for which they are whole again; simulated.
const CUT: Duration = Duration::from_secs(6);
/// In which a new cluster has elected a leader and takes writes.
const START: Duration = Duration::from_secs(10);

/// Links that are cut among three nodes. In each case two nodes at least reach each other both ways.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionKind {
    /// The leader hears nobody, but all hear it.
    DeafLeader,
    /// The leader hears all, but nobody hears it.
    MuteLeader,
    /// A follower hears nobody, but all hear it.
    DeafFollower,
    /// A follower hears all, but nobody hears it.
    MuteFollower,
    /// The leader and a follower do not reach each other; the other follower reaches both.
    LeaderLink,
    /// The leader does not hear a follower, which hears it; the other follower reaches both.
    Unheard,
    /// The followers do not reach each other; the leader reaches both.
    FollowerLink,
}

/// All of them.
pub const CUTS: [PartitionKind; 7] = [
    PartitionKind::DeafLeader,
    PartitionKind::MuteLeader,
    PartitionKind::DeafFollower,
    PartitionKind::MuteFollower,
    PartitionKind::LeaderLink,
    PartitionKind::Unheard,
    PartitionKind::FollowerLink,
];

impl PartitionKind {
    /// From whom to whom nothing arrives, and whose clients should be served.
    fn of(self, leader: usize, one: usize, other: usize) -> (Vec<(usize, usize)>, Vec<usize>) {
        match self {
            Self::DeafLeader => (vec![(one, leader), (other, leader)], vec![one, other]),
            Self::MuteLeader => (vec![(leader, one), (leader, other)], vec![one, other]),
            Self::DeafFollower => (vec![(leader, one), (other, one)], vec![leader, other]),
            Self::MuteFollower => (vec![(one, leader), (one, other)], vec![leader, other]),
            Self::LeaderLink => (vec![(leader, one), (one, leader)], vec![leader, one, other]),
            Self::Unheard => (vec![(one, leader)], vec![leader, one, other]),
            Self::FollowerLink => (vec![(one, other), (other, one)], vec![leader, one, other]),
        }
    }
}

/// The longest time in which clients of a node that should be served had no write acknowledged, from the cut until a
/// while after it was mended.
///
/// # Errors
/// When the cluster does not start, or a process ends.
pub fn longest(seed: u64, cut: PartitionKind) -> Result<Duration, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = leader(&mut cluster)?;
    let (cuts, served) = cut.of(leader, (leader + 1) % 3, (leader + 2) % 3);
    let name = |number: usize| format!("n{}", number + 1);
    for (from, to) in &cuts {
        cluster.sim().partition_oneway(name(*from), name(*to));
    }
    let mut waits = Waits::new(&cluster, served);
    let mended = cluster.elapsed() + CUT;
    waits.follow(&mut cluster, mended)?;
    for (from, to) in &cuts {
        cluster.sim().repair_oneway(name(*from), name(*to));
    }
    waits.follow(&mut cluster, mended + CUT)?;
    Ok(waits.longest)
}

/// The longest time in which clients of a node had no write acknowledged, from the restart of a follower while the other
/// one has been down for a while.
///
/// # Errors
/// When the cluster does not start, or a process ends.
pub fn after_restart(seed: u64) -> Result<Duration, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = leader(&mut cluster)?;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.crash(other);
    let down = cluster.elapsed() + CUT;
    Waits::new(&cluster, Vec::new()).follow(&mut cluster, down)?;
    cluster.crash(one);
    cluster.restart(one);
    let mut waits = Waits::new(&cluster, vec![leader, one]);
    waits.follow(&mut cluster, down + CUT)?;
    Ok(waits.longest)
}

/// Counts how often leadership moves while a follower is down for a moment, again and again, and nothing else is wrong.
///
/// # Errors
/// When the cluster does not start, or a process ends.
pub fn moves(seed: u64) -> Result<u64, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = leader(&mut cluster)?;
    let follower = (leader + 1) % 3;
    let before = term(&cluster);
    for time in 0..10 {
        let until =
            |cluster: &SimCluster, millis| cluster.elapsed() + Duration::from_millis(millis);
        cluster.crash(follower);
        let back = until(&cluster, 800 + 50 * time);
        Waits::new(&cluster, Vec::new()).follow(&mut cluster, back)?;
        cluster.restart(follower);
        let settled = until(&cluster, 1500);
        Waits::new(&cluster, Vec::new()).follow(&mut cluster, settled)?;
    }
    Ok(term(&cluster) - before)
}

fn term(cluster: &SimCluster) -> u64 {
    let probes = cluster.nodes.iter().filter_map(SimNode::probe);
    probes.map(|probe| probe.term).max().unwrap_or(0)
}

/// Returns the number of the leader, once clients of all nodes are served.
fn leader(cluster: &mut SimCluster) -> Result<usize, String> {
    while cluster.elapsed() < START {
        cluster.step()?;
        let served = cluster.nodes.iter().all(|node| node.seat.served() > 0);
        let leads = |node: &SimNode| node.probe().is_some_and(|probe| probe.leads);
        if let Some(leader) = cluster.nodes.iter().position(leads).filter(|_| served) {
            return Ok(leader);
        }
    }
    Err(format!("not all nodes take writes within {START:?}"))
}

/// Waits of clients of some nodes for the next acknowledged write.
struct Waits {
    /// Node, writes so far, since when.
    nodes: Vec<(usize, u64, Duration)>,
    longest: Duration,
}

impl Waits {
    fn new(cluster: &SimCluster, nodes: Vec<usize>) -> Self {
        let now = cluster.elapsed();
        Self {
            nodes: nodes.into_iter().map(|number| (number, 0, now)).collect(),
            longest: Duration::ZERO,
        }
    }

    fn follow(&mut self, cluster: &mut SimCluster, end: Duration) -> Result<(), String> {
        while cluster.elapsed() < end {
            cluster.step()?;
            let now = cluster.elapsed();
            for (number, known, since) in &mut self.nodes {
                let node = cluster.nodes.get(*number);
                let served = node.map_or(0, |node| node.seat.served());
                self.longest = self.longest.max(now - *since);
                if served != *known {
                    (*known, *since) = (served, now);
                }
            }
            if let Some((_, reason)) = cluster.ended().first() {
                return Err(reason.clone());
            }
        }
        Ok(())
    }
}
