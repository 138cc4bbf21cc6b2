//! `torii-kube run`: connects to the cluster and the control plane, serves the webhooks, and runs
//! the controllers while it holds the Lease.

mod catch_up;
mod leader;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::get;
use futures::FutureExt as _;
use http::StatusCode;
use kube::{Api, Client};
use tokio::sync::SetOnce;
use tokio::sync::watch::Sender;
use tokio::task::JoinSet;
use torii_runtime::{Backoff, Blocker, Readiness, ServeOptions, Shutdown, TaskRule, Tasks};
use torii_telemetry::{LogError, Metrics, MetricsError, diagnostics};

use crate::cluster::{
    self, ApiError, ClientPurpose, ConnectError, Leadership, NamespaceCache, ReadinessHold,
    WatchReadiness, WatchScope, watch, watch_config,
};
use crate::config::KubeFlags;
use crate::connections::{ControlPlaneClients, connect_with_retry};
use crate::control_plane::ConnectedControlPlane;
use crate::gateway_instance::GatewaySettings;
use crate::injection::InjectionSettings;
use crate::leader_election::LeaderElector;
use crate::permissions;
use crate::recovery;
use crate::resource_sync::ClusterOrigin;
use crate::standby::{Duty, LEADER_PATH, Standby};
use crate::telemetry;
use crate::webhook::{self, AdmissionValidator, ControlPlaneChecker, Injector};

