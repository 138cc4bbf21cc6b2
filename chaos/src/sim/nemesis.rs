//! Faults of a run, drawn from its seed: in the network, in the machines, and in Raft's own timing.

mod fault;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jiff::SignedDuration;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use torii_store::sim::simulated::{MachineImage, RaftTrigger, SimMachine};

use crate::sim::cluster::SimCluster;
use crate::sim::run::MOST;

pub use crate::sim::nemesis::fault::{FAULTS, Fault};

/// Copies of disks that are kept.
const COPIES: usize = 6;

/// Something that ends a fault later.
#[derive(Clone, Debug)]
enum Relief {
    Repair(usize, usize),
    Release(usize, usize),
    Delay,
    Weather,
    Restart(usize),
    FastDisk(usize),
    Space(usize),
}

/// A copy of a node's disks.
#[derive(Debug)]
struct Copy {
    number: usize,
    /// Id that the node had.
    id: u64,
    /// Ids of the voters at that time.
    voters: Vec<u64>,
    image: MachineImage,
}

/// Draws faults and their ends.
#[derive(Debug)]
pub struct Nemesis {
    random: SmallRng,
    allowed: Vec<Fault>,
    next: Duration,
    /// Time at which the voters are looked after next.
    arrange: Duration,
    reliefs: BTreeMap<(Duration, u64), Relief>,
    drawn: u64,
    /// The newest last.
    copies: VecDeque<Copy>,
    /// Number of injections of each fault.
    pub injected: BTreeMap<Fault, u64>,
}

impl Nemesis {
    /// A nemesis that knows some faults. Each run uses a random part of them: a storm of all hides what two would show.
    pub fn new(seed: u64, faults: &[Fault]) -> Self {
        let mut random = SmallRng::seed_from_u64(seed ^ 0x6e65_6d65);
        let mut allowed = faults.to_vec();
        allowed.shuffle(&mut random);
        let most = allowed.len();
        if most > 3 {
            allowed.truncate(random.random_range(3..=most));
        }
        Self {
            random,
            allowed,
            next: Duration::from_millis(700),
            arrange: Duration::ZERO,
            reliefs: BTreeMap::new(),
            drawn: 0,
            copies: VecDeque::new(),
            injected: BTreeMap::new(),
        }
    }

    /// Does what is due.
    pub fn act(&mut self, cluster: &mut SimCluster) {
        let now = cluster.elapsed();
        while let Some(entry) = self.reliefs.first_entry() {
            if entry.key().0 > now {
                break;
            }
            let relief = entry.remove();
            relieve(cluster, &relief);
        }
        for number in self.bury(cluster) {
            self.later(cluster, 50..800, Relief::Restart(number));
        }
        if cluster.doubtful() {
            return;
        }
        self.arrange(cluster);
        if now < self.next {
            return;
        }
        if self.may(Fault::OldCopy) {
            self.copy(cluster);
        }
        self.next = now + Duration::from_millis(self.random.random_range(20..700));
        // A cluster that may grow to seven has no time to wait for its turn.
        let grows = cluster.nodes.len() == MOST && self.random.random_bool(0.3);
        let fault = match grows {
            true => Some(Fault::Churn),
            false => self.allowed.choose(&mut self.random).copied(),
        };
        if let Some(fault) = fault
            && self.inject(cluster, fault)
        {
            *self.injected.entry(fault).or_default() += 1;
        }
    }

    /// Whether a fault may happen in this run.
    pub fn may(&self, fault: Fault) -> bool {
        self.allowed.contains(&fault)
    }

