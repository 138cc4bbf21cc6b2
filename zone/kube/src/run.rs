//! `torii-kube run`: connects to the cluster and the control plane, serves the webhooks, and runs
//! the controllers while it holds the Lease.

use std::convert::Infallible;
use std::io;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::core::v1::Namespace;
use kube::runtime::{WatchStreamExt as _, reflector, watcher};
use serde_json::Value;
use tokio::task::JoinSet;
use torii_runtime::{Backoff, Blocker, Readiness, ServeOptions, Shutdown, TaskRule, Tasks};
use torii_telemetry::{LogError, Metrics, MetricsError, diagnostics};

use crate::api::{self, ClusterApi, Collection, ConnectError};
use crate::ca_publisher;
use crate::config::KubeFlags;
use crate::connections::ControlPlaneClients;
use crate::control_plane::ConnectedControlPlane;
use crate::events::EventRecorder;
use crate::gateway_instance::{self, GatewaySettings, InstanceContext};
use crate::injection::InjectionSettings;
use crate::join_tokens;
use crate::leader_election::LeaderElector;
use crate::pods::{self, PodContext, PodOrigin};
use crate::resource_sync::{self, ClusterOrigin, ResourceSyncContext};
use crate::webhook::{self, AdmissionValidator, Injector, WebhookCerts};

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
    /// Failed to build the client for the webhook.
    #[error("failed to create Kubernetes client: {0}")]
    Client(#[from] kube::Error),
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
    torii_telemetry::log::init(None, None)?;
    torii_runtime::core_dumps::disable();
    let metrics = Metrics::install(&[])?;
    torii_telemetry::metrics::describe(webhook::WEBHOOK_METRICS);
    let shutdown = Shutdown::new();
    shutdown.listen_for_signals()?;
    let tasks = Tasks::new(shutdown.clone());
    let readiness = Readiness::new();
    let blocker = readiness.register("control plane");
    let drain = metrics.clone().drain_histograms(shutdown.token());
    tokio::spawn(drain);
    let listener = tokio::net::TcpListener::bind(flags.diagnostics_address).await?;
    let server = torii_runtime::serve_plain(
        listener,
        diagnostics::router(readiness, metrics),
        shutdown.token(),
        ServeOptions::for_unauthenticated("diagnostics"),
    );
    tasks.spawn("diagnostics", TaskRule::ESSENTIAL, server);
    let api = api::connect().await?;
    let client = kube::Client::try_default().await?;
    let identity = flags.identity.clone();
    let identity = identity.unwrap_or_else(|| {
        // Include the pod's hostname, because the process ID is the same in every pod.
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}-{}", host.trim(), std::process::id())
    });
    let elector = LeaderElector::new(api.clone(), LEASE_NAME, &flags.namespace, &identity);
    let releaser = elector.clone();
    let main_loop = Box::pin(serve(flags, (api, client), tasks.clone(), elector, blocker));
    let reason = tokio::select! {
        reason = shutdown.stopping() => reason,
        never = main_loop => match never {},
    };
    releaser.release().await;
    tasks.join(SHUTDOWN_TIMEOUT).await;
    if reason.is_failure() {
        Err(RunError::Failed(reason.to_string()))
    } else {
        Ok(())
    }
}

/// Serves the webhooks, and runs the controllers while this replica holds the Lease. Reconnects
/// whenever the connection to the control plane fails.
async fn serve(
    flags: KubeFlags,
    (api, client): (ClusterApi, kube::Client),
    tasks: Tasks,
    mut elector: LeaderElector,
    blocker: Blocker,
) -> Infallible {
    if flags.standby {
        blocker.clear();
    }
    let origin = ClusterOrigin {
        namespace: flags.namespace.clone(),
        cluster: cluster_id(&api, &flags.namespace).await,
    };
    // The webhook CA, set once the webhook server has been started.
    let mut webhook_state = None;
    loop {
        let clients = tokio::select! {
            clients = ControlPlaneClients::connect(&flags) => clients,
            never = elector.watch() => match never {},
        };
        let webhook_ca = match webhook_state {
            Some(webhook_ca) => webhook_ca,
            None => {
                let validator = AdmissionValidator {
                    mode: clients.primary.mode(),
                    colocated_zone: clients.zone.as_ref().map(|zone| zone.mode()),
                    runs_gateways: clients.zone().is_some(),
                    origin: origin.clone(),
                };
                let injector = match clients.zone() {
                    Some(_) => Some(build_injector(&flags, &api, client.clone()).await),
                    None => None,
                };
                start_webhook(&flags, &api, tasks.clone(), (validator, injector)).await
            }
        };
        blocker.clear();
        let reason = tokio::select! {
            never = run_controllers(&flags, &api, (&clients, &origin), webhook_ca.as_deref(), &mut elector) => match never {},
            reason = clients.wait_for_disconnect() => reason,
        };
        tracing::warn!("{reason}; releasing the Lease and reconnecting");
        // A standby pod has no control plane but must stay ready. In the leader pod, the zone has
        // its own readiness probe.
        if !flags.standby {
            blocker.block(reason);
        }
        elector.release().await;
        webhook_state = Some(webhook_ca);
    }
}

