//! The process that runs in a node's turmoil host: the real store, its clients and its watcher.
//! Also defines how the simulation driver controls it.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc;
use torii_store::sim::simulated::{RaftTrigger, SimHost};
use torii_store::{
    Error, Member, OpenError, PeerTransport, RaftTimeouts, Store, StoreConfig, StoreKeys,
};

use crate::oracle::feed::{ObservedBatches, WatcherReplica};
use crate::oracle::history::Recorder;
use crate::sim::network::{Mailbox, PacketFaults};
use crate::sim::trace::Trace;
use crate::sim::workload::{self, SimClient};

/// Command from the simulation driver to a process.
#[derive(Clone, Debug)]
pub(super) enum DriverCommand {
    Trigger(RaftTrigger),
    /// Changes the voters to these nodes, if this node is the leader.
    ChangeVoters(Vec<Member>),
    /// Transfers leadership to the given node, if this node is the leader.
    TransferLeader(u64),
}

/// State of a node's process that the driver can access.
#[derive(Debug, Default)]
pub(super) struct ProcessState {
    pub(super) store: Option<Store>,
    pub(super) incarnation: u32,
    pub(super) commands: Option<mpsc::UnboundedSender<DriverCommand>>,
    /// Identity of the node. It changes when the node loses its disk.
    pub(super) member: Option<Member>,
    /// Whether the node waits to be added to the cluster.
    pub(super) join: bool,
    /// Reason why the process stopped on its own.
    pub(super) exit_reason: Option<String>,
    /// Whether the process stopped because its data is corrupt or was rolled back.
    pub(super) unusable_disk: bool,
    /// Number of writes acknowledged to the node's clients, across all incarnations.
    pub(super) acknowledged_writes: u64,
    pub(super) violation: Option<String>,
    pub(super) clients_stopped: bool,
    pub(super) finishing: bool,
    pub(super) final_state: Option<FinalState>,
}

/// Final state of a node: its revision and all its keys.
pub type FinalState = (u64, std::collections::BTreeMap<String, String>);

/// Handle to a node's process. Clones share the same state.
#[derive(Clone, Debug)]
pub struct SimNodeHandle {
    /// Name of the node.
    pub name: String,
    state: Arc<Mutex<ProcessState>>,
    replica: Arc<Mutex<WatcherReplica>>,
}

