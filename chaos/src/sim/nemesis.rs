//! Schedules network, host and Raft timing faults from the seed of a run.

mod fault;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jiff::SignedDuration;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use torii_store::sim::simulated::{HostImage, RaftTrigger, SimHost};

use crate::sim::cluster::SimCluster;

pub use crate::sim::nemesis::fault::{FAULTS, Fault};

/// Maximum number of nodes in a simulated cluster.
pub(super) const MAX_NODES: usize = 7;

/// Maximum number of disk images to keep.
const MAX_SAVED_IMAGES: usize = 6;

/// A scheduled action that ends a fault.
#[derive(Clone, Debug)]
enum Recovery {
    Repair(usize, usize),
    Release(usize, usize),
    Delay,
    WideArea,
    Packets,
    Restart(usize),
    FastDisk(usize),
    FreeSpace(usize),
}

/// A saved image of a node's disks.
#[derive(Debug)]
struct SavedImage {
    node_index: usize,
    /// ID of the node when the image was taken.
    id: u64,
    /// IDs of the voters when the image was taken.
    voters: Vec<u64>,
    image: HostImage,
}

/// Injects random faults and schedules their recovery.
#[derive(Debug)]
pub struct Nemesis {
    rng: SmallRng,
    enabled_faults: Vec<Fault>,
    next_injection: Duration,
    /// Next time to reconcile the voters.
    next_reconcile: Duration,
    recoveries: BTreeMap<(Duration, u64), Recovery>,
    sequence: u64,
    /// Oldest first.
    images: VecDeque<SavedImage>,
    /// Number of injections of each fault.
    pub injected: BTreeMap<Fault, u64>,
}

