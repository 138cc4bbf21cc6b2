//! A simulated cluster. Each node has a simulated machine and a turmoil host that runs its process.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use torii_store::sim::simulated::{HostImage, LogPosition, NodeProbe, RaftTrigger, SimHost};
use torii_store::{Member, Store, View};

use crate::invariants::{DurableState, NodeView};
use crate::oracle::feed::ObservedBatches;
use crate::oracle::history::Recorder;
use crate::sim::network::{PORT, PacketFaults};
use crate::sim::process::{
    DriverCommand, FinalState, NodeOptions, SharedRunState, SimNodeHandle, run_process,
};
use crate::sim::trace::Trace;

/// Initial value of the simulated wall clocks, in Unix seconds.
const EPOCH_SECS: i64 = 1_700_000_000;

/// A simulated node.
#[derive(Debug)]
pub struct SimNode {
    /// Identity of the node. Its name is also its turmoil hostname.
    pub member: Member,
    /// Disks and clock of the node.
    pub machine: SimHost,
    /// Handle to the node's process.
    pub handle: SimNodeHandle,
    /// Whether the process is running.
    pub up: bool,
    /// Offset of the node's wall clock from simulated time.
    pub clock_offset: SignedDuration,
    /// Whether an injected disk fault may stop the current process.
    pub disk_fault_injected: bool,
    /// Whether data on the node's disk was corrupted.
    pub disk_corrupted: bool,
    /// Whether the disks were restored from an old image and the rollback check has not finished
    /// yet.
    pub rollback_check_pending: bool,
    /// Number of times the disks were restored from an old image.
    disk_restores: u32,
    /// The highest vote that the other nodes had on disk at the last restore.
    vote_at_restore: Option<(u64, u64)>,
    /// Number of times the node has lost its disk.
    generation: u32,
}

/// A simulated cluster and the records of its run.
pub struct SimCluster {
    sim: turmoil::Sim<'static>,
    /// All nodes, including spares.
    pub nodes: Vec<SimNode>,
    /// Datagram loss and duplication.
    pub packet_faults: PacketFaults,
    /// History of client operations.
    pub recorder: Recorder,
    /// Batches seen by watchers.
    pub batches: ObservedBatches,
    /// Trace of the run.
    pub trace: Trace,
    /// IDs of the desired voters.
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
    /// Starts a cluster of `count` nodes, and `spare` nodes that wait to be added. Each node runs
    /// `clients` clients.
    pub fn start(seed: u64, count: usize, spare: usize, clients: u32, trace: Trace) -> Self {
        Self::start_with(seed, count, spare, clients, trace, NodeOptions::default())
    }

    /// Like `start`, with options for the nodes.
    pub fn start_with(
        seed: u64,
        count: usize,
        spare: usize,
        clients: u32,
        trace: Trace,
        options: NodeOptions,
    ) -> Self {
        torii_store::sim::simulated::seed(seed);
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(std::time::UNIX_EPOCH + Duration::from_secs(EPOCH_SECS.unsigned_abs()))
            .simulation_duration(Duration::from_secs(3600))
            .tick_duration(Duration::from_millis(1))
            .min_message_latency(Duration::from_millis(0))
            .max_message_latency(Duration::from_millis(6))
            .udp_capacity(1 << 16)
            .enable_random_order()
            .build();
        let names = (1..=count + spare).map(|number| format!("n{number}"));
        let all_members: Vec<Member> = names
            .map(|name| Member::new(&name, &format!("{name}:{PORT}")))
            .collect();
        let members: Vec<Member> = all_members.iter().take(count).cloned().collect();
        let voters: BTreeSet<u64> = members.iter().map(|member| member.id).collect();
        let shared = SharedRunState {
            seed,
            members,
            clients,
            options,
            packet_faults: PacketFaults::new(seed ^ 0x57ea),
            recorder: Recorder::default(),
            batches: ObservedBatches::default(),
            trace: trace.clone(),
        };
        let nodes: Vec<SimNode> = (1_u64..)
            .zip(all_members)
            .map(|(number, member)| SimNode {
                machine: SimHost::new(seed.wrapping_mul(31).wrapping_add(number)),
                handle: SimNodeHandle::new(member.name.clone()),
                member,
                up: true,
                clock_offset: SignedDuration::ZERO,
                disk_fault_injected: false,
                disk_corrupted: false,
                rollback_check_pending: false,
                disk_restores: 0,
                vote_at_restore: None,
                generation: 0,
            })
            .collect();
        for node in &nodes {
            {
                let mut state = node.handle.state();
                state.member = Some(node.member.clone());
                state.join = !voters.contains(&node.member.id);
            }
            let shared = shared.clone();
            let machine = node.machine.clone();
            let handle = node.handle.clone();
            sim.host(node.member.name.clone(), move || {
                run_process(shared.clone(), machine.clone(), handle.clone())
            });
        }
        Self {
            sim,
            nodes,
            packet_faults: shared.packet_faults,
            recorder: shared.recorder,
            batches: shared.batches,
            trace,
            voters,
        }
    }