/// Runs the controllers whenever this replica holds the Lease.
async fn run_controllers(
    flags: &KubeFlags,
    api: &ClusterApi,
    (clients, origin): (&ControlPlaneClients, &ClusterOrigin),
    webhook_ca: Option<&str>,
    elector: &mut LeaderElector,
) -> Infallible {
    let control_plane = &clients.primary.client;
    loop {
        elector.acquire().await;
        tracing::info!("acquired Lease; starting controllers");
        let controllers = Box::pin(async {
            let (events, event_writer) = EventRecorder::new(api.clone());
            let mut sync_tasks = JoinSet::new();
            for (target, kinds) in clients.sync_targets() {
                let context = ResourceSyncContext {
                    api: api.clone(),
                    control_plane: target.client.clone(),
                    kinds,
                    origin: origin.clone(),
                    events: events.clone(),
                };
                // Spawn a separate task, so that the thread that reads an event also runs the sync
                // and the change does not wait for another thread.
                sync_tasks.spawn(async move {
                    supervise("objects", || resource_sync::run(context.clone())).await;
                });
            }
            match clients.zone() {
                // Only zones have proxies.
                None => {
                    tokio::join!(sync_tasks.join_next(), event_writer);
                }
                Some(zone) => {
                    let ca_task = ca_publisher::publish(api, &flags.namespace, &zone.ca);
                    let pods = PodContext {
                        api: api.clone(),
                        zone: zone.client.clone(),
                        ca: zone.ca.clone(),
                        origin: PodOrigin {
                            cluster: origin.cluster.clone(),
                            zone: zone.status.name.clone(),
                            namespace: origin.namespace.clone(),
                        },
                        events: events.clone(),
                    };
                    let pods = supervise("pods", || pods::run(pods.clone()));
                    let context =
                        instance_context(flags, api, (zone, origin.cluster.clone()), events);
                    let instances =
                        supervise("instances", || gateway_instance::run(context.clone()));
                    tokio::join!(
                        sync_tasks.join_next(),
                        instances,
                        pods,
                        event_writer,
                        ca_task
                    );
                }
            }
        });
        tokio::select! {
            () = elector.hold() => tracing::warn!("lost Lease; stopping controllers"),
            () = join_tokens::run(api.clone(), control_plane.clone(), flags.namespace.clone(), flags.global_nodes.clone()) => {}
            () = sync_ca_bundle(flags, api, webhook_ca) => {}
            () = controllers => {}
        }
    }
}

/// Runs a controller and restarts it with backoff if it exits or panics, without affecting the
/// others. Never returns.
async fn supervise<F: Future<Output = ()>>(controller: &str, start: impl Fn() -> F) {
    const MAX_BACKOFF: Duration = Duration::from_secs(60);
    let mut backoff = Backoff::new(Duration::from_secs(1), MAX_BACKOFF);
    loop {
        let started = tokio::time::Instant::now();
        // The controller's state is dropped with it, so unwinding is safe.
        let _ = AssertUnwindSafe(start()).catch_unwind().await;
        tracing::error!(controller, "controller exited unexpectedly; restarting");
        if started.elapsed() > MAX_BACKOFF {
            backoff.reset();
        }
        backoff.wait().await;
    }
}