impl Nemesis {
    /// Creates a nemesis that uses a random subset of `faults`. Enabling all faults together would
    /// hide bugs that a combination of two exposes.
    pub fn new(seed: u64, faults: &[Fault]) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0x6e65_6d65);
        let mut enabled_faults = faults.to_vec();
        enabled_faults.shuffle(&mut rng);
        let max = enabled_faults.len();
        if max > 3 {
            enabled_faults.truncate(rng.random_range(3..=max));
        }
        Self {
            rng,
            enabled_faults,
            next_injection: Duration::from_millis(700),
            next_reconcile: Duration::ZERO,
            recoveries: BTreeMap::new(),
            sequence: 0,
            images: VecDeque::new(),
            injected: BTreeMap::new(),
        }
    }

    /// Runs the recoveries that are due at the current simulated time, then injects a fault if one
    /// is due.
    pub fn tick(&mut self, cluster: &mut SimCluster) {
        let now = cluster.elapsed();
        while let Some(entry) = self.recoveries.first_entry() {
            if entry.key().0 > now {
                break;
            }
            let recovery = entry.remove();
            recover(cluster, &recovery);
        }
        for node_index in self.reap_exited(cluster) {
            self.schedule(cluster, 50..800, Recovery::Restart(node_index));
        }
        if cluster.rollback_check_pending() {
            return;
        }
        self.reconcile_voters(cluster);
        if now < self.next_injection {
            return;
        }
        if self.is_enabled(Fault::StaleDisk) {
            self.save_image(cluster);
        }
        self.next_injection = now + Duration::from_millis(self.rng.random_range(20..700));
        // Favor membership changes if the cluster can grow to seven, or the run would end before it
        // gets there.
        let force_churn = cluster.nodes.len() == MAX_NODES && self.rng.random_bool(0.3);
        let fault = if force_churn {
            Some(Fault::Churn)
        } else {
            self.enabled_faults.choose(&mut self.rng).copied()
        };
        if let Some(fault) = fault
            && self.inject(cluster, fault)
        {
            *self.injected.entry(fault).or_default() += 1;
        }
    }

    /// Returns whether `fault` is enabled in this run.
    pub fn is_enabled(&self, fault: Fault) -> bool {
        self.enabled_faults.contains(&fault)
    }

    /// Cleans up processes that stopped on their own and returns their indexes. A stop that no disk
    /// fault explains is a violation.
    fn reap_exited(&mut self, cluster: &mut SimCluster) -> Vec<usize> {
        let exited = cluster.exited();
        for (node_index, reason) in &exited {
            cluster.log(format_args!("process {node_index} exited: {reason}"));
            let unusable_disk = cluster.has_unusable_disk(*node_index);
            let Some(node) = cluster.nodes.get(*node_index) else {
                continue;
            };
            let expected = if unusable_disk {
                node.disk_corrupted || node.rollback_check_pending
            } else {
                node.disk_fault_injected || node.machine.is_full()
            };
            if !expected {
                node.handle.report_violation(format!(
                    "{} exited unexpectedly: {reason}",
                    node.handle.name
                ));
            }
            cluster.crash(*node_index);
            if unusable_disk {
                cluster.replace(*node_index);
            }
        }
        exited
            .into_iter()
            .map(|(node_index, _)| node_index)
            .collect()
    }

    fn reconcile_voters(&mut self, cluster: &SimCluster) {
        if cluster.elapsed() >= self.next_reconcile {
            self.next_reconcile = cluster.elapsed() + Duration::from_millis(400);
            cluster.reconcile_voters();
        }
    }

    /// Saves a disk image of a random node.
    fn save_image(&mut self, cluster: &SimCluster) {
        let node_index = self.random_node(cluster);
        if let (Some(node), Some(voters)) =
            (cluster.nodes.get(node_index), cluster.healthy_voters())
        {
            self.images.push_back(SavedImage {
                node_index,
                id: node.member.id,
                voters,
                // An empty disk is the oldest possible image.
                image: if self.rng.random_bool(0.1) {
                    SimHost::new(0).image()
                } else {
                    node.machine.image()
                },
            });
        }
        if self.images.len() > MAX_SAVED_IMAGES {
            self.images.pop_front();
        }
    }

    /// Restores an image that was taken with the current voters. Ends all other faults first, so
    /// that the node can query every peer.
    fn restore_image(&mut self, cluster: &mut SimCluster) -> bool {
        let Some(voters) = cluster.healthy_voters() else {
            return false;
        };
        let is_compatible = |saved: &SavedImage| {
            let node = cluster.nodes.get(saved.node_index);
            saved.voters == voters && node.is_some_and(|node| node.member.id == saved.id)
        };
        let candidates: Vec<usize> = (0..self.images.len())
            .filter(|at| self.images.get(*at).is_some_and(is_compatible))
            .collect();
        let chosen = candidates.choose(&mut self.rng);
        let Some(saved) = chosen.and_then(|at| self.images.remove(*at)) else {
            return false;
        };
        self.recover_all(cluster);
        self.reap_exited(cluster);
        cluster.restore_disks(saved.node_index, &saved.image);
        for node_index in 0..cluster.nodes.len() {
            cluster.restart(node_index);
        }
        true
    }

    /// Ends all faults, restarts stopped processes and makes every node a desired voter.
    pub fn heal(&mut self, cluster: &mut SimCluster) {
        self.recover_all(cluster);
        cluster.voters = cluster.nodes.iter().map(|node| node.member.id).collect();
        self.restart_all(cluster);
    }

    /// Ends all faults, but does not restart processes that stopped on their own.
    fn recover_all(&mut self, cluster: &mut SimCluster) {
        let recoveries = std::mem::take(&mut self.recoveries);
        for recovery in recoveries.values() {
            recover(cluster, recovery);
        }
        for node_index in 0..cluster.nodes.len() {
            recover(cluster, &Recovery::FastDisk(node_index));
            recover(cluster, &Recovery::FreeSpace(node_index));
            for other in 0..node_index {
                recover(cluster, &Recovery::Release(node_index, other));
                recover(cluster, &Recovery::Repair(node_index, other));
            }
        }
        recover(cluster, &Recovery::Packets);
        recover(cluster, &Recovery::Delay);
        recover(cluster, &Recovery::WideArea);
    }

    /// Restarts every process that is down or has stopped on its own.
    pub fn restart_all(&mut self, cluster: &mut SimCluster) {
        self.reap_exited(cluster);
        for node_index in 0..cluster.nodes.len() {
            cluster.restart(node_index);
        }
        self.reconcile_voters(cluster);
    }

    fn schedule(&mut self, cluster: &SimCluster, millis: std::ops::Range<u64>, recovery: Recovery) {
        let at = cluster.elapsed() + Duration::from_millis(self.rng.random_range(millis));
        self.sequence += 1;
        self.recoveries.insert((at, self.sequence), recovery);
    }

    fn random_node(&mut self, cluster: &SimCluster) -> usize {
        self.rng.random_range(0..cluster.nodes.len())
    }

    fn random_pair(&mut self, cluster: &SimCluster) -> (usize, usize) {
        let first = self.random_node(cluster);
        let second = (first + self.rng.random_range(1..cluster.nodes.len())) % cluster.nodes.len();
        (first, second)
    }

    /// Picks the next number of voters. Clusters of seven nodes cycle through three, five and
    /// seven. Others use a random number.
    fn next_voter_count(&mut self, cluster: &SimCluster) -> usize {
        let max = cluster.nodes.len();
        match cluster.voters.len() {
            _ if max < MAX_NODES => self.rng.random_range(max.min(3)..=max),
            current if current + 2 <= max => current + 2,
            _ => 3,
        }
    }

    fn inject(&mut self, cluster: &mut SimCluster, fault: Fault) -> bool {
        cluster.log(format_args!("fault: {fault:?}"));
        match fault {
            Fault::Partition => {
                let mut order: Vec<usize> = (0..cluster.nodes.len()).collect();
                order.shuffle(&mut self.rng);
                let (cut, rest) = order.split_at(self.rng.random_range(1..order.len()));
                for (&first, &other) in cut
                    .iter()
                    .flat_map(|first| rest.iter().map(move |other| (first, other)))
                {
                    self.partition(cluster, first, other);
                }
            }
            Fault::Link => {
                let (first, second) = self.random_pair(cluster);
                self.partition(cluster, first, second);
            }
            Fault::OneWay => {
                let (from, to) = self.random_pair(cluster);
                self.partition_one_way(cluster, from, to);
            }
            Fault::DropInbound => {
                let node = self.random_node(cluster);
                for other in (0..cluster.nodes.len()).filter(|other| *other != node) {
                    self.partition_one_way(cluster, other, node);
                }
            }
            Fault::DropOutbound => {
                let node = self.random_node(cluster);
                for other in (0..cluster.nodes.len()).filter(|other| *other != node) {
                    self.partition_one_way(cluster, node, other);
                }
            }
            Fault::Hold => {
                let (first, other) = self.random_pair(cluster);
                let a = node_name(cluster, first);
                let b = node_name(cluster, other);
                cluster.log(format_args!("holding messages between {a} and {b}"));
                cluster.sim().hold(a.as_str(), b.as_str());
                self.schedule(cluster, 50..1200, Recovery::Release(first, other));
            }
            Fault::Delay => {
                let max_latency = self.rng.random_range(10..150);
                cluster
                    .sim()
                    .set_max_message_latency(Duration::from_millis(max_latency));
                self.schedule(cluster, 200..2000, Recovery::Delay);
            }
            Fault::WideArea => {
                let round_trip = Duration::from_millis(self.rng.random_range(10..70));
                let delays = if self.rng.random_bool(0.5) {
                    let distant = self.random_pair(cluster).0;
                    vec![(node_name(cluster, distant), round_trip)]
                } else {
                    let nodes = 0..cluster.nodes.len();
                    nodes
                        .map(|node| (node_name(cluster, node), round_trip / 2))
                        .collect()
                };
                cluster.log(format_args!("wide-area delays: {delays:?}"));
                cluster.packet_faults.set_delays(delays);
                self.schedule(cluster, 500..4000, Recovery::WideArea);
            }
            Fault::Loss => {
                cluster
                    .packet_faults
                    .set(self.rng.random_range(0.02..0.4), 0.0);
                self.schedule(cluster, 200..2500, Recovery::Packets);
            }
            Fault::Duplicate => {
                cluster
                    .packet_faults
                    .set(0.01, self.rng.random_range(0.05..0.6));
                self.schedule(cluster, 200..2500, Recovery::Packets);
            }
            Fault::Crash => {
                let node_index = self.random_node(cluster);
                cluster.crash(node_index);
                self.schedule(cluster, 1..1500, Recovery::Restart(node_index));
            }
            Fault::PowerLoss => {
                for node_index in 0..cluster.nodes.len() {
                    cluster.crash(node_index);
                    self.schedule(cluster, 1..1000, Recovery::Restart(node_index));
                }
            }
            Fault::SlowDisk => {
                let node_index = self.random_node(cluster);
                let latency = Duration::from_millis(self.rng.random_range(5..300));
                let name = node_name(cluster, node_index);
                let node = cluster.nodes.get(node_index);
                node.inspect(|node| node.machine.set_sync_latency(latency));
                cluster.log(format_args!("disk latency of {name} is up to {latency:?}"));
                self.schedule(cluster, 200..3000, Recovery::FastDisk(node_index));
            }
            Fault::FailedSync => {
                let node_index = self.random_node(cluster);
                if let Some(node) = cluster.nodes.get_mut(node_index) {
                    node.machine.fail_next_sync();
                    node.disk_fault_injected = true;
                }
            }
            Fault::FullDisk => {
                let node_index = self.random_node(cluster);
                // As long as reserved space is left, no process may stop.
                let completely_full = self.rng.random_bool(0.3);
                if let Some(node) = cluster.nodes.get_mut(node_index) {
                    node.machine.set_low_space(true);
                    node.machine.set_full(completely_full);
                    node.disk_fault_injected |= completely_full;
                }
                self.schedule(cluster, 100..1500, Recovery::FreeSpace(node_index));
            }
            Fault::ClockJump => {
                let node_index = self.random_node(cluster);
                let jump = SignedDuration::from_secs(self.rng.random_range(-100_000..100_000));
                if let Some(node) = cluster.nodes.get_mut(node_index) {
                    node.clock_offset += jump;
                }
            }
            Fault::Election => {
                let node_index = self.random_node(cluster);
                cluster.trigger(node_index, RaftTrigger::Elect);
            }
            Fault::TransferLeader => {
                let node_index = self.random_node(cluster);
                cluster.transfer_leader(node_index);
            }
            Fault::Snapshot => {
                let node_index = self.random_node(cluster);
                cluster.trigger(node_index, RaftTrigger::Snapshot);
            }
            Fault::Churn => {
                let ids: Vec<u64> = cluster.nodes.iter().map(|node| node.member.id).collect();
                let voters = self.next_voter_count(cluster);
                cluster.voters = ids.sample(&mut self.rng, voters).copied().collect();
                cluster.log(format_args!("desired voters: {:?}", cluster.voters));
            }
            Fault::BitRot => {
                let node_index = self.random_node(cluster);
                self.schedule(cluster, 1..1000, Recovery::Restart(node_index));
                return cluster.corrupt_disk(node_index);
            }
            Fault::StaleDisk => return self.restore_image(cluster),
            Fault::Purge => {
                let node_index = self.random_node(cluster);
                let probe = cluster.nodes.get(node_index).and_then(|node| node.probe());
                if let Some(snapshot) = probe.and_then(|probe| probe.snapshot) {
                    cluster.trigger(node_index, RaftTrigger::Purge(snapshot.index));
                }
            }
        }
        true
    }

    fn partition_one_way(&mut self, cluster: &mut SimCluster, from: usize, to: usize) {
        let a = node_name(cluster, from);
        let b = node_name(cluster, to);
        cluster.log(format_args!("one-way partition from {a} to {b}"));
        cluster.sim().partition_oneway(a.as_str(), b.as_str());
        self.schedule(cluster, 100..2500, Recovery::Repair(from, to));
    }

    fn partition(&mut self, cluster: &mut SimCluster, first: usize, second: usize) {
        let a = node_name(cluster, first);
        let b = node_name(cluster, second);
        cluster.log(format_args!("partition between {a} and {b}"));
        cluster.sim().partition(a.as_str(), b.as_str());
        self.schedule(cluster, 100..2500, Recovery::Repair(first, second));
    }
}

