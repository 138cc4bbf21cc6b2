//! A cluster in simulation: for each node a machine, and a turmoil host with the node's process.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use torii_store::sim::simulated::{LogPosition, MachineImage, NodeProbe, RaftTrigger, SimMachine};
use torii_store::{Member, Store, View};

use crate::invariants::{DurableState, NodeView};
use crate::oracle::feed::ObservedBatches;
use crate::oracle::history::Recorder;
use crate::sim::network::{PORT, PacketFaults};
use crate::sim::process::{
    DriverCommand, FinalState, NodeTask, SharedRunState, SimNodeHandle, process,
};
use crate::sim::trace::Trace;

/// Start of simulated wall clocks, in seconds of Unix time.
const BEGIN: i64 = 1_700_000_000;

/// A node.
#[derive(Debug)]
pub struct SimNode {
    /// Identity of the node, with its name in the cluster and in turmoil's name service.
    pub member: Member,
    /// Disks and clock of the node.
    pub machine: SimMachine,
    /// Process that runs on it.
    pub seat: SimNodeHandle,
    /// Whether its process runs.
    pub up: bool,
    /// Offset of its wall clock.
    pub clock_off: SignedDuration,
    /// Disk faults may have ended its present process.
    pub disk_hurt: bool,
    /// Whether what is on its disk has been damaged.
    pub rotten: bool,
    /// An old copy of its disks was put back, and it has not found out yet what that means.
    pub doubtful: bool,
    /// Number of times that an old copy was put back.
    copies: u32,
    /// Number of times that it has lost its disk.
    generation: u32,
}

/// The cluster.
pub struct SimCluster {
    sim: turmoil::Sim<'static>,
    /// Nodes of the cluster, spare ones too.
    pub nodes: Vec<SimNode>,
    /// Loss and doubling of datagrams.
    pub weather: PacketFaults,
    /// Record of what clients did.
    pub recorder: Recorder,
    /// Batches that watchers saw.
    pub batches: ObservedBatches,
    /// Trace of the run.
    pub trace: Trace,
    /// Ids of the nodes that should vote.
    pub voters: BTreeSet<u64>,
}

impl std::fmt::Debug for SimCluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimCluster")
            .field("nodes", &self.nodes)
            .finish_non_exhaustive()
    }
}

impl SimCluster {
    /// Starts `count` nodes that form a cluster, and some more that wait to be added, with so many clients on each.
    pub fn start(seed: u64, count: usize, spare: usize, clients: u32, trace: Trace) -> Self {
        Self::start_with(seed, count, spare, clients, trace, None)
    }

    /// The same, with something else that runs on each node.
    pub fn start_with(
        seed: u64,
        count: usize,
        spare: usize,
        clients: u32,
        trace: Trace,
        beside: Option<NodeTask>,
    ) -> Self {
        torii_store::sim::simulated::seed(seed);
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(std::time::UNIX_EPOCH + Duration::from_secs(BEGIN.unsigned_abs()))
            .simulation_duration(Duration::from_secs(3600))
            .tick_duration(Duration::from_millis(1))
            .min_message_latency(Duration::from_millis(0))
            .max_message_latency(Duration::from_millis(6))
            .udp_capacity(1 << 16)
            .enable_random_order()
            .build();
        let names = (1..=count + spare).map(|number| format!("n{number}"));
        let everybody: Vec<Member> = names
            .map(|name| Member::new(&name, &format!("{name}:{PORT}")))
            .collect();
        let members: Vec<Member> = everybody.iter().take(count).cloned().collect();
        let voters: BTreeSet<u64> = members.iter().map(|member| member.id).collect();
        let common = SharedRunState {
            seed,
            members,
            clients,
            beside,
            weather: PacketFaults::new(seed ^ 0x57ea),
            recorder: Recorder::default(),
            batches: ObservedBatches::default(),
            trace: trace.clone(),
        };
        let nodes: Vec<SimNode> = (1_u64..)
            .zip(everybody)
            .map(|(number, member)| SimNode {
                machine: SimMachine::new(seed.wrapping_mul(31).wrapping_add(number)),
                seat: SimNodeHandle::new(member.name.clone()),
                member,
                up: true,
                clock_off: SignedDuration::ZERO,
                disk_hurt: false,
                rotten: false,
                doubtful: false,
                copies: 0,
                generation: 0,
            })
            .collect();
        for node in &nodes {
            {
                let mut chair = node.seat.chair();
                chair.member = Some(node.member.clone());
                chair.join = !voters.contains(&node.member.id);
            }
            let (common, machine) = (common.clone(), node.machine.clone());
            let seat = node.seat.clone();
            sim.host(node.member.name.clone(), move || {
                process(common.clone(), machine.clone(), seat.clone())
            });
        }
        Self {
            sim,
            nodes,
            weather: common.weather,
            recorder: common.recorder,
            batches: common.batches,
            trace,
            voters,
        }
    }

