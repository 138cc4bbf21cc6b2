//! `torii-kube run`: connects the cluster and the plane, and works while it holds the Lease.

use std::convert::Infallible;
use std::io;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::FutureExt as _;
use k8s_openapi::api::core::v1::Namespace;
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

/// Name of the Lease of whoever works.
const LEASE: &str = "torii-kube";
/// Time limit for the end of the process.
const DRAIN: Duration = Duration::from_secs(5);

/// Why the program ends without having been asked to.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// Missing connection to a cluster.
    #[error(transparent)]
    Cluster(#[from] ConnectError),
    /// The log.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The metrics.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// A port, or a signal.
    #[error("{0}")]
    System(#[from] io::Error),
    /// Something that cannot go on without it has failed.
    #[error("{0}")]
    Failed(String),
}

/// Runs until it is asked to stop.
pub(crate) async fn run(flags: KubeFlags) -> Result<(), RunError> {
    torii_telemetry::log::init(None, None)?;
    torii_runtime::core_dumps::forbid();
    let metrics = Metrics::install(&[])?;
    let shutdown = Shutdown::new();
    shutdown.listen_for_signals()?;
    let tasks = Tasks::new(shutdown.clone());
    let readiness = Readiness::new();
    let blocker = readiness.register("control plane");
    let listener = tokio::net::TcpListener::bind(flags.diagnostics_address).await?;
    let served = torii_runtime::serve_plain(
        listener,
        diagnostics::router(readiness, metrics),
        shutdown.token(),
        ServeOptions::for_anybody("diagnostics"),
    );
    tasks.spawn("diagnostics", TaskRule::ESSENTIAL, served);
    let api = api::connect().await?;
    let identity = flags.identity.clone();
    let identity = identity.unwrap_or_else(|| {
        // That of the pod: the process has the same id in all of them.
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}-{}", host.trim(), std::process::id())
    });
    let leadership = LeaderElector::new(api.clone(), LEASE, &flags.namespace, &identity);
    let released = leadership.clone();
    let worked = Box::pin(work(flags, api, tasks.clone(), leadership, blocker));
    let reason = tokio::select! {
        reason = shutdown.stopping() => reason,
        never = worked => match never {},
    };
    released.release().await;
    tasks.join(DRAIN).await;
    if reason.is_failure() {
        Err(RunError::Failed(reason.to_string()))
    } else {
        Ok(())
    }
}

/// Answers the API server always, and works while the Lease is ours and our plane is there, again and again.
async fn work(
    flags: KubeFlags,
    api: ClusterApi,
    tasks: Tasks,
    mut leadership: LeaderElector,
    blocker: Blocker,
) -> Infallible {
    if flags.stands_by {
        blocker.clear();
    }
    let home = ClusterOrigin {
        namespace: flags.namespace.clone(),
        cluster: cluster(&api, &flags.namespace).await,
    };
    // The webhook's authority, once its port was opened.
    let mut listens = None;
    loop {
        let planes = tokio::select! {
            planes = ControlPlaneClients::reach(&flags) => planes,
            never = leadership.watch() => match never {},
        };
        let authority = match listens {
            Some(authority) => authority,
            None => {
                let judge = AdmissionValidator {
                    mode: planes.plane.status.mode(),
                    beside: planes.zone.as_ref().map(|zone| zone.status.mode()),
                    gateways: planes.zone().is_some(),
                    home: home.clone(),
                };
                let injector = match planes.zone() {
                    Some(_) => Some(injector(&flags, &api).await),
                    None => None,
                };
                listen(&flags, &api, tasks.clone(), (judge, injector)).await
            }
        };
        blocker.clear();
        let reason = tokio::select! {
            never = lead(&flags, &api, (&planes, &home), authority.as_deref(), &mut leadership) => match never {},
            reason = planes.lost() => reason,
        };
        tracing::warn!("{reason}: it is reached anew, and another replica may work");
        // A pod that stands by has no plane, and is ready all the same; in the one that leads the zone has a probe of its own.
        if !flags.stands_by {
            blocker.block(reason);
        }
        leadership.release().await;
        listens = Some(authority);
    }
}