fn node_name(cluster: &SimCluster, node_index: usize) -> String {
    let node = cluster.nodes.get(node_index);
    node.map(|node| node.member.name.clone())
        .unwrap_or_default()
}

fn recover(cluster: &mut SimCluster, recovery: &Recovery) {
    match *recovery {
        Recovery::Repair(first, second) => {
            let a = node_name(cluster, first);
            let b = node_name(cluster, second);
            cluster.sim().repair(a.as_str(), b.as_str());
        }
        Recovery::Release(first, second) => {
            let a = node_name(cluster, first);
            let b = node_name(cluster, second);
            cluster.sim().release(a.as_str(), b.as_str());
        }
        Recovery::Delay => cluster
            .sim()
            .set_max_message_latency(Duration::from_millis(6)),
        Recovery::WideArea => cluster.packet_faults.set_delays([]),
        Recovery::Packets => cluster.packet_faults.set(0.0, 0.0),
        Recovery::Restart(node_index) => cluster.restart(node_index),
        Recovery::FastDisk(node_index) => {
            let node = cluster.nodes.get(node_index);
            node.inspect(|node| node.machine.set_sync_latency(Duration::from_millis(2)));
        }
        Recovery::FreeSpace(node_index) => {
            let node = cluster.nodes.get(node_index);
            node.inspect(|node| {
                node.machine.set_low_space(false);
                node.machine.set_full(false);
            });
        }
    }
}
