//! Measures write availability during partial partitions that leave a majority connected, and on
//! a wide-area network.

use std::time::Duration;

use crate::sim::cluster::{SimCluster, SimNode};
use crate::sim::process::NodeOptions;
use crate::sim::trace::Trace;

/// Simulated duration of the partition, and of the observation period after it heals.
const PARTITION_DURATION: Duration = Duration::from_secs(6);
/// Time allowed for a new cluster to elect a leader and accept writes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// A partial partition of three nodes. At least two nodes can always reach each other in both
/// directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionKind {
    /// The leader can send but not receive.
    LeaderCannotReceive,
    /// The leader can receive but not send.
    LeaderCannotSend,
    /// One follower can send but not receive.
    FollowerCannotReceive,
    /// One follower can receive but not send.
    FollowerCannotSend,
    /// The leader and one follower cannot reach each other. The other follower reaches both.
    LeaderLink,
    /// Messages from one follower to the leader are dropped. All other links work.
    FollowerToLeader,
    /// The followers cannot reach each other. The leader reaches both.
    FollowerLink,
}

/// All partition kinds.
pub const PARTITION_KINDS: [PartitionKind; 7] = [
    PartitionKind::LeaderCannotReceive,
    PartitionKind::LeaderCannotSend,
    PartitionKind::FollowerCannotReceive,
    PartitionKind::FollowerCannotSend,
    PartitionKind::LeaderLink,
    PartitionKind::FollowerToLeader,
    PartitionKind::FollowerLink,
];

impl PartitionKind {
    /// Returns the `(from, to)` links to drop and the nodes whose clients should still be served.
    fn links(
        self,
        leader: usize,
        first: usize,
        second: usize,
    ) -> (Vec<(usize, usize)>, Vec<usize>) {
        match self {
            Self::LeaderCannotReceive => {
                (vec![(first, leader), (second, leader)], vec![first, second])
            }
            Self::LeaderCannotSend => {
                (vec![(leader, first), (leader, second)], vec![first, second])
            }
            Self::FollowerCannotReceive => {
                (vec![(leader, first), (second, first)], vec![leader, second])
            }
            Self::FollowerCannotSend => {
                (vec![(first, leader), (first, second)], vec![leader, second])
            }
            Self::LeaderLink => (
                vec![(leader, first), (first, leader)],
                vec![leader, first, second],
            ),
            Self::FollowerToLeader => (vec![(first, leader)], vec![leader, first, second]),
            Self::FollowerLink => (
                vec![(first, second), (second, first)],
                vec![leader, first, second],
            ),
        }
    }
}

/// Returns the longest time without an acknowledged write on any node that should stay available.
/// Measures from the start of the partition until some time after it heals.
///
/// # Errors
/// Fails if the cluster does not start or a process exits.
pub fn max_write_gap(seed: u64, kind: PartitionKind) -> Result<Duration, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = wait_for_leader(&mut cluster)?;
    let (links, available) = kind.links(leader, (leader + 1) % 3, (leader + 2) % 3);
    let name = |node_index: usize| format!("n{}", node_index + 1);
    for (from, to) in &links {
        cluster.sim().partition_oneway(name(*from), name(*to));
    }
    let mut gaps = WriteGaps::new(&cluster, available);
    let heal_at = cluster.elapsed() + PARTITION_DURATION;
    gaps.run_until(&mut cluster, heal_at)?;
    for (from, to) in &links {
        cluster.sim().repair_oneway(name(*from), name(*to));
    }
    gaps.run_until(&mut cluster, heal_at + PARTITION_DURATION)?;
    Ok(gaps.max_gap)
}

/// Returns the longest time without an acknowledged write after one follower restarts while the
/// other has been down for some time.
///
/// # Errors
/// Fails if the cluster does not start or a process exits.
pub fn max_write_gap_after_restart(seed: u64) -> Result<Duration, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = wait_for_leader(&mut cluster)?;
    let first = (leader + 1) % 3;
    let second = (leader + 2) % 3;
    cluster.crash(second);
    let restart_at = cluster.elapsed() + PARTITION_DURATION;
    WriteGaps::new(&cluster, Vec::new()).run_until(&mut cluster, restart_at)?;
    cluster.crash(first);
    cluster.restart(first);
    let mut gaps = WriteGaps::new(&cluster, vec![leader, first]);
    gaps.run_until(&mut cluster, restart_at + PARTITION_DURATION)?;
    Ok(gaps.max_gap)
}

/// Counts leader changes while one follower repeatedly goes down for a short time, with no other
/// faults.
///
/// # Errors
/// Fails if the cluster does not start or a process exits.
pub fn count_leader_changes(seed: u64) -> Result<u64, String> {
    let mut cluster = SimCluster::start(seed, 3, 0, 2, Trace::new(false));
    let leader = wait_for_leader(&mut cluster)?;
    let follower = (leader + 1) % 3;
    let before = highest_term(&cluster);
    for round in 0..10 {
        let until =
            |cluster: &SimCluster, millis| cluster.elapsed() + Duration::from_millis(millis);
        cluster.crash(follower);
        let restart_at = until(&cluster, 800 + 50 * round);
        WriteGaps::new(&cluster, Vec::new()).run_until(&mut cluster, restart_at)?;
        cluster.restart(follower);
        let settled_at = until(&cluster, 1500);
        WriteGaps::new(&cluster, Vec::new()).run_until(&mut cluster, settled_at)?;
    }
    Ok(highest_term(&cluster) - before)
}

