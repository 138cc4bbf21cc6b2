//! Process in the turmoil host of a node: the real store, its clients, its watcher; and how the driver speaks to it.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc;
use torii_store::sim::simulated::{RaftTrigger, SimMachine};
use torii_store::{
    Error, Member, OpenError, PeerTransport, RaftTimeouts, Store, StoreConfig, StoreKeys,
};

use crate::oracle::feed::{ObservedBatches, WatcherReplica};
use crate::oracle::history::Recorder;
use crate::sim::network::{Mailbox, PacketFaults};
use crate::sim::trace::Trace;
use crate::sim::workload::{self, SimClient};

/// Command of the driver to a process.
#[derive(Clone, Debug)]
pub(super) enum DriverCommand {
    Pull(RaftTrigger),
    /// Make these nodes the voters, if it leads.
    Change(Vec<Member>),
    /// Have this node lead instead, if it leads.
    HandOver(u64),
}

/// State of the process in the turmoil host of a node, as far as others see it.
#[derive(Debug, Default)]
pub(super) struct ProcessState {
    pub(super) store: Option<Store>,
    pub(super) life: u32,
    pub(super) orders: Option<mpsc::UnboundedSender<DriverCommand>>,
    /// Identity of the node: one that has lost its disk comes back as another.
    pub(super) member: Option<Member>,
    /// Whether it waits to be added.
    pub(super) join: bool,
    /// Why the node's process ended by itself.
    pub(super) ended: Option<String>,
    /// Whether it refuses to serve with what is on its disk.
    pub(super) damaged: bool,
    /// Writes that its clients had acknowledged, in all its lives.
    pub(super) served: u64,
    pub(super) objection: Option<String>,
    pub(super) enough: bool,
    pub(super) finishing: bool,
    pub(super) finished: Option<FinalState>,
}

/// Final state of a node: its revision and all its keys.
pub type FinalState = (u64, std::collections::BTreeMap<String, String>);

/// A node's place in the run. A clone is another handle.
#[derive(Clone, Debug)]
pub struct SimNodeHandle {
    /// Name of the node.
    pub name: String,
    chair: Arc<Mutex<ProcessState>>,
    follower: Arc<Mutex<WatcherReplica>>,
}

impl SimNodeHandle {
    pub(super) fn new(name: String) -> Self {
        Self {
            name,
            chair: Arc::default(),
            follower: Arc::default(),
        }
    }

    /// Whether clients should stop asking.
    pub fn enough(&self) -> bool {
        self.chair().enough
    }

    /// Notes that a write of a client was acknowledged.
    pub fn serve(&self) {
        self.chair().served += 1;
    }

    /// Number of writes that were acknowledged to clients of this node.
    pub fn served(&self) -> u64 {
        self.chair().served
    }

    /// Reports something that must not be.
    pub fn object(&self, what: String) {
        self.chair().objection.get_or_insert(what);
    }

    /// The node's watcher; it outlives the node's process, as a remote one would.
    pub fn follower(&self) -> MutexGuard<'_, WatcherReplica> {
        self.follower.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn order(&self, order: DriverCommand) {
        if let Some(orders) = &self.chair().orders {
            // A process that has just ended takes no orders.
            let _ = orders.send(order);
        }
    }