impl SimNodeHandle {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            state: Arc::default(),
            replica: Arc::default(),
        }
    }

    /// Returns whether clients should stop sending requests.
    pub fn clients_stopped(&self) -> bool {
        self.state().clients_stopped
    }

    /// Records that a client's write was acknowledged.
    pub fn record_acknowledged_write(&self) {
        self.state().acknowledged_writes += 1;
    }

    /// Returns the number of writes acknowledged to this node's clients.
    pub fn acknowledged_writes(&self) -> u64 {
        self.state().acknowledged_writes
    }

    /// Reports a violation. Only the first one is kept.
    pub fn report_violation(&self, message: String) {
        self.state().violation.get_or_insert(message);
    }

    /// Returns the replica of the node's watcher. It outlives the process, like the replica of a
    /// remote watcher.
    pub fn replica(&self) -> MutexGuard<'_, WatcherReplica> {
        self.replica.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn send_command(&self, command: DriverCommand) {
        if let Some(commands) = &self.state().commands {
            // The process may have just stopped.
            let _ = commands.send(command);
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, ProcessState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An extra task that runs alongside a node's store until the process stops.
pub type NodeTask = fn(Store) -> Pin<Box<dyn Future<Output = ()>>>;

/// Variations of the process that runs on each node.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeOptions {
    /// A task to run alongside the store.
    pub extra_task: Option<NodeTask>,
    /// Whether to use the store's default timeouts and snapshot settings instead of small ones.
    pub default_settings: bool,
}

/// Settings and records shared by all nodes of a run.
#[derive(Clone, Debug)]
pub(super) struct SharedRunState {
    pub(super) seed: u64,
    pub(super) members: Vec<Member>,
    pub(super) clients: u32,
    pub(super) options: NodeOptions,
    pub(super) packet_faults: PacketFaults,
    pub(super) recorder: Recorder,
    pub(super) batches: ObservedBatches,
    pub(super) trace: Trace,
}

/// Returns a configuration with frequent small snapshots, small chunks and a short watch history.
/// Half of the nodes use one log entry per command, so that several entries are in flight.
fn store_config(shared: &SharedRunState, member: &Member) -> StoreConfig {
    let mut config = StoreConfig::replicated(
        member,
        shared.members.clone(),
        "/simulated",
        StoreKeys::from_secret([7; 32]),
    );
    config.history_max_batches = 8;
    if (shared.seed ^ member.id).count_ones().is_multiple_of(2) {
        config.max_commands_per_entry = 1;
    }
    config.consistency_check_interval = Duration::from_millis(700);
    if !shared.options.default_settings {
        config.snapshot_interval_entries = 25;
        config.snapshot_retained_entries = 5;
        config.snapshot_chunk_bytes = 300;
        config.request_timeout = Duration::from_secs(2);
        let short = RaftTimeouts::new(Duration::from_millis(60), Duration::from_millis(240));
        config.timeouts = short.unwrap_or_default();
    }
    config
}

/// Runs one incarnation of a node's process.
pub(super) async fn run_process(
    shared: SharedRunState,
    machine: SimHost,
    handle: SimNodeHandle,
) -> turmoil::Result {
    let (incarnation, member, join) = {
        let mut state = handle.state();
        state.incarnation += 1;
        let member = state.member.clone().ok_or("node has no identity")?;
        (state.incarnation, member, state.join)
    };
    let (mailbox, dispatcher) =
        Mailbox::open(shared.packet_faults.clone(), &handle.name, incarnation).await?;
    let mut config = store_config(&shared, &member);
    config.join = join;
    let store =
        match Store::open_simulated(config, PeerTransport::messages(mailbox), &machine).await {
            Ok(store) => store,
            Err(error) => {
                let mut state = handle.state();
                state.unusable_disk = matches!(error, OpenError::Corrupt { .. });
                state.exit_reason = Some(error.to_string());
                return Ok(());
            }
        };
    let (commands, mut command_receiver) = mpsc::unbounded_channel();
    {
        let mut state = handle.state();
        state.store = Some(store.clone());
        state.commands = Some(commands);
    }
    tokio::task::spawn_local(dispatcher.run(store.clone()));
    tokio::task::spawn_local(workload::watch(
        store.clone(),
        handle.clone(),
        shared.batches.clone(),
    ));
    if let Some(extra_task) = shared.options.extra_task {
        tokio::task::spawn_local(extra_task(store.clone()));
    }
    for number in 0..shared.clients {
        let name = format!("{}-{incarnation}-{number}", member.name);
        let seed = shared.seed ^ (member.id.rotate_left(17) + u64::from(incarnation * 32 + number));
        let client = SimClient::new(
            name,
            seed,
            shared.recorder.clone(),
            handle.clone(),
            shared.trace.clone(),
        );
        tokio::task::spawn_local(client.run(store.clone()));
    }
    tokio::task::spawn_local(report_final_state(
        store.clone(),
        handle.clone(),
        shared.recorder.clone(),
    ));
    loop {
        tokio::select! {
            biased;
            stop_error = store.stopped() => {
                let mut state = handle.state();
                state.unusable_disk = matches!(stop_error, Some(Error::Outdated(_)));
                let reason = stop_error.map_or_else(|| "shut down".into(), |error| error.to_string());
                state.exit_reason = Some(reason);
                return Ok(());
            }
            command = command_receiver.recv() => match command {
                Some(DriverCommand::Trigger(trigger)) => store.trigger(trigger).await,
                Some(DriverCommand::ChangeVoters(members)) => {
                    tokio::task::spawn_local(change_voters(store.clone(), members, shared.trace.clone()));
                }
                Some(DriverCommand::TransferLeader(target)) => {
                    let (store, trace) = (store.clone(), shared.trace.clone());
                    tokio::task::spawn_local(async move {
                        let result = store.transfer_leader(target).await;
                        trace.line(format_args!("transfer leadership to {target}: {result:?}"));
                    });
                }
                None => return Ok(()),
            }
        }
    }
}

/// Makes the given nodes the voters. Nodes that are not members are added as learners first.
async fn change_voters(store: Store, desired: Vec<Member>, trace: Trace) {
    let members = store.members().borrow().clone();
    for member in &desired {
        if members.nodes.iter().all(|node| node.id != member.id) {
            let added = store.add_learner(member).await;
            trace.line(format_args!("add learner {}: {added:?}", member.name));
            if added.is_err() {
                return;
            }
        }
    }
    let voters: BTreeSet<u64> = desired.iter().map(|member| member.id).collect();
    let changed = store.change_voters(voters).await;
    trace.line(format_args!("change voters: {changed:?}"));
}

/// At the end of the run, retries a write and a read until both succeed.
async fn report_final_state(store: Store, handle: SimNodeHandle, recorder: Recorder) {
    loop {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if !handle.state().finishing {
            continue;
        }
        if let Ok((revision, contents)) = workload::finish(&store, &handle.name, &recorder).await {
            handle.state().final_state = Some((revision.0, contents));
            return;
        }
    }
}
