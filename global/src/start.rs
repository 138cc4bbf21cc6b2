//! Builds a node's parts in order and runs them until the process is asked to stop. No decisions.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};

use torii_api::admin::expiry;
use torii_api::inspect::InsightSource;
use torii_api::{Api, ServerInfo, TokenKeys, admin::admin_socket, router_with};
use torii_auth::local_ca;
use torii_auth::tls::TlsError;
use torii_reconcile::{ReconcileStatus, Reconciler};
use torii_resource::Mode;
use torii_runtime::{
    BindError, Blocker, Readiness, Shutdown, TaskRule, Tasks, clock, core_dumps, fd_limit,
};
use torii_store::{OpenError, Store};
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::{Metrics, MetricsError};

use crate::admission::GlobalAdmissionHooks;
use crate::bootstrap;
use crate::ca_rotation;
use crate::ca_state::{self, CurrentTrust};
use crate::cluster::cluster_id;
use crate::config::GlobalConfig;
use crate::dial::Dialer;
use crate::init::{self, GlobalAdminCredentials, InitError};
use crate::members::{self, Members};
use crate::metrics;
use crate::node_dir::{NodeDir, NodeDirError};
use crate::ports::{self, GlobalPorts, GlobalRouters};
use crate::reconcilers::gc::OrphanCollector;
use crate::reconcilers::hostname_generators::HostnameGenerators;
use crate::reconcilers::mesh_placement::MeshPlacementReconciler;
use crate::reconcilers::vips::GlobalVipReconciler;
use crate::routes::{self, GlobalRouteState};
use crate::status::gossip::SharedStatus;
use crate::status::peer_watch;
use crate::store;
use crate::zone_allowlist::ZoneAllowlist;
use crate::zone_query::{ZoneQueryRouter, ZoneQueryStreams};
use crate::zones::{self, KdsServerState};

/// Time limit for the end of all tasks once the process is asked to stop, and then for that of the port for peers.
const STOP: Duration = Duration::from_secs(8);

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum GlobalStartError {
    /// The node's folder.
    #[error(transparent)]
    Folder(#[from] NodeDirError),
    /// The folder of a cluster of one could not be made.
    #[error(transparent)]
    Init(#[from] InitError),
    /// Certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A taken port.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The store.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The only node of a cluster has no data, and nothing to begin with.
    #[error(
        "the data of this node are gone, and it was the only one of its cluster: make a new cluster with `torii global init`, and restore a backup into it"
    )]
    Lost,
    /// The metrics recorder.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
}