    /// Advances the simulation by one millisecond.
    ///
    /// # Errors
    /// Fails if a process panicked.
    pub fn step(&mut self) -> Result<(), String> {
        let now = self.sim.elapsed();
        for node in &self.nodes {
            let offset = SignedDuration::try_from(now).unwrap_or_default() + node.clock_offset;
            let epoch = Timestamp::from_second(EPOCH_SECS).unwrap_or_default();
            node.machine
                .set_clock(epoch.checked_add(offset).unwrap_or(epoch));
        }
        self.sim.step().map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Returns the simulated time since the start.
    pub fn elapsed(&self) -> Duration {
        self.sim.elapsed()
    }

    /// Returns the turmoil simulation, for injecting network faults.
    pub fn sim(&mut self) -> &mut turmoil::Sim<'static> {
        &mut self.sim
    }

    /// Adds a line to the trace.
    pub fn log(&self, message: std::fmt::Arguments<'_>) {
        self.trace
            .line(format_args!("{:?} {message}", self.elapsed()));
    }

    /// Kills a node's process and discards its unsynced disk writes.
    pub fn crash(&mut self, node_index: usize) {
        let Some(node) = self.nodes.get_mut(node_index).filter(|node| node.up) else {
            return;
        };
        node.up = false;
        node.disk_fault_injected = false;
        {
            let mut state = node.handle.state();
            state.store = None;
            state.commands = None;
        }
        let name = node.member.name.clone();
        self.sim.crash(name.as_str());
        let lost = self
            .nodes
            .get(node_index)
            .map_or(0, |node| node.machine.crash());
        self.log(format_args!("{name} crashed, {lost} unsynced changes lost"));
    }

    /// Restarts a node's process if it is down.
    pub fn restart(&mut self, node_index: usize) {
        let Some(node) = self.nodes.get_mut(node_index).filter(|node| !node.up) else {
            return;
        };
        node.up = true;
        node.disk_fault_injected |= node.machine.is_full();
        {
            let mut state = node.handle.state();
            state.exit_reason = None;
            state.unusable_disk = false;
        }
        let name = node.member.name.clone();
        self.log(format_args!("{name} starting"));
        self.sim.bounce(name.as_str());
    }

    /// Returns the voter IDs according to the leader, or `None` if there is no leader or a
    /// membership change is in progress.
    pub fn current_voters(&self) -> Option<Vec<u64>> {
        let probes = self.nodes.iter().filter_map(SimNode::probe);
        let leader = probes
            .filter(|probe| probe.is_leader)
            .max_by_key(|probe| probe.term)?;
        <[Vec<u64>; 1]>::try_from(leader.voters)
            .ok()
            .map(|[voters]| voters)
    }

    /// Returns the voter IDs if every voter still has its disk and no disk is corrupt or stale.
    /// Only then may one node lose its disk.
    pub fn healthy_voters(&self) -> Option<Vec<u64>> {
        let healthy = |node: &SimNode| !node.disk_corrupted && !node.rollback_check_pending;
        let present: BTreeSet<u64> = self.nodes.iter().map(|node| node.member.id).collect();
        let all_present = |voters: &Vec<u64>| voters.iter().all(|id| present.contains(id));
        if !self.nodes.iter().all(healthy) {
            return None;
        }
        self.current_voters().filter(all_present)
    }