/// Works whenever the Lease is ours.
async fn lead(
    flags: &KubeFlags,
    api: &ClusterApi,
    (planes, home): (&ControlPlaneClients, &ClusterOrigin),
    authority: Option<&str>,
    leadership: &mut LeaderElector,
) -> Infallible {
    let plane = &planes.plane.plane;
    loop {
        leadership.gain().await;
        tracing::info!("this replica works");
        let work = Box::pin(async {
            let (events, told) = EventRecorder::open(api.clone());
            let mut objects = JoinSet::new();
            for (taker, kinds) in planes.takers() {
                let documents = ResourceSyncContext {
                    api: api.clone(),
                    plane: taker.plane.clone(),
                    kinds,
                    home: home.clone(),
                    events: events.clone(),
                };
                // A task of its own: news wake it where they were read, and a change that somebody waits for waits for no other thread.
                objects.spawn(async move {
                    lasting("objects", || resource_sync::keep(documents.clone())).await;
                });
            }
            match planes.zone() {
                // Proxies are the zones'.
                None => {
                    tokio::join!(objects.join_next(), told);
                }
                Some(zone) => {
                    let shown = ca_publisher::show(api, &flags.namespace, &zone.ca);
                    let pods = PodContext {
                        api: api.clone(),
                        zone: zone.plane.clone(),
                        ca: zone.ca.clone(),
                        origin: PodOrigin {
                            cluster: home.cluster.clone(),
                            zone: zone.status.name.clone(),
                            namespace: home.namespace.clone(),
                        },
                        events: events.clone(),
                    };
                    let pods = lasting("pods", || pods::keep(pods.clone()));
                    let keeping = keeping(flags, api, (zone, home.cluster.clone()), events);
                    let instances =
                        lasting("instances", || gateway_instance::keep(keeping.clone()));
                    tokio::join!(objects.join_next(), instances, pods, told, shown);
                }
            }
        });
        tokio::select! {
            () = leadership.hold() => tracing::warn!("the Lease is lost: this replica stops working"),
            () = join_tokens::invite(api.clone(), plane.clone(), flags.namespace.clone(), flags.global_nodes.clone()) => {}
            () = announcing(flags, api, authority) => {}
            () = work => {}
        }
    }
}

/// Runs a part of the work. When that ends, it is a fault of ours: it begins again, and the others go on. Does not end.
async fn lasting<F: Future<Output = ()>>(part: &str, begin: impl Fn() -> F) {
    const LONGEST_PAUSE: Duration = Duration::from_secs(60);
    let mut backoff = Backoff::new(Duration::from_secs(1), LONGEST_PAUSE);
    loop {
        let began = tokio::time::Instant::now();
        // What it knew goes with it.
        let _ = AssertUnwindSafe(begin()).catch_unwind().await;
        tracing::error!(
            part,
            "a fault of torii-kube itself has ended a part of its work: it begins again"
        );
        if began.elapsed() > LONGEST_PAUSE {
            backoff.reset();
        }
        backoff.wait().await;
    }
}

/// Time for which a connection of the API server's may be without questions. It closes one itself after 90 s; whoever is faster than that may
/// close it on a question, which is not asked again then. And a new connection costs more than most answers.
const IDLE: Duration = Duration::from_secs(120);