/// Runs a node until `shutdown`. `first_start` is told the operator's way in when a cluster of one is made.
///
/// # Errors
/// When the node cannot start; a part that fails later stops the process through `shutdown`.
pub async fn run(
    config: GlobalConfig,
    shutdown: Shutdown,
    first_start: impl FnOnce(&GlobalAdminCredentials),
) -> Result<(), GlobalStartError> {
    fd_limit::raise_limit();
    core_dumps::forbid();
    let path = config.folder();
    let known = (config.dir.is_some() || NodeDir::exists(&path))
        .then(|| NodeDir::read(&path))
        .transpose()?;
    let address = address(&config, known.as_ref());
    let several = known
        .as_ref()
        .is_some_and(|folder| folder.cluster.members.len() > 1);
    // Every port first: a taken one is told before anything else happens.
    let listening = config.listen_address.unwrap_or(address);
    let ports = GlobalPorts::bind(&config, listening, several).await?;
    let mut folder = match known {
        // With a CA of its own a node can have a certificate for whatever address it has now.
        Some(folder) if !local_ca::exists(&path) => folder,
        _ => alone(&config, address, first_start)?,
    };
    if folder.seed.is_none() && folder.cluster.members.len() == 1 && !store::begun(&config) {
        return Err(GlobalStartError::Lost);
    }
    folder.place(address);
    let node = folder.cluster.name.clone();
    let telemetry = Metrics::install(&[("role", "global"), ("node", &node)])?;
    metrics::describe();

    let tasks = Tasks::new(shutdown.clone());
    let readiness = Readiness::new();
    let waiting = readiness.register("store");
    // Kept until the process ends: one that is no member never becomes ready.
    let unplaced = Arc::new(readiness.register("membership"));
    let shown = folder.shown()?;
    let present = CurrentTrust::new(folder.trusted()?);
    ca_state::measure(&folder.ca_pem);
    let dialer = Dialer::new(&present.trusted, &shown)?;
    let store = store::open(&config, &folder, &dialer).await?;
    let shared = SharedStatus::new(&node, shutdown.token());
    let keys = TokenKeys::of(&store);
    let board = ReconcileStatus::default();
    if let Some(seed) = folder.seed.clone() {
        let cluster = folder.cluster.cluster_id.clone();
        let first = bootstrap::run(store.clone(), cluster, seed, path.clone(), board.clone());
        tasks.spawn("first start", TaskRule::LOOP, first);
    }
    tasks.spawn_loop(
        "keeper orphans",
        keep(store.clone(), OrphanCollector, board.clone()),
    );
    tasks.spawn_loop(
        "keeper homes",
        keep(store.clone(), MeshPlacementReconciler, board.clone()),
    );
    tasks.spawn_loop(
        "keeper names",
        keep(store.clone(), GlobalVipReconciler::default(), board.clone()),
    );
    tasks.spawn_loop(
        "keeper hostnames",
        keep(store.clone(), HostnameGenerators, board.clone()),
    );
    let machine = admin_socket::serve(
        config.data_dir.clone(),
        format!("node {node}"),
        store.clone(),
        keys.clone(),
    );
    tasks.spawn("socket of the machine", TaskRule::OPTIONAL, machine);
    let members = Members::new(
        store.clone(),
        keys.clone(),
        &folder,
        dialer.clone(),
        shown.clone(),
        present.clone(),
    )
    .reached_by(&config.san);
    members.revive(&path);
    let renewing = members::keep_certificate(members.clone(), path.clone());
    tasks.spawn_loop("certificate", renewing);
    let following = ca_rotation::follow(members.clone(), path.clone());
    tasks.spawn_loop("authorities", following);
    // Only of use to a machine that has just joined; later it may be gone.
    let token = config.token_file.as_deref();
    let token = token.and_then(|file| std::fs::read_to_string(file).ok());
    let belonging = members::belong(members.clone(), path, token, Arc::clone(&unplaced));
    tasks.spawn("membership", TaskRule::LOOP, belonging);
    tasks.spawn_loop("readiness", follow_readiness(store.clone(), waiting));
    tasks.spawn_loop("metrics upkeep", telemetry.clone().upkeep(shutdown.token()));
    let desk = ZoneQueryRouter {
        node: node.as_str().into(),
        store: store.clone(),
        shared: shared.clone(),
        dialer: dialer.clone(),
        lines: ZoneQueryStreams::default(),
    };
    let following = peer_watch::follow(store.clone(), shared.clone(), dialer);
    tasks.spawn_loop("status of other nodes", following);

    let followed = watch::Sender::default();
    let certificates = followed.subscribe();
    tasks.spawn_loop(
        "ends of certificates",
        expiry::follow(store.clone(), followed),
    );

    let about = ServerInfo::this_process(&node);
    let zones = zones(&config, &desk, &keys, &about, &shutdown);
    let resyncing = zones::resync(store.clone(), zones.roster.clone());
    tasks.spawn_loop("zones that tell all again", resyncing);
    let picture = Arc::new(GlobalRouteState {
        node,
        store: store.clone(),
        shared: shared.clone(),
        warnings: warnings(&config.unauthenticated_zones),
        authority: folder.ca_pem.clone(),
        certificates,
        board,
    });
    let companions = GlobalAdmissionHooks::new(shared.clone(), store.members());
    let api = Api::new(store.clone(), Mode::Global, keys, about)
        .with_companions(Arc::new(companions))
        .with_stop(shutdown.token());
    let own = || {
        let observer = InsightSource(Arc::<GlobalRouteState>::clone(&picture));
        let routes = routes::own().with(Arc::clone(&picture)).with(observer);
        let routes = routes.with(members.clone()).with(shared.clone());
        routes.with(desk.clone())
    };
    let routers = GlobalRouters {
        peers: ports::for_peers(&store, &members, &desk),
        kds: zones::router(&zones),
        http: router_with(api.clone().over_plain_http(), own()),
        api: ca_rotation::told(router_with(api, own()), &present),
        diagnostics: diagnostics::router(readiness, telemetry),
    };
    let peer_port = ports.serve(&tasks, &present.trusted, &shown, routers)?;

    tasks.spawn("store", TaskRule::LOOP, failure(store.clone()));
    tracing::info!(%address, "global node runs");
    shutdown.stopping().await;
    // First the streams and requests, then the store under them, then its peers.
    tasks.join(STOP).await;
    store::close(&store, &config, &folder).await;
    peer_port.close(STOP).await;
    Ok(())
}