    /// Restores a node's disks from an old image and restarts the node.
    pub fn restore_disks(&mut self, node_index: usize, image: &HostImage) {
        self.crash(node_index);
        // Read here, because the checkers see the node again only after its rollback check.
        let others =
            self.nodes.iter().enumerate().filter(|(index, node)| {
                *index != node_index && self.voters.contains(&node.member.id)
            });
        let vote = others
            .filter_map(|(_, node)| node.machine.durable_vote())
            .max();
        let Some(node) = self.nodes.get_mut(node_index) else {
            return;
        };
        node.machine.restore(image);
        node.rollback_check_pending = true;
        node.disk_restores += 1;
        node.vote_at_restore = vote;
        let name = node.member.name.clone();
        self.log(format_args!("{name} restored from an old disk image"));
        self.restart(node_index);
    }

    /// Returns whether any restored node has yet to finish its rollback check.
    pub fn rollback_check_pending(&mut self) -> bool {
        for node in &mut self.nodes {
            node.rollback_check_pending &= !node.probe().is_some_and(|probe| probe.active);
        }
        self.nodes.iter().any(|node| node.rollback_check_pending)
    }

    /// Crashes a node and corrupts data on its disk. Returns whether anything was corrupted.
    ///
    /// Does nothing unless all voters have intact disks, because a majority must keep its data.
    pub fn corrupt_disk(&mut self, node_index: usize) -> bool {
        if self.healthy_voters().is_none() {
            return false;
        }
        self.crash(node_index);
        let Some(node) = self.nodes.get_mut(node_index) else {
            return false;
        };
        node.disk_corrupted = node.machine.corrupt_record();
        node.disk_corrupted
    }

    /// Wipes a node's disk and gives it a new ID, so that it restarts as a new node that waits to
    /// be added.
    pub fn replace(&mut self, node_index: usize) {
        let Some(node) = self.nodes.get_mut(node_index) else {
            return;
        };
        node.machine.wipe();
        node.disk_corrupted = false;
        node.rollback_check_pending = false;
        node.vote_at_restore = None;
        node.generation += 1;
        let old = node.member.id;
        node.member.id = torii_store::node_id(&format!("{}#{}", node.member.name, node.generation));
        {
            let mut state = node.handle.state();
            state.member = Some(node.member.clone());
            state.join = true;
        }
        if self.voters.remove(&old) {
            self.voters.insert(node.member.id);
        }
        let name = node.member.name.clone();
        self.log(format_args!("{name} lost its disk"));
    }

    /// Returns whether a node stopped because its data is corrupt or was rolled back.
    pub fn has_unusable_disk(&self, node_index: usize) -> bool {
        self.nodes
            .get(node_index)
            .is_some_and(|node| node.handle.state().unusable_disk)
    }

    /// Triggers a Raft action on a node.
    pub fn trigger(&self, node_index: usize, trigger: RaftTrigger) {
        if let Some(node) = self.nodes.get(node_index) {
            node.handle.send_command(DriverCommand::Trigger(trigger));
        }
    }

    /// Makes the current leader transfer leadership to a node.
    pub fn transfer_leader(&self, node_index: usize) {
        let Some(target) = self.nodes.get(node_index) else {
            return;
        };
        for node in &self.nodes {
            if node.probe().is_some_and(|probe| probe.is_leader) {
                node.handle
                    .send_command(DriverCommand::TransferLeader(target.member.id));
            }
        }
    }

    /// Makes the leader change the membership if it differs from the desired voters.
    pub fn reconcile_voters(&self) {
        let members: Vec<Member> = self
            .nodes
            .iter()
            .filter(|node| self.voters.contains(&node.member.id))
            .map(|node| node.member.clone())
            .collect();
        for node in &self.nodes {
            let Some(probe) = node.probe().filter(|probe| probe.is_leader) else {
                continue;
            };
            let desired: Vec<_> = self.voters.iter().copied().collect();
            if probe.voters != [desired] {
                node.handle
                    .send_command(DriverCommand::ChangeVoters(members.clone()));
            }
        }
    }