/// Name of the Lease that the active replica holds.
const LEASE_NAME: &str = "torii-kube";
/// Time that tasks get to finish on shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Fatal error of `torii-kube`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// Failed to build the Kubernetes client.
    #[error(transparent)]
    Cluster(#[from] ConnectError),
    /// Failed to initialize logging.
    #[error(transparent)]
    Log(#[from] LogError),
    /// Failed to initialize metrics.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// I/O error, e.g. from binding a port or installing a signal handler.
    #[error("{0}")]
    System(#[from] io::Error),
    /// An essential task failed.
    #[error("{0}")]
    Failed(String),
}

/// Runs until shutdown.
pub(crate) async fn run(flags: KubeFlags) -> Result<(), RunError> {
    telemetry::init_logging()?;
    torii_runtime::core_dumps::disable();
    let metrics = Metrics::install(&[])?;
    telemetry::describe_metrics();
    // A signal does not stop the servers at once, because a replica may have to wait for its successor.
    let signals = Shutdown::new();
    signals.listen_for_signals()?;
    let shutdown = Shutdown::new();
    let tasks = Tasks::new(shutdown.clone());
    let readiness = Readiness::new();
    let blocker = readiness.register("control plane");
    let drain = metrics.clone().drain_histograms(shutdown.token());
    tokio::spawn(drain);
    let listener = tokio::net::TcpListener::bind(flags.diagnostics_address).await?;
    let duty = Sender::<Duty>::default();
    let duties = duty.subscribe();
    let is_leader = get(async move || match *duties.borrow() {
        Duty::Leading => StatusCode::OK,
        Duty::Starting | Duty::Serving => StatusCode::SERVICE_UNAVAILABLE,
    });
    let server = torii_runtime::serve_plain(
        listener,
        diagnostics::router(readiness.clone(), metrics).route(LEADER_PATH, is_leader),
        shutdown.token(),
        ServeOptions::for_unauthenticated("diagnostics"),
    );
    tasks.spawn("diagnostics", TaskRule::ESSENTIAL, server);
    let client = cluster::connect(ClientPurpose::Controllers).await?;
    let lease_client = cluster::connect(ClientPurpose::LeaderElection).await?;
    let identity = flags.identity.clone().unwrap_or_else(|| {
        // Include the pod's hostname, because the process ID is the same in every pod.
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}-{}", host.trim(), std::process::id())
    });
    let mut elector = LeaderElector::new(lease_client, LEASE_NAME, &flags.namespace, &identity);
    let replica = Replica {
        scope: flags.watched.scope(&flags.namespace),
        control_planes: ControlPlaneChecker::default(),
        standby: Standby::start(&flags, &client, &identity),
        identity,
        duty,
        flags,
        client,
        readiness,
        tasks: tasks.clone(),
    };
    let mut replica_tasks = JoinSet::new();
    let reason = tokio::select! {
        reason = signals.stopping() => reason,
        reason = shutdown.stopping() => reason,
        never = Box::pin(replica.serve(&mut elector, &blocker, &mut replica_tasks)) => match never {},
    };
    if reason.is_failure() {
        elector.release().await;
    } else {
        Box::pin(replica.hand_over(&mut elector)).await;
    }
    shutdown.stop(reason.clone());
    tasks.join(SHUTDOWN_TIMEOUT).await;
    if reason.is_failure() {
        Err(RunError::Failed(reason.to_string()))
    } else {
        Ok(())
    }
}

/// What all parts of this process share.
struct Replica {
    flags: KubeFlags,
    client: Client,
    scope: WatchScope,
    /// Has the clients of the current connection.
    control_planes: ControlPlaneChecker,
    readiness: Readiness,
    tasks: Tasks,
    /// The name of this pod.
    identity: String,
    duty: Sender<Duty>,
    /// Set if the control plane has no volume.
    standby: Option<Standby>,
}

/// What starts with the first connection to the control plane, and runs on every replica.
struct Started {
    origin: ClusterOrigin,
    /// PEM-encoded CA certificate of the webhook, which is set once it listens.
    webhook_ca: Arc<SetOnce<String>>,
    /// Set if there is a zone, because only zones have proxies.
    namespaces: Option<NamespaceCache>,
}

impl Replica {
    /// Runs this replica until it is stopped. `replica_tasks` gets the tasks that continue during a handover.
    async fn serve(
        &self,
        elector: &mut LeaderElector,
        blocker: &Blocker,
        replica_tasks: &mut JoinSet<()>,
    ) -> ! {
        self.set_duty(Duty::Starting);
        let Some(standby) = &self.standby else {
            self.serve_active(elector, blocker, replica_tasks).await;
            std::future::pending::<!>().await
        };
        standby.wait_for_turn(elector, blocker).await;
        tokio::select! {
            reason = self.serve_active(elector, blocker, replica_tasks) => {
                tracing::warn!("{reason}; giving way to a new pod");
                self.release_lease(standby, elector).await;
            }
            () = standby.follow_peers(self.duty.subscribe()) => self.set_duty(Duty::Starting),
        }
        standby.replace_pod(blocker).await
    }

    /// Serves the webhooks, and runs the controllers while this replica holds the Lease. Reconnects
    /// whenever the connection to the control plane fails. Returns the reason if another replica must lead.
    async fn serve_active(
        &self,
        elector: &mut LeaderElector,
        blocker: &Blocker,
        replica_tasks: &mut JoinSet<()>,
    ) -> &'static str {
        let (mut clients, started) = tokio::select! {
            started = Box::pin(self.start()) => started,
            never = elector.watch() => match never {},
        };
        loop {
            // Until the Lease has been read, it is unknown whether there are caches to wait for.
            let hold = ReadinessHold::new(&self.readiness, "leader election");
            blocker.clear();
            *replica_tasks = self.start_replica_tasks(&clients, &started);
            let reason = tokio::select! {
                () = self.lead(&clients, &started, elector, hold) => {
                    return "another replica has saved a newer state";
                }
                () = self.wait_until_isolated(&clients) => {
                    return "most proxies have moved to a replica that this one cannot reach";
                }
                reason = clients.wait_for_disconnect() => reason,
            };
            tracing::warn!("{reason}; reconnecting");
            self.stop_leading();
            blocker.block(reason);
            // A standby would replace the whole control plane, so it waits until the Lease is given up.
            if self.standby.is_none() {
                elector.release().await;
            }
            clients = tokio::select! {
                clients = self.connect() => clients,
                never = elector.watch() => match never {},
            };
        }
    }

    async fn start(&self) -> (ControlPlaneClients, Started) {
        let origin = ClusterOrigin {
            namespace: self.flags.namespace.clone(),
            cluster: cluster_id(&self.client, &self.flags.namespace).await,
        };
        if self.standby.is_some() {
            // The zone gets its token with that of the restored context, which this replaces if it was revoked.
            connect_with_retry(&self.flags.control_plane_context).await;
        }
        if let Some(url) = &self.flags.zone_ready_url {
            recovery::wait_until_ready(url).await;
        }
        let clients = self.connect().await;
        self.check_permissions(clients.zone().is_some());
        let started = self.start_webhook(&clients, origin).await;
        (clients, started)
    }

    /// Releases the Lease. A replica without a volume first saves its state, and then serves until another one does.
    async fn hand_over(&self, elector: &mut LeaderElector) {
        let Some(standby) = &self.standby else {
            self.stop_leading();
            return elector.release().await;
        };
        self.release_lease(standby, elector).await;
        if *self.duty.borrow() != Duty::Starting {
            standby.wait_for_successor().await;
        }
        standby.retire();
    }

    /// Saves the state for the next holder first, if this replica was leading.
    async fn release_lease(&self, standby: &Standby, elector: &mut LeaderElector) {
        let was_leading = *self.duty.borrow() == Duty::Leading;
        self.stop_leading();
        if was_leading {
            tokio::select! {
                () = standby.save() => {}
                () = elector.hold() => {}
            }
        }
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, elector.release()).await;
    }

    /// See [`Standby::wait_until_isolated`]. Never returns if the control plane has a volume.
    async fn wait_until_isolated(&self, clients: &ControlPlaneClients) {
        match (&self.standby, clients.zone()) {
            (Some(standby), Some(zone)) => {
                Box::pin(standby.wait_until_isolated(&zone.client, &self.duty)).await;
            }
            _ => std::future::pending().await,
        }
    }

    fn set_duty(&self, duty: Duty) {
        self.duty.send_replace(duty);
        telemetry::set_leader(duty == Duty::Leading);
    }

    fn stop_leading(&self) {
        if *self.duty.borrow() == Duty::Leading {
            self.set_duty(Duty::Serving);
        }
    }

    /// Holds back readiness until the service account has the permissions that it needs.
    fn check_permissions(&self, runs_proxies: bool) {
        let hold = ReadinessHold::new(&self.readiness, "permissions");
        let check = permissions::wait_until_granted(
            self.client.clone(),
            self.scope.clone(),
            runs_proxies,
            hold,
        );
        tokio::spawn(check);
    }

    async fn connect(&self) -> ControlPlaneClients {
        let clients = ControlPlaneClients::connect(&self.flags).await;
        self.control_planes.connect(&clients);
        clients
    }

    async fn start_webhook(&self, clients: &ControlPlaneClients, origin: ClusterOrigin) -> Started {
        let validator = AdmissionValidator {
            mode: clients.primary.mode(),
            colocated_zone: clients.zone.as_ref().map(|zone| zone.mode()),
            has_other_release: self.flags.shared_cluster,
            runs_gateways: clients.zone().is_some(),
            scope: self.scope.clone(),
            control_planes: self.control_planes.clone(),
            origin: origin.clone(),
        };
        let namespaces = clients.zone().map(|_| {
            let api = Api::all(self.client.clone());
            let readiness = WatchReadiness {
                process: self.readiness.clone(),
                leadership: Leadership::permanent(),
            };
            let (cache, reflector) = NamespaceCache::new(watch(api, watch_config(), &readiness));
            let reflector = reflector.map(io::Result::Ok);
            self.tasks.spawn("namespaces", TaskRule::LOOP, reflector);
            cache
        });
        let injector = match &namespaces {
            Some(namespaces) => Some(build_injector(&self.flags, &self.client, namespaces).await),
            None => None,
        };
        Started {
            origin,
            webhook_ca: webhook::start(
                &self.flags,
                &self.client,
                &self.tasks,
                &self.readiness,
                validator,
                injector,
            ),
            namespaces,
        }
    }
}