/// Runs a keeper whose wish depends on the state alone.
async fn keep<K: Reconciler>(store: Store, keeper: K, board: ReconcileStatus) {
    torii_reconcile::run(store, keeper, board, &Notify::new()).await;
}

/// The one asked for, else the one that the node has had.
fn address(config: &GlobalConfig, known: Option<&NodeDir>) -> IpAddr {
    let known = known.and_then(NodeDir::this).map(|this| this.address);
    config
        .address
        .or(known)
        .unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// The folder of a cluster of one, made at first start.
fn alone(
    config: &GlobalConfig,
    address: IpAddr,
    first_start: impl FnOnce(&GlobalAdminCredentials),
) -> Result<NodeDir, GlobalStartError> {
    let path = config.folder();
    let begun = store::begun(config);
    let made = || init::single(&path, address, &config.san, clock::now(), begun);
    let (folder, operator) = tokio::task::block_in_place(made)?;
    if let Some(operator) = &operator {
        first_start(operator);
    }
    Ok(folder)
}

fn zones(
    config: &GlobalConfig,
    desk: &ZoneQueryRouter,
    keys: &TokenKeys,
    about: &ServerInfo,
    shutdown: &Shutdown,
) -> KdsServerState {
    metrics::unauthenticated_zones(config.unauthenticated_zones.len());
    KdsServerState {
        store: desk.store.clone(),
        keys: keys.clone(),
        shared: desk.shared.clone(),
        about: Arc::new(about.clone()),
        unauthenticated: Arc::new(config.unauthenticated_zones.clone()),
        encoder: zones::Encoder::default(),
        roster: zones::ZoneRegistry::default(),
        lines: desk.lines.clone(),
        stop: shutdown.token(),
    }
}

fn warnings(unauthenticated: &ZoneAllowlist) -> Vec<String> {
    let warnings = unauthenticated.warnings();
    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    warnings
}

/// Ready when this node takes part in elections, a leader is known and the first start is done; not ready whenever the
/// leader is lost. Whoever restarts one node after another waits for this, and so never stops two that are needed.
async fn follow_readiness(store: Store, waiting: Blocker) {
    let mut takes_part = false;
    let mut members = store.members();
    let mut feed = store.watch(store.view().revision());
    loop {
        let leader = members.borrow_and_update().leader.is_some();
        let done = cluster_id(&store.view()).is_some();
        match (leader, done) {
            (true, true) if takes_part => waiting.clear(),
            (true, true) => waiting.block("this node catches up with the others"),
            (false, _) => waiting.block("no leader known: is a majority of the nodes up?"),
            (true, false) => waiting.block("the first start is not done"),
        }
        let runs = tokio::select! {
            () = store.takes_part(), if !takes_part => {
                takes_part = true;
                true
            }
            changed = members.changed() => changed.is_ok(),
            event = feed.next(), if !done => event.is_some(),
        };
        if !runs {
            waiting.block("the store has stopped");
            return;
        }
    }
}

/// Returns when the store has stopped for another reason than the end of the process.
async fn failure(store: Store) -> Result<(), torii_store::Error> {
    store.stopped().await.map_or(Ok(()), Err)
}