    /// Takes processes away that have ended by themselves, and says which. They end for their disks only.
    fn bury(&mut self, cluster: &mut SimCluster) -> Vec<usize> {
        let ended = cluster.ended();
        for (number, reason) in &ended {
            cluster.note(format_args!("process {number} has ended: {reason}"));
            let damaged = cluster.damaged(*number);
            let Some(node) = cluster.nodes.get(*number) else {
                continue;
            };
            let expected = if damaged {
                node.rotten || node.doubtful
            } else {
                node.disk_hurt || node.machine.full()
            };
            if !expected {
                node.seat
                    .object(format!("{} ended by itself: {reason}", node.seat.name));
            }
            cluster.crash(*number);
            if damaged {
                cluster.replace(*number);
            }
        }
        ended.into_iter().map(|(number, _)| number).collect()
    }

    fn arrange(&mut self, cluster: &SimCluster) {
        if cluster.elapsed() >= self.arrange {
            self.arrange = cluster.elapsed() + Duration::from_millis(400);
            cluster.arrange();
        }
    }

    /// Copies the disks of some node.
    fn copy(&mut self, cluster: &SimCluster) {
        let number = self.node(cluster);
        if let (Some(node), Some(voters)) = (cluster.nodes.get(number), cluster.whole()) {
            self.copies.push_back(Copy {
                number,
                id: node.member.id,
                voters,
                // The oldest copy of all has nothing on it.
                image: if self.random.random_bool(0.1) {
                    SimMachine::new(0).image()
                } else {
                    node.machine.image()
                },
            });
        }
        if self.copies.len() > COPIES {
            self.copies.pop_front();
        }
    }

    /// Puts a copy back that was made when the same nodes voted. Nothing else is wrong then: the node can ask all others.
    fn put_back(&mut self, cluster: &mut SimCluster) -> bool {
        let Some(voters) = cluster.whole() else {
            return false;
        };
        let same = |copy: &Copy| {
            let node = cluster.nodes.get(copy.number);
            copy.voters == voters && node.is_some_and(|node| node.member.id == copy.id)
        };
        let fitting: Vec<usize> = (0..self.copies.len())
            .filter(|at| self.copies.get(*at).is_some_and(same))
            .collect();
        let chosen = fitting.choose(&mut self.random);
        let Some(copy) = chosen.and_then(|at| self.copies.remove(*at)) else {
            return false;
        };
        self.relieve_all(cluster);
        self.bury(cluster);
        cluster.put_back(copy.number, &copy.image);
        for number in 0..cluster.nodes.len() {
            cluster.restart(number);
        }
        true
    }

    /// Ends all faults.
    pub fn calm(&mut self, cluster: &mut SimCluster) {
        self.relieve_all(cluster);
        cluster.voters = cluster.nodes.iter().map(|node| node.member.id).collect();
        self.keep_up(cluster);
    }

    /// Ends all faults but those of processes that have ended.
    fn relieve_all(&mut self, cluster: &mut SimCluster) {
        let reliefs = std::mem::take(&mut self.reliefs);
        for relief in reliefs.values() {
            relieve(cluster, relief);
        }
        for number in 0..cluster.nodes.len() {
            relieve(cluster, &Relief::FastDisk(number));
            relieve(cluster, &Relief::Space(number));
            for other in 0..number {
                relieve(cluster, &Relief::Release(number, other));
                relieve(cluster, &Relief::Repair(number, other));
            }
        }
        relieve(cluster, &Relief::Weather);
        relieve(cluster, &Relief::Delay);
    }

    /// Starts every process that is down, and those that have ended by themselves.
    pub fn keep_up(&mut self, cluster: &mut SimCluster) {
        self.bury(cluster);
        for number in 0..cluster.nodes.len() {
            cluster.restart(number);
        }
        self.arrange(cluster);
    }

    fn later(&mut self, cluster: &SimCluster, millis: std::ops::Range<u64>, relief: Relief) {
        let at = cluster.elapsed() + Duration::from_millis(self.random.random_range(millis));
        self.drawn += 1;
        self.reliefs.insert((at, self.drawn), relief);
    }

    fn node(&mut self, cluster: &SimCluster) -> usize {
        self.random.random_range(0..cluster.nodes.len())
    }