async fn build_injector(
    flags: &KubeFlags,
    client: &Client,
    namespaces: &NamespaceCache,
) -> Injector {
    /// First Kubernetes minor version with native sidecars.
    const NATIVE_SIDECARS_MINOR: u32 = 29;
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let minor = loop {
        match minor_version(client).await {
            Ok(minor) => break minor,
            Err(error) => tracing::warn!(error, "failed to get Kubernetes version; retrying"),
        }
        backoff.wait().await;
    };
    Injector {
        namespaces: namespaces.store(),
        api: Api::all(client.clone()),
        settings: InjectionSettings {
            proxy: flags.proxy.clone(),
            xds_address: xds_address(flags),
            native_sidecars: minor >= NATIVE_SIDECARS_MINOR,
            vip_cidr: flags.vip_cidr.clone(),
        },
    }
}

/// Returns the cluster's Kubernetes minor version, e.g. 36 for 1.36.
async fn minor_version(client: &Client) -> Result<u32, String> {
    let version = client.apiserver_version().await;
    let minor = version
        .map_err(|error| ApiError::from(error).to_string())?
        .minor;
    // Some cloud providers report `36+`.
    let number = minor
        .trim_end_matches(|c: char| !c.is_ascii_digit())
        .parse();
    number.map_err(|_| format!("the API server reported the invalid minor version {minor:?}"))
}

fn xds_address(flags: &KubeFlags) -> String {
    let mut urls = Vec::new();
    for url in &flags.xds_address {
        urls.push(url.to_string().trim_end_matches('/').to_owned());
    }
    urls.join(",")
}

fn gateway_settings(
    flags: &KubeFlags,
    zone: &ConnectedControlPlane,
    cluster: String,
) -> GatewaySettings {
    GatewaySettings {
        proxy: flags.proxy.clone(),
        cluster,
        zone: zone.status.name.clone(),
        xds_address: xds_address(flags),
        ca_digest: blake3::hash(zone.ca.as_bytes()).to_hex().as_str()[..16].to_owned(),
    }
}

/// Returns the [ID of the cluster](recovery::cluster_id). Retries until it succeeds.
async fn cluster_id(client: &Client, namespace: &str) -> String {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        match recovery::cluster_id(client, namespace).await {
            Ok(id) => return id,
            Err(error) if error.is_not_found() => tracing::warn!(
                namespace,
                "namespace not found; set --namespace to the control plane's namespace"
            ),
            Err(error) => {
                tracing::warn!(%error, "failed to get cluster ID; retrying")
            }
        }
        backoff.wait().await;
    }
}