/// Opens the webhook's port. Without one the door still asks the same; returns by what the API server knows it.
async fn listen(
    flags: &KubeFlags,
    api: &ClusterApi,
    tasks: Tasks,
    (judge, injector): (AdmissionValidator, Option<Injector>),
) -> Option<String> {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let trust = loop {
        match WebhookCerts::establish(api, &flags.namespace, &flags.webhook_service).await {
            Ok(trust) => break trust,
            // Without it no pod is created that is to have a proxy.
            Err(error) if error.may_pass() => {
                tracing::warn!(%error, "no webhook yet: trying again");
                backoff.wait().await;
            }
            Err(error) => {
                tracing::warn!(%error, "no webhook: what is wrong is said on objects alone");
                return None;
            }
        }
    };
    let listener = tokio::net::TcpListener::bind(flags.webhook_address).await;
    let listener = listener.inspect_err(
        |error| tracing::warn!(%error, address = %flags.webhook_address, "no webhook"),
    );
    let stop = tasks.shutdown().token();
    let options = ServeOptions {
        header_read_timeout: IDLE,
        proof_timeout: Duration::from_secs(3600),
        ..ServeOptions::new("webhook")
    };
    let served = torii_runtime::serve_tls(
        listener.ok()?,
        trust.tls,
        webhook::router(judge, injector),
        stop,
        options,
    );
    tasks.spawn("webhook", TaskRule::ESSENTIAL, served);
    Some(trust.authority)
}

/// Sees to it that the API server knows the webhook, also after somebody has installed it anew. Does not end.
async fn announcing(flags: &KubeFlags, api: &ClusterApi, authority: Option<&str>) {
    const EVERY: Duration = Duration::from_secs(60);
    let Some(authority) = authority else {
        return std::future::pending().await;
    };
    let mut backoff = Backoff::new(Duration::from_millis(200), EVERY);
    loop {
        match webhook::announce(api, &flags.webhook_configuration, authority).await {
            Ok(()) => {
                backoff.reset();
                tokio::time::sleep(EVERY).await;
            }
            // Until then no pod is created that is to have a proxy.
            Err(error) => {
                tracing::warn!(%error, "the API server does not know the webhook yet: trying again");
                backoff.wait().await;
            }
        }
    }
}

async fn injector(flags: &KubeFlags, api: &ClusterApi) -> Injector {
    /// The first version whose init containers can run as long as their pod.
    const SIDECARS: u32 = 29;
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let minor = loop {
        match api.minor_version().await {
            Ok(minor) => break minor,
            Err(error) => {
                tracing::warn!(%error, "the cluster does not tell its version: asking again")
            }
        }
        backoff.wait().await;
    };
    Injector {
        api: api.clone(),
        settings: InjectionSettings {
            image: flags.proxy_image.clone(),
            proxy_address: proxy_address(flags),
            has_sidecars: minor >= SIDECARS,
            vip_range: flags.vip_range.clone(),
        },
    }
}

fn proxy_address(flags: &KubeFlags) -> String {
    let address = flags.proxy_address.to_string();
    address.trim_end_matches('/').to_owned()
}

fn keeping(
    flags: &KubeFlags,
    api: &ClusterApi,
    (zone, cluster): (&ConnectedControlPlane, String),
    events: EventRecorder,
) -> InstanceContext {
    InstanceContext {
        api: api.clone(),
        zone: zone.plane.clone(),
        ca: zone.ca.clone(),
        events,
        settings: GatewaySettings {
            image: flags.proxy_image.clone(),
            cluster,
            zone: zone.status.name.clone(),
            proxy_address: proxy_address(flags),
            authority: blake3::hash(zone.ca.as_bytes()).to_hex().as_str()[..16].to_owned(),
        },
    }
}

/// Returns the id that tells this cluster from others: that of our namespace. Asks until it is told.
pub(crate) async fn cluster(api: &ClusterApi, namespace: &str) -> String {
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        let found: Result<Option<Value>, _> =
            api.get(&Collection::of::<Namespace>(None), namespace).await;
        match found {
            Ok(Some(found)) => {
                return found["metadata"]["uid"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned();
            }
            Ok(None) => tracing::warn!(
                namespace,
                "there is no such namespace: set --namespace to that of the control plane"
            ),
            Err(error) => {
                tracing::warn!(%error, "the cluster does not tell what it is: asking again")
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
    async fn a_part_that_ends_begins_again_while_others_go_on() {
        let begun = Cell::new(0);
        let part = lasting("test", async || {
            begun.set(begun.get() + 1);
            assert!(begun.get() != 2, "a fault");
        });
        let others = async {
            while begun.get() < 3 {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            () = part => panic!("it has ended"),
            () = others => {}
        }
    }
}