    /// A millisecond of simulated time.
    ///
    /// # Errors
    /// When a process panicked.
    pub fn step(&mut self) -> Result<(), String> {
        let now = self.sim.elapsed();
        for node in &self.nodes {
            let offset = SignedDuration::try_from(now).unwrap_or_default() + node.clock_off;
            let begin = Timestamp::from_second(BEGIN).unwrap_or_default();
            node.machine
                .set_clock(begin.checked_add(offset).unwrap_or(begin));
        }
        self.sim.step().map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Simulated time since the start.
    pub fn elapsed(&self) -> Duration {
        self.sim.elapsed()
    }

    /// turmoil, for what it does to the network.
    pub fn sim(&mut self) -> &mut turmoil::Sim<'static> {
        &mut self.sim
    }

    /// Adds a line to the trace.
    pub fn note(&self, what: std::fmt::Arguments<'_>) {
        self.trace.line(format_args!("{:?} {what}", self.elapsed()));
    }

    /// Ends a node's process and loses what its disks had not synced.
    pub fn crash(&mut self, number: usize) {
        let Some(node) = self.nodes.get_mut(number).filter(|node| node.up) else {
            return;
        };
        node.up = false;
        node.disk_hurt = false;
        {
            let mut chair = node.seat.chair();
            chair.store = None;
            chair.orders = None;
        }
        let name = node.member.name.clone();
        self.sim.crash(name.as_str());
        let lost = self
            .nodes
            .get(number)
            .map_or(0, |node| node.machine.crash());
        self.note(format_args!("{name} crashes, {lost} changes lost"));
    }

    /// Starts a node's process again.
    pub fn restart(&mut self, number: usize) {
        let Some(node) = self.nodes.get_mut(number).filter(|node| !node.up) else {
            return;
        };
        node.up = true;
        node.disk_hurt |= node.machine.full();
        {
            let mut chair = node.seat.chair();
            chair.ended = None;
            chair.damaged = false;
        }
        let name = node.member.name.clone();
        self.note(format_args!("{name} starts"));
        self.sim.bounce(name.as_str());
    }

    /// Returns the ids of the voters. Only a leader knows; while voters change, or without one, nobody can say what a majority
    /// is.
    pub fn voting(&self) -> Option<Vec<u64>> {
        let probes = self.nodes.iter().filter_map(SimNode::probe);
        let leader = probes
            .filter(|probe| probe.leads)
            .max_by_key(|probe| probe.term)?;
        <[Vec<u64>; 1]>::try_from(leader.voters)
            .ok()
            .map(|[voters]| voters)
    }

    /// The voters, when all of them have their disks, and nothing is wrong with one: then a single node may lose its own.
    pub fn whole(&self) -> Option<Vec<u64>> {
        let healthy = |node: &SimNode| !node.rotten && !node.doubtful;
        let present: BTreeSet<u64> = self.nodes.iter().map(|node| node.member.id).collect();
        let whole = |voters: &Vec<u64>| voters.iter().all(|id| present.contains(id));
        self.voting()
            .filter(whole)
            .filter(|_| self.nodes.iter().all(healthy))
    }

    /// Puts an old copy of a node's disks back, and starts the node with it.
    pub fn put_back(&mut self, number: usize, image: &MachineImage) {
        self.crash(number);
        let Some(node) = self.nodes.get_mut(number) else {
            return;
        };
        node.machine.put_back(image);
        node.doubtful = true;
        node.copies += 1;
        let name = node.member.name.clone();
        self.note(format_args!("{name} has an old copy of its disks"));
        self.restart(number);
    }

    /// Whether a node has yet to find out what its old copy means.
    pub fn doubtful(&mut self) -> bool {
        for node in &mut self.nodes {
            node.doubtful &= !node.probe().is_some_and(|probe| probe.full);
        }
        self.nodes.iter().any(|node| node.doubtful)
    }

    /// Damages what is on a node's disk, and lets it start with that. Only when all voters have their disks: a majority
    /// must. Whether there was something to damage.
    pub fn rot(&mut self, number: usize) -> bool {
        if self.whole().is_none() {
            return false;
        }
        self.crash(number);
        let Some(node) = self.nodes.get_mut(number) else {
            return false;
        };
        node.rotten = node.machine.rot();
        node.rotten
    }

    /// A node whose disk is damaged starts again with nothing, as another node that waits to be added.
    pub fn replace(&mut self, number: usize) {
        let Some(node) = self.nodes.get_mut(number) else {
            return;
        };
        node.machine.wipe();
        node.rotten = false;
        node.doubtful = false;
        node.generation += 1;
        let old = node.member.id;
        node.member.id = torii_store::node_id(&format!("{}#{}", node.member.name, node.generation));
        {
            let mut chair = node.seat.chair();
            chair.member = Some(node.member.clone());
            chair.join = true;
        }
        if self.voters.remove(&old) {
            self.voters.insert(node.member.id);
        }
        let name = node.member.name.clone();
        self.note(format_args!("{name} has lost its disk"));
    }