/// Starts the webhook server and returns its CA certificate, or `None` if it cannot start. The
/// control plane validates resources either way.
async fn start_webhook(
    flags: &KubeFlags,
    api: &ClusterApi,
    tasks: Tasks,
    (validator, injector): (AdmissionValidator, Option<Injector>),
) -> Option<String> {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let certs = loop {
        match WebhookCerts::load_or_create(api, &flags.namespace, &flags.webhook_service).await {
            Ok(certs) => break certs,
            // Keep retrying, because pods that need a sidecar cannot be created without the
            // webhook.
            Err(error) if error.is_retryable() => {
                tracing::warn!(%error, "failed to set up webhook certificates; retrying");
                backoff.wait().await;
            }
            Err(error) => {
                tracing::warn!(%error, "webhook disabled; validation errors will only appear in object statuses");
                return None;
            }
        }
    };
    let listener = tokio::net::TcpListener::bind(flags.webhook_address).await;
    let listener = listener.inspect_err(
        |error| tracing::warn!(%error, address = %flags.webhook_address, "failed to bind webhook address; webhook disabled"),
    );
    let stop = tasks.shutdown().token();
    let router = webhook::router(validator, injector);
    let server = webhook::serve(listener.ok()?, certs.tls, router, stop);
    tasks.spawn("webhook", TaskRule::ESSENTIAL, server);
    Some(certs.ca_pem)
}

/// Keeps the `caBundle` of the webhook configurations up to date, including after a reinstall.
/// Never returns.
async fn sync_ca_bundle(flags: &KubeFlags, api: &ClusterApi, webhook_ca: Option<&str>) {
    const SYNC_INTERVAL: Duration = Duration::from_secs(60);
    let Some(webhook_ca) = webhook_ca else {
        return std::future::pending().await;
    };
    let mut backoff = Backoff::new(Duration::from_millis(200), SYNC_INTERVAL);
    loop {
        match webhook::update_ca_bundle(api, &flags.webhook_configuration, webhook_ca).await {
            Ok(()) => {
                backoff.reset();
                tokio::time::sleep(SYNC_INTERVAL).await;
            }
            // Until this succeeds, pods that need a sidecar cannot be created.
            Err(error) => {
                tracing::warn!(%error, "failed to update webhook caBundle; retrying");
                backoff.wait().await;
            }
        }
    }
}

async fn build_injector(flags: &KubeFlags, api: &ClusterApi, client: kube::Client) -> Injector {
    /// First Kubernetes minor version with native sidecars.
    const NATIVE_SIDECARS_MINOR: u32 = 29;
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let minor = loop {
        match api.minor_version().await {
            Ok(minor) => break minor,
            Err(error) => {
                tracing::warn!(%error, "failed to get Kubernetes version; retrying")
            }
        }
        backoff.wait().await;
    };
    let api = kube::Api::<Namespace>::all(client);
    let (namespaces, writer) = reflector::store();
    let events = watcher(api.clone(), watcher::Config::default())
        .default_backoff()
        .modify(|namespace| namespace.metadata.managed_fields = None)
        .reflect(writer);
    tokio::spawn(events.for_each(async |event| {
        if let Err(error) = event {
            tracing::warn!(%error, "failed to watch namespaces; retrying");
        }
    }));
    Injector {
        namespaces,
        api,
        settings: InjectionSettings {
            image: flags.proxy_image.clone(),
            xds_address: xds_address(flags),
            native_sidecars: minor >= NATIVE_SIDECARS_MINOR,
            vip_cidr: flags.vip_cidr.clone(),
        },
    }
}

fn xds_address(flags: &KubeFlags) -> String {
    let address = flags.xds_address.to_string();
    address.trim_end_matches('/').to_owned()
}

fn instance_context(
    flags: &KubeFlags,
    api: &ClusterApi,
    (zone, cluster): (&ConnectedControlPlane, String),
    events: EventRecorder,
) -> InstanceContext {
    InstanceContext {
        api: api.clone(),
        zone: zone.client.clone(),
        ca: zone.ca.clone(),
        events,
        settings: GatewaySettings {
            image: flags.proxy_image.clone(),
            cluster,
            zone: zone.status.name.clone(),
            xds_address: xds_address(flags),
            ca_digest: blake3::hash(zone.ca.as_bytes()).to_hex().as_str()[..16].to_owned(),
        },
    }
}

/// Returns the cluster ID, which is the UID of the control plane's namespace. Retries until it
/// succeeds.
pub(crate) async fn cluster_id(api: &ClusterApi, namespace: &str) -> String {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        let object: Result<Option<Value>, _> = api
            .get(&Collection::builtin::<Namespace>(None), namespace)
            .await;
        match object {
            Ok(Some(object)) => {
                return object["metadata"]["uid"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned();
            }
            Ok(None) => tracing::warn!(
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

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn supervise_restarts_controller_after_exit_or_panic() {
        let starts = Cell::new(0);
        let controller = supervise("test", async || {
            starts.set(starts.get() + 1);
            assert!(starts.get() != 2, "test panic");
        });
        let others = async {
            while starts.get() < 3 {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            () = controller => panic!("the supervisor exited"),
            () = others => {}
        }
    }
}