/// Conditions for a cluster with default timeouts. It must keep a leader that can write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deployment {
    /// All nodes are 300 ms apart, with jitter and 1 % loss.
    ThreeRegions,
    /// One follower is 300 ms from the others.
    DistantFollower,
    /// The leader is 300 ms from the others.
    DistantLeader,
    /// The leader's fsync takes up to 5 s.
    SlowLeaderDisk,
    /// The leader has only its reserved disk space left.
    FullLeaderDisk,
    /// The leader's fsync does not return.
    StalledLeaderDisk,
}

/// Runs a cluster with default timeouts for a minute. Returns the number of elections and the
/// fewest writes that a node with a working disk acknowledged in that time. The clients also read,
/// and wait for each response.
///
/// # Errors
/// Fails if the cluster does not start or a process exits.
pub fn run_deployment(seed: u64, deployment: Deployment) -> Result<(u64, u64), String> {
    let options = NodeOptions {
        default_settings: true,
        ..NodeOptions::default()
    };
    let mut cluster = SimCluster::start_with(seed, 3, 0, 2, Trace::new(false), options);
    let name = |node_index: usize| format!("n{}", node_index % 3 + 1);
    let faults = cluster.packet_faults.clone();
    let round_trip = Duration::from_millis(300);
    if deployment == Deployment::ThreeRegions {
        faults.set_delays((0..3).map(|node| (name(node), round_trip / 2)));
        let jitter = Duration::from_millis(50);
        cluster.sim().set_max_message_latency(jitter);
    }
    let leader = wait_for_leader(&mut cluster)?;
    match deployment {
        Deployment::ThreeRegions => faults.set(0.01, 0.0),
        Deployment::DistantFollower => faults.set_delays([(name(leader + 1), round_trip)]),
        Deployment::DistantLeader => faults.set_delays([(name(leader), round_trip)]),
        Deployment::SlowLeaderDisk => {
            let leader = cluster.nodes.get(leader);
            leader.inspect(|node| node.machine.set_sync_latency(Duration::from_secs(5)));
        }
        Deployment::FullLeaderDisk => {
            let leader = cluster.nodes.get(leader);
            leader.inspect(|node| node.machine.set_low_space(true));
        }
        Deployment::StalledLeaderDisk => {
            let leader = cluster.nodes.get(leader);
            leader.inspect(|node| node.machine.set_sync_latency(Duration::from_secs(1 << 20)));
        }
    }
    let has_failed = matches!(
        deployment,
        Deployment::FullLeaderDisk | Deployment::StalledLeaderDisk
    );
    let writes = |cluster: &SimCluster| -> Vec<u64> {
        let nodes = cluster.nodes.iter().enumerate();
        nodes
            .filter(|(node_index, _)| !has_failed || *node_index != leader)
            .map(|(_, node)| node.handle.acknowledged_writes())
            .collect()
    };
    let term = highest_term(&cluster);
    let before = writes(&cluster);
    let end = cluster.elapsed() + Duration::from_secs(60);
    WriteGaps::new(&cluster, Vec::new()).run_until(&mut cluster, end)?;
    let written = writes(&cluster).into_iter().zip(before);
    let fewest = written.map(|(after, before)| after - before).min();
    Ok((highest_term(&cluster) - term, fewest.unwrap_or(0)))
}

fn highest_term(cluster: &SimCluster) -> u64 {
    let probes = cluster.nodes.iter().filter_map(SimNode::probe);
    probes.map(|probe| probe.term).max().unwrap_or(0)
}

/// Waits until every node has acknowledged a write, and returns the index of the leader.
fn wait_for_leader(cluster: &mut SimCluster) -> Result<usize, String> {
    while cluster.elapsed() < STARTUP_TIMEOUT {
        cluster.step()?;
        let all_serving = cluster
            .nodes
            .iter()
            .all(|node| node.handle.acknowledged_writes() > 0);
        let is_leader = |node: &SimNode| node.probe().is_some_and(|probe| probe.is_leader);
        if let Some(leader) = cluster.nodes.iter().position(is_leader)
            && all_serving
        {
            return Ok(leader);
        }
    }
    Err(format!(
        "not all nodes accepted writes within {STARTUP_TIMEOUT:?}"
    ))
}

/// Tracks the longest gap between acknowledged writes on a set of nodes.
struct WriteGaps {
    /// Node index, acknowledged writes so far, and time of the last one.
    nodes: Vec<(usize, u64, Duration)>,
    max_gap: Duration,
}

impl WriteGaps {
    fn new(cluster: &SimCluster, nodes: Vec<usize>) -> Self {
        let now = cluster.elapsed();
        Self {
            nodes: nodes
                .into_iter()
                .map(|node_index| (node_index, 0, now))
                .collect(),
            max_gap: Duration::ZERO,
        }
    }

    fn run_until(&mut self, cluster: &mut SimCluster, end: Duration) -> Result<(), String> {
        while cluster.elapsed() < end {
            cluster.step()?;
            let now = cluster.elapsed();
            for (node_index, last_writes, since) in &mut self.nodes {
                let node = cluster.nodes.get(*node_index);
                let writes = node.map_or(0, |node| node.handle.acknowledged_writes());
                self.max_gap = self.max_gap.max(now - *since);
                if writes != *last_writes {
                    (*last_writes, *since) = (writes, now);
                }
            }
            if let Some((_, reason)) = cluster.exited().first() {
                return Err(reason.clone());
            }
        }
        Ok(())
    }
}