    fn pair(&mut self, cluster: &SimCluster) -> (usize, usize) {
        let one = self.node(cluster);
        let other = (one + self.random.random_range(1..cluster.nodes.len())) % cluster.nodes.len();
        (one, other)
    }

    /// Draws the number of voters to come: any, or of seven nodes three, five, seven, and three again.
    fn voters(&mut self, cluster: &SimCluster) -> usize {
        let most = cluster.nodes.len();
        match cluster.voters.len() {
            _ if most < MOST => self.random.random_range(most.min(3)..=most),
            present if present + 2 <= most => present + 2,
            _ => 3,
        }
    }

    fn inject(&mut self, cluster: &mut SimCluster, fault: Fault) -> bool {
        cluster.note(format_args!("fault: {fault:?}"));
        match fault {
            Fault::Partition => {
                let mut order: Vec<usize> = (0..cluster.nodes.len()).collect();
                order.shuffle(&mut self.random);
                let (cut, rest) = order.split_at(self.random.random_range(1..order.len()));
                for (&one, &other) in cut
                    .iter()
                    .flat_map(|one| rest.iter().map(move |other| (one, other)))
                {
                    self.cut(cluster, one, other);
                }
            }
            Fault::Link => {
                let (one, other) = self.pair(cluster);
                self.cut(cluster, one, other);
            }
            Fault::OneWay => {
                let (from, to) = self.pair(cluster);
                self.cut_one_way(cluster, from, to);
            }
            Fault::Deaf => {
                let node = self.node(cluster);
                for other in (0..cluster.nodes.len()).filter(|other| *other != node) {
                    self.cut_one_way(cluster, other, node);
                }
            }
            Fault::Mute => {
                let node = self.node(cluster);
                for other in (0..cluster.nodes.len()).filter(|other| *other != node) {
                    self.cut_one_way(cluster, node, other);
                }
            }
            Fault::Hold => {
                let (one, other) = self.pair(cluster);
                let (a, b) = (name(cluster, one), name(cluster, other));
                cluster.note(format_args!("{a} - {b} hold"));
                cluster.sim().hold(a.as_str(), b.as_str());
                self.later(cluster, 50..1200, Relief::Release(one, other));
            }
            Fault::Delay => {
                let longest = self.random.random_range(10..150);
                cluster
                    .sim()
                    .set_max_message_latency(Duration::from_millis(longest));
                self.later(cluster, 200..2000, Relief::Delay);
            }
            Fault::Loss => {
                cluster
                    .weather
                    .set(self.random.random_range(0.02..0.4), 0.0);
                self.later(cluster, 200..2500, Relief::Weather);
            }
            Fault::Double => {
                cluster
                    .weather
                    .set(0.01, self.random.random_range(0.05..0.6));
                self.later(cluster, 200..2500, Relief::Weather);
            }
            Fault::Crash => {
                let number = self.node(cluster);
                cluster.crash(number);
                self.later(cluster, 1..1500, Relief::Restart(number));
            }
            Fault::PowerLoss => {
                for number in 0..cluster.nodes.len() {
                    cluster.crash(number);
                    self.later(cluster, 1..1000, Relief::Restart(number));
                }
            }
            Fault::SlowDisk => {
                let number = self.node(cluster);
                let slowness = Duration::from_millis(self.random.random_range(5..300));
                let (name, node) = (name(cluster, number), cluster.nodes.get(number));
                node.inspect(|node| node.machine.set_slowness(slowness));
                cluster.note(format_args!("the disk of {name} takes up to {slowness:?}"));
                self.later(cluster, 200..3000, Relief::FastDisk(number));
            }
            Fault::FailedSync => {
                let number = self.node(cluster);
                if let Some(node) = cluster.nodes.get_mut(number) {
                    node.machine.fail_next_sync();
                    node.disk_hurt = true;
                }
            }
            Fault::FullDisk => {
                let number = self.node(cluster);
                // With a reserve left, no process may end.
                let entirely = self.random.random_bool(0.3);
                if let Some(node) = cluster.nodes.get_mut(number) {
                    node.machine.set_scarce(true);
                    node.machine.set_full(entirely);
                    node.disk_hurt |= entirely;
                }
                self.later(cluster, 100..1500, Relief::Space(number));
            }
            Fault::ClockJump => {
                let number = self.node(cluster);
                let jump = SignedDuration::from_secs(self.random.random_range(-100_000..100_000));
                if let Some(node) = cluster.nodes.get_mut(number) {
                    node.clock_off += jump;
                }
            }
            Fault::Election => {
                let number = self.node(cluster);
                cluster.pull(number, RaftTrigger::Elect);
            }
            Fault::HandOver => {
                let number = self.node(cluster);
                cluster.hand_over(number);
            }
            Fault::Snapshot => {
                let number = self.node(cluster);
                cluster.pull(number, RaftTrigger::Snapshot);
            }
            Fault::Churn => {
                let ids: Vec<u64> = cluster.nodes.iter().map(|node| node.member.id).collect();
                let voters = self.voters(cluster);
                cluster.voters = ids
                    .choose_multiple(&mut self.random, voters)
                    .copied()
                    .collect();
                cluster.note(format_args!("should vote: {:?}", cluster.voters));
            }
            Fault::Rot => {
                let number = self.node(cluster);
                self.later(cluster, 1..1000, Relief::Restart(number));
                return cluster.rot(number);
            }
            Fault::OldCopy => return self.put_back(cluster),
            Fault::Purge => {
                let number = self.node(cluster);
                let probe = cluster.nodes.get(number).and_then(|node| node.probe());
                if let Some(snapshot) = probe.and_then(|probe| probe.snapshot) {
                    cluster.pull(number, RaftTrigger::Purge(snapshot.index));
                }
            }
        }
        true
    }