    /// Returns the state of the nodes for the invariant checkers. Omits nodes whose disks are
    /// corrupt or may be stale.
    pub fn observe(&self) -> Vec<NodeView> {
        let healthy_nodes = || {
            self.nodes
                .iter()
                .filter(|node| !node.disk_corrupted && !node.rollback_check_pending)
        };
        let index = |at: Option<LogPosition>| at.map(|at| at.index);
        let mut views: Vec<NodeView> = healthy_nodes().map(SimNode::observe).collect();
        let probes = views.iter().filter_map(|view| view.probe.as_ref());
        let committed = probes.map(|probe| index(probe.committed)).max().flatten();
        for (view, node) in views.iter_mut().zip(healthy_nodes()) {
            let purged_past_snapshot = view
                .probe
                .as_ref()
                .is_some_and(|probe| index(probe.purged) > index(probe.snapshot));
            let last = view
                .durable
                .entries
                .last()
                .map(|entry| entry.position.index);
            if purged_past_snapshot || last.max(view.durable.purged) < committed {
                view.durable.snapshot = node.machine.durable_snapshot();
            }
        }
        views
    }

    /// Returns the index and exit reason of each process that stopped on its own.
    pub fn exited(&self) -> Vec<(usize, String)> {
        let exited = self.nodes.iter().enumerate().filter(|(_, node)| node.up);
        exited
            .filter_map(|(node_index, node)| {
                Some((node_index, node.handle.state().exit_reason.clone()?))
            })
            .collect()
    }

    /// Returns the first violation reported by a client, a watcher or the store's consistency
    /// check.
    pub fn violation(&self) -> Option<String> {
        let handles = self.nodes.iter().map(|node| &node.handle);
        let violation = handles
            .filter_map(|handle| handle.state().violation.clone())
            .next();
        violation
            .or_else(|| self.batches.violation())
            .or_else(|| self.nodes.iter().find_map(SimNode::inconsistency_alarm))
    }

    /// Signals all clients to stop.
    pub fn stop_clients(&self) {
        for node in &self.nodes {
            node.handle.state().clients_stopped = true;
        }
    }

    /// Signals every node to make a final write and read, and to report its state.
    pub fn finish(&self) {
        for node in &self.nodes {
            node.handle.state().finishing = true;
        }
    }

    /// Returns the final state of each node, or `None` until all nodes have reported.
    pub fn final_states(&self) -> Option<Vec<FinalState>> {
        let final_states = self
            .nodes
            .iter()
            .map(|node| node.handle.state().final_state.clone());
        final_states.collect()
    }
}

impl SimNode {
    fn observe(&self) -> NodeView {
        let state = self.handle.state();
        let store = state.store.as_ref();
        let probe = store.map(Store::probe);
        NodeView {
            node: self.member.id,
            incarnation: state.incarnation,
            disk_restores: self.disk_restores,
            vote_at_restore: self.vote_at_restore,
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

    /// Returns the store's alarm about inconsistent replicas, if it is raised.
    fn inconsistency_alarm(&self) -> Option<String> {
        let state = self.handle.state();
        let inconsistent = state
            .store
            .as_ref()?
            .watch_inconsistent_nodes()
            .borrow()
            .clone();
        let first = inconsistent.first()?;
        Some(format!(
            "{} reports that {} is inconsistent",
            self.handle.name, first.name
        ))
    }

    /// Returns the node's applied state, or `None` if it is down.
    pub fn view(&self) -> Option<View> {
        self.handle.state().store.as_ref().map(Store::view)
    }

    /// Returns the node's Raft and store state, or `None` if it is down.
    pub fn probe(&self) -> Option<NodeProbe> {
        self.handle.state().store.as_ref().map(Store::probe)
    }
}