    /// Whether a node refuses to serve with what is on its disk.
    pub fn damaged(&self, number: usize) -> bool {
        self.nodes
            .get(number)
            .is_some_and(|node| node.seat.chair().damaged)
    }

    /// Has a node's Raft do something now.
    pub fn pull(&self, number: usize, lever: RaftTrigger) {
        if let Some(node) = self.nodes.get(number) {
            node.seat.order(DriverCommand::Pull(lever));
        }
    }

    /// Has whoever leads give leadership to a node.
    pub fn hand_over(&self, number: usize) {
        let Some(heir) = self.nodes.get(number) else {
            return;
        };
        for node in &self.nodes {
            if node.probe().is_some_and(|probe| probe.leads) {
                node.seat.order(DriverCommand::HandOver(heir.member.id));
            }
        }
    }

    /// Has the leader bring about the voters that should be, if they are not.
    pub fn arrange(&self) {
        let members: Vec<Member> = self
            .nodes
            .iter()
            .filter(|node| self.voters.contains(&node.member.id))
            .map(|node| node.member.clone())
            .collect();
        for node in &self.nodes {
            let Some(probe) = node.probe().filter(|probe| probe.leads) else {
                continue;
            };
            let wanted = Vec::from_iter(self.voters.iter().copied());
            if probe.voters != [wanted] {
                node.seat.order(DriverCommand::Change(members.clone()));
            }
        }
    }

    /// The nodes as the invariants see them; not those whose disks are lost, or may be.
    pub fn look(&self) -> Vec<NodeView> {
        let whole = || {
            let nodes = self.nodes.iter();
            nodes.filter(|node| !node.rotten && !node.doubtful)
        };
        let index = |at: Option<LogPosition>| at.map(|at| at.index);
        let mut views: Vec<NodeView> = whole().map(SimNode::look).collect();
        let probes = views.iter().filter_map(|view| view.probe.as_ref());
        let committed = probes.map(|probe| index(probe.committed)).max().flatten();
        for (view, node) in views.iter_mut().zip(whole()) {
            let beyond = view
                .probe
                .as_ref()
                .is_some_and(|probe| index(probe.purged) > index(probe.snapshot));
            let last = view.durable.entries.last().map(|entry| entry.at.index);
            if beyond || last.max(view.durable.purged) < committed {
                view.durable.snapshot = node.machine.durable_snapshot();
            }
        }
        views
    }

    /// The processes that ended by themselves, and why.
    pub fn ended(&self) -> Vec<(usize, String)> {
        let ended = self.nodes.iter().enumerate().filter(|(_, node)| node.up);
        ended
            .filter_map(|(number, node)| Some((number, node.seat.chair().ended.clone()?)))
            .collect()
    }

    /// The first thing that a client or watcher objected to.
    pub fn objection(&self) -> Option<String> {
        let seats = self.nodes.iter().map(|node| &node.seat);
        let objection = seats
            .filter_map(|seat| seat.chair().objection.clone())
            .next();
        objection
            .or_else(|| self.batches.broken())
            .or_else(|| self.nodes.iter().find_map(SimNode::alarm))
    }

    /// Tells clients that it is enough.
    pub fn end_clients(&self) {
        for node in &self.nodes {
            node.seat.chair().enough = true;
        }
    }

    /// Has every node take a fresh write, read, and say what it holds.
    pub fn finish(&self) {
        for node in &self.nodes {
            node.seat.chair().finishing = true;
        }
    }

    /// Returns the final state of each node, once all have told theirs.
    pub fn finished(&self) -> Option<Vec<FinalState>> {
        let finished = self
            .nodes
            .iter()
            .map(|node| node.seat.chair().finished.clone());
        finished.collect()
    }
}

impl SimNode {
    fn look(&self) -> NodeView {
        let chair = self.seat.chair();
        let store = chair.store.as_ref();
        let probe = store.map(Store::probe);
        NodeView {
            node: self.member.id,
            life: chair.life,
            copies: self.copies,
            probe,
            entries: store.map(|store| store.entries(0)).unwrap_or_default(),
            durable: DurableState {
                entries: self.machine.durable_entries(0),
                purged: self.machine.durable_purged(),
                snapshot: None,
                vote: self.machine.durable_vote(),
            },
        }
    }

    /// Returns the store's own alarm that replicas differ.
    fn alarm(&self) -> Option<String> {
        let chair = self.seat.chair();
        let differing = chair.store.as_ref()?.differing().borrow().clone();
        let first = differing.first()?;
        Some(format!(
            "{} says that {} differs",
            self.seat.name, first.name
        ))
    }

    /// The state that the node has applied, when it runs.
    pub fn view(&self) -> Option<View> {
        self.seat.chair().store.as_ref().map(Store::view)
    }

    /// State of the node's Raft and store, when it runs.
    pub fn probe(&self) -> Option<NodeProbe> {
        self.seat.chair().store.as_ref().map(Store::probe)
    }
}