    pub(super) fn chair(&self) -> MutexGuard<'_, ProcessState> {
        self.chair.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Task that runs on a node beside its store, until the node's process ends.
pub type NodeTask = fn(Store) -> Pin<Box<dyn Future<Output = ()>>>;

/// Settings and records that all nodes of a run share.
#[derive(Clone, Debug)]
pub(super) struct SharedRunState {
    pub(super) seed: u64,
    pub(super) members: Vec<Member>,
    pub(super) clients: u32,
    pub(super) beside: Option<NodeTask>,
    pub(super) weather: PacketFaults,
    pub(super) recorder: Recorder,
    pub(super) batches: ObservedBatches,
    pub(super) trace: Trace,
}

/// A node's configuration: small snapshots, often; small chunks; a short ring. One node in two has an entry for each
/// command, and so several under way.
fn config(seed: u64, member: &Member, members: Vec<Member>) -> StoreConfig {
    let mut config = StoreConfig::replicated(
        member,
        members,
        "/simulated",
        StoreKeys::from_secret([7; 32]),
    );
    config.ring = 8;
    if (seed ^ member.id).count_ones().is_multiple_of(2) {
        config.entry_commands = 1;
    }
    config.snapshot_every = 25;
    config.snapshot_keep = 5;
    config.snapshot_chunk = 300;
    config.patience = Duration::from_secs(2);
    config.compare_every = Duration::from_millis(700);
    config.timing = RaftTimeouts {
        heartbeat: Duration::from_millis(50),
        election_min: Duration::from_millis(120),
        election_max: Duration::from_millis(240),
    };
    config
}

/// The process of a node, from its start to its end.
pub(super) async fn process(
    common: SharedRunState,
    machine: SimMachine,
    seat: SimNodeHandle,
) -> turmoil::Result {
    let (life, member, join) = {
        let mut chair = seat.chair();
        chair.life += 1;
        let member = chair.member.clone().ok_or("a node without a name")?;
        (chair.life, member, chair.join)
    };
    let (post, carrier) = Mailbox::open(common.weather.clone(), life).await?;
    let mut config = config(common.seed, &member, common.members.clone());
    config.join = join;
    let store = match Store::open_simulated(config, PeerTransport::messages(post), &machine).await {
        Ok(store) => store,
        Err(error) => {
            let mut chair = seat.chair();
            chair.damaged = matches!(error, OpenError::Damaged { .. });
            chair.ended = Some(error.to_string());
            return Ok(());
        }
    };
    let (orders, mut ordered) = mpsc::unbounded_channel();
    {
        let mut chair = seat.chair();
        chair.store = Some(store.clone());
        chair.orders = Some(orders);
    }
    tokio::task::spawn_local(carrier.run(store.clone()));
    tokio::task::spawn_local(workload::watch(
        store.clone(),
        seat.clone(),
        common.batches.clone(),
    ));
    if let Some(beside) = common.beside {
        tokio::task::spawn_local(beside(store.clone()));
    }
    for number in 0..common.clients {
        let name = format!("{}-{life}-{number}", member.name);
        let seed = common.seed ^ (member.id.rotate_left(17) + u64::from(life * 32 + number));
        let client = SimClient::new(
            name,
            seed,
            common.recorder.clone(),
            seat.clone(),
            common.trace.clone(),
        );
        tokio::task::spawn_local(client.run(store.clone()));
    }
    tokio::task::spawn_local(finisher(
        store.clone(),
        seat.clone(),
        common.recorder.clone(),
    ));
    loop {
        tokio::select! {
            biased;
            end = store.stopped() => {
                let mut chair = seat.chair();
                chair.damaged = matches!(end, Some(Error::Outdated(_)));
                let reason = end.map_or_else(|| "it was shut down".into(), |error| error.to_string());
                chair.ended = Some(reason);
                return Ok(());
            }
            order = ordered.recv() => match order {
                Some(DriverCommand::Pull(lever)) => store.pull(lever).await,
                Some(DriverCommand::Change(members)) => {
                    tokio::task::spawn_local(change(store.clone(), members, common.trace.clone()));
                }
                Some(DriverCommand::HandOver(heir)) => {
                    let (store, trace) = (store.clone(), common.trace.clone());
                    tokio::task::spawn_local(async move {
                        let handed = store.hand_over(heir).await;
                        trace.line(format_args!("leadership goes to {heir}: {handed:?}"));
                    });
                }
                None => return Ok(()),
            }
        }
    }
}

/// Makes these nodes the voters; adds those that are not members first.
async fn change(store: Store, wanted: Vec<Member>, trace: Trace) {
    let members = store.members().borrow().clone();
    for member in &wanted {
        if members.nodes.iter().all(|node| node.id != member.id) {
            let added = store.add_learner(member).await;
            trace.line(format_args!("add {}: {added:?}", member.name));
            if added.is_err() {
                return;
            }
        }
    }
    let voters: BTreeSet<u64> = wanted.iter().map(|member| member.id).collect();
    let changed = store.change_voters(voters).await;
    trace.line(format_args!("change of voters: {changed:?}"));
}

/// At the end of the run: writes and reads until both succeed.
async fn finisher(store: Store, seat: SimNodeHandle, recorder: Recorder) {
    loop {
        tokio::time::sleep(Duration::from_millis(20)).await;
        if !seat.chair().finishing {
            continue;
        }
        if let Ok((revision, contents)) = workload::finish(&store, &seat.name, &recorder).await {
            seat.chair().finished = Some((revision.0, contents));
            return;
        }
    }
}