    fn cut_one_way(&mut self, cluster: &mut SimCluster, from: usize, to: usize) {
        let (a, b) = (name(cluster, from), name(cluster, to));
        cluster.note(format_args!("{a} does not reach {b}"));
        cluster.sim().partition_oneway(a.as_str(), b.as_str());
        self.later(cluster, 100..2500, Relief::Repair(from, to));
    }

    fn cut(&mut self, cluster: &mut SimCluster, one: usize, other: usize) {
        let (a, b) = (name(cluster, one), name(cluster, other));
        cluster.note(format_args!("{a} | {b}"));
        cluster.sim().partition(a.as_str(), b.as_str());
        self.later(cluster, 100..2500, Relief::Repair(one, other));
    }
}

fn name(cluster: &SimCluster, number: usize) -> String {
    let node = cluster.nodes.get(number);
    node.map(|node| node.member.name.clone())
        .unwrap_or_default()
}

fn relieve(cluster: &mut SimCluster, relief: &Relief) {
    match *relief {
        Relief::Repair(one, other) => {
            let (a, b) = (name(cluster, one), name(cluster, other));
            cluster.sim().repair(a.as_str(), b.as_str());
        }
        Relief::Release(one, other) => {
            let (a, b) = (name(cluster, one), name(cluster, other));
            cluster.sim().release(a.as_str(), b.as_str());
        }
        Relief::Delay => cluster
            .sim()
            .set_max_message_latency(Duration::from_millis(6)),
        Relief::Weather => cluster.weather.set(0.0, 0.0),
        Relief::Restart(number) => cluster.restart(number),
        Relief::FastDisk(number) => {
            let node = cluster.nodes.get(number);
            node.inspect(|node| node.machine.set_slowness(Duration::from_millis(2)));
        }
        Relief::Space(number) => {
            let node = cluster.nodes.get(number);
            node.inspect(|node| {
                node.machine.set_scarce(false);
                node.machine.set_full(false);
            });
        }
    }
}
