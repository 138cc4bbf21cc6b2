//! Starts the components of a zone control plane and runs them until shutdown.

mod dataplane_port;
mod issuers;
mod kuma_import;
mod node;
mod readiness;
mod roles;
mod stream_gates;
#[cfg(test)]
mod tests;
mod token_file;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio_util::task::TaskTracker;

use torii_ads::ProxyStatusTable;
use torii_api::admin::expiry::{self, CertificatesInUse};
use torii_api::inspect::InsightSource;
use torii_api::inspect::proxy_query::ProxyQueries;
use torii_api::rest_certificate::RestCertificateError;
use torii_api::rollouts::RolloutReconciler;
use torii_api::status::StatusEvaluator;
use torii_api::{Api, OidcConfigError, ServerInfo, StateBackup, TokenKeys, router_with};
use torii_audit::AuditLog;
use torii_auth::tls::CertificateFiles;
use torii_auth::token::TokenFileError;
use torii_cluster::ca_rotation::{CaRotator, with_digest_header};
use torii_console::WebConsole;
use torii_kds::kuma::ZoneInstanceId;
use torii_reconcile::{ReconcileStatus, Reconciler};
use torii_resource::Mode;
use torii_runtime::{BindError, Readiness, Shutdown, TaskRule, Tasks, clock};
use torii_store::{OpenError, Store};
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::MetricsError;

use crate::api::access::ZoneAccess;
use crate::api::plan::ZonePlanner;
use crate::api::proxy_query::ProxyQueryHandler;
use crate::api::routes::{self, ZoneRouteState};
use crate::cluster::{self, ZoneClusterError};
use crate::config::ZoneConfig;
use crate::cross_zone::ingress::AdvertisedServices;
use crate::cross_zone::vip_cidr::ZoneVipCidrError;
use crate::engine::Engine;
use crate::engine::last_known_good::{self, LastKnownGood};
use crate::engine::resolver;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::gateway_api::GatewayApiStatus;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::kds_client::{KdsClient, KdsClientStatus};
use crate::metrics;
use crate::pki::certificates::ProxyCertificates;
use crate::pki::identity::{IdentityError, TOKEN_SEED_SECRET, ZoneIdentity};
use crate::ports::ZoneRouters;
use crate::proxies::admin_stream::AdminStreams;
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::expected;
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::rejections::RejectedProxies;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::reconcilers::failover_ports::FailoverPortReconciler;
use crate::reconcilers::mesh_services::MeshServiceReconciler;
use crate::reconcilers::vips::ZoneVipReconciler;
use crate::reconcilers::zone_ingress::ZoneIngressReconciler;
use crate::rollouts::RolloutRunner;
use crate::storage::local_state::LocalStateError;
use crate::storage::replica;
use crate::traffic::TrafficCounters;
pub use kuma_import::KUMA_IMPORT_SECRET;
use node::Node;
pub use node::run;
use readiness::update_readiness;

/// Time allowed for all tasks to finish on shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);

/// A failure to start the zone control plane.
#[derive(Debug, thiserror::Error)]
pub enum ZoneStartError {
    /// Certificates or keys could not be loaded or created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The zone token file could not be read.
    #[error(transparent)]
    Token(#[from] TokenFileError),
    /// The operator's certificate for the REST port is invalid.
    #[error(transparent)]
    RestCertificate(#[from] RestCertificateError),
    /// The providers for single sign-on are invalid.
    #[error(transparent)]
    Oidc(#[from] OidcConfigError),
    /// A port could not be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The store could not be opened.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// Zone-only state could not be restored.
    #[error(transparent)]
    LocalState(#[from] LocalStateError),
    /// The node could not take part in its cluster.
    #[error(transparent)]
    Cluster(#[from] ZoneClusterError),
    /// The VIP CIDRs could not be applied.
    #[error(transparent)]
    VipCidr(#[from] ZoneVipCidrError),
    /// The metrics recorder could not be installed.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
}

/// Starts the engine and the components around it, which run as long as `tasks`. Unless `is_leader`,
/// they only serve what `store` has.
fn serve(
    node: &Node,
    config: &Arc<ZoneConfig>,
    store: &Store,
    tasks: &Tasks,
    is_leader: bool,
) -> ZoneRouters {
    let Node {
        identity,
        oidc_providers,
        api_certificate,
        telemetry,
        ..
    } = node;
    let shutdown = tasks.shutdown();
    // The engine sets this gauge only when the problems change.
    metrics::set_unhealthy_endpoints(0);
    metrics::set_connected(false);
    let readiness = Readiness::new();
    let components = Components::new(config, node, store.clone(), is_leader, tasks, &readiness);
    let expiry_tx = watch::Sender::default();
    let certificates = expiry_tx.subscribe();
    tasks.spawn_loop(
        "certificate expiry",
        expiry::watch_certificates(store.clone(), expiry_tx),
    );
    let route_state = components.route_state(identity, certificates, api_certificate.clone());
    let evaluator = StatusEvaluator::new(Arc::<ZoneRouteState>::clone(&route_state));
    tasks.spawn(
        "status metrics",
        TaskRule::ESSENTIAL,
        reset_metrics(evaluator.clone(), shutdown.clone()),
    );
    let planner = torii_api::Planner::new(route_state.queries.planner.clone());
    let rotator = CaRotator {
        node: node.ca.clone(),
        clients: Arc::new({
            let inventory = route_state.inventory.clone();
            let streams = route_state.queries.admin_streams.clone();
            move |_| streams.ca_clients(inventory.since(0).reports)
        }),
        derived_secret: Some((TOKEN_SEED_SECRET, identity.token_seed.expose().to_owned())),
    };
    let zone_routes = || {
        let insight_source = InsightSource(Arc::<ZoneRouteState>::clone(&route_state));
        let mut routes =
            routes::zone_routes().with_extension(ProxyQueries::new(route_state.queries.clone()));
        if let Some(cluster) = &node.cluster {
            routes = routes.with_extension(cluster.members.clone());
        }
        routes
            .with_extension(Arc::clone(&route_state))
            .with_extension(evaluator.clone())
            .with_extension(rotator.clone())
            .with_extension(insight_source)
    };
    let api = components
        .api(shutdown)
        .with_planner(planner)
        .with_oidc_providers(oidc_providers.clone());
    let reports = InsightSource(Arc::<ZoneRouteState>::clone(&route_state));
    let rollouts = RolloutReconciler::new(api.clone(), reports);
    let rollouts = run_reconciler(store.clone(), rollouts, components.reconcile_status.clone());
    let kds_client = components.kds_client.clone();
    tasks.spawn_loop("reconciler rollouts", async move {
        // A zone that lost its store has its rollouts before the resources that they change.
        if !replica::has_synced(&kds_client.store.view()) {
            kds_client.wait_until_connected().await;
        }
        rollouts.await;
    });
    let plain = api.clone().without_tls();
    let console = WebConsole::new((*api.mode).clone())
        .with_audit_log(components.audit_log.clone())
        .with_providers(oidc_providers.list())
        .watching(route_state.inventory.changes())
        .watching(store.disk())
        .watching(store.peer_disks())
        .watching(route_state.queries.engine.status())
        .watching(route_state.kds_status.subscribe());
    ZoneRouters {
        runs_engine: true,
        dataplane: components.dataplane_router(node, readiness.clone(), shutdown),
        http: console.serve_with(router_with(plain, zone_routes())),
        api: console.serve_with(with_digest_header(
            router_with(api, zone_routes()),
            &node.ca,
        )),
        diagnostics: diagnostics::router(readiness, {
            let traffic = components.kds_client.traffic;
            let resolved = route_state.queries.engine.resolved_statuses();
            let zone = config.name.clone();
            telemetry
                .clone()
                .with_collector(move || evaluator.record_metrics())
                .with_text(move |text| {
                    traffic.write_metrics(text);
                    let statuses = resolved.borrow().clone().unwrap_or_default();
                    statuses.write_budget_metrics(&zone, text);
                })
        }),
    }
}

/// The shared components from which the zone's routes and services are built.
struct Components {
    is_leader: bool,
    kds_client: KdsClient,
    snapshots: SnapshotCache,
    status_table: ProxyStatusTable,
    endpoint_health: EndpointHealthTracker,
    disconnects: DisconnectTracker,
    advertised_services: AdvertisedServices,
    reconcile_status: ReconcileStatus,
    keys: TokenKeys,
    audit_log: AuditLog,
    state_backup: Option<StateBackup>,
}

impl Components {
    /// Creates the components and spawns their tasks.
    fn new(
        config: &Arc<ZoneConfig>,
        node: &Node,
        store: Store,
        is_leader: bool,
        tasks: &Tasks,
        readiness: &Readiness,
    ) -> Self {
        let identity = &node.identity;
        let snapshots = SnapshotCache::new(config.traffic_samples);
        let certificates = ProxyCertificates::new(clock::latest);
        let endpoint_health = EndpointHealthTracker::new(config.load_report_interval);
        let (engine, handle) = Engine::new(
            &config.name,
            store.clone(),
            snapshots.clone(),
            certificates.clone(),
            endpoint_health.clone(),
        );
        let advertised_services = AdvertisedServices::default();
        let engine = engine
            .with_advertised_services(advertised_services.clone())
            .with_tunnels(identity.tunnel.clone());
        let status_table = engine.status_table();
        tasks.spawn_loop("rejection records", engine.record_writer());
        let disconnects = DisconnectTracker::default();
        let reconcile_status = ReconcileStatus::default();
        let deregistration = DeregistrationReconciler {
            disconnects: disconnects.clone(),
            snapshots: snapshots.clone(),
            status_table: status_table.clone(),
            engine: handle.clone(),
        };
        let deregistration = run_deregistration(
            store.clone(),
            deregistration,
            reconcile_status.clone(),
            disconnects.clone(),
        );
        tasks.spawn_loop("reconciler deregistration", deregistration);
        let ingresses = ZoneIngressReconciler {
            advertised_services: advertised_services.clone(),
            snapshots: snapshots.clone(),
            zone: config.name.clone(),
            tunnel_key: identity.tunnel.key.clone(),
        };
        let ingresses = run_zone_ingress(store.clone(), ingresses, reconcile_status.clone());
        tasks.spawn_loop("reconciler zone-ingress", ingresses);
        let vips = run_reconciler(
            store.clone(),
            ZoneVipReconciler::default(),
            reconcile_status.clone(),
        );
        tasks.spawn_loop("reconciler vips", vips);
        let services = MeshServiceReconciler::new(&config.name);
        let services = run_reconciler(store.clone(), services, reconcile_status.clone());
        tasks.spawn_loop("reconciler mesh-services", services);
        let inventory = ProxyInventory::new(
            handle.overlay.clone(),
            handle.status(),
            snapshots.clone(),
            status_table.clone(),
            certificates,
        );
        tasks.spawn_loop("proxy inventory", inventory.clone().run());
        let proxies = status_table.clone();
        let snapshot_cache = snapshots.clone();
        let gateway_api =
            GatewayApiStatus::new(store.clone(), handle.clone(), snapshot_cache, proxies);
        tasks.spawn_loop("Gateway API status", gateway_api.clone().run());
        let failover_ports = FailoverPortReconciler {
            zone: config.name.clone(),
            resolved: handle.resolved_statuses(),
            statuses: gateway_api.published(),
        };
        let failover_ports = failover_ports.run(store.clone(), reconcile_status.clone());
        tasks.spawn_loop("reconciler failover-ports", failover_ports);
        let server_info = Arc::new(ServerInfo::for_current_process(&config.name));
        let traffic = TrafficCounters::new(&config.name, config.max_traffic_series.into());
        let queries = ProxyQueryHandler {
            planner: ZonePlanner::new(
                &config.name,
                store.clone(),
                handle.clone(),
                snapshots.clone(),
                traffic.clone(),
            ),
            zone: config.name.as_str().into(),
            status_table: status_table.clone(),
            engine: handle.clone(),
            snapshots: snapshots.clone(),
            endpoint_health: endpoint_health.clone(),
            admin_streams: AdminStreams::default(),
            traffic: traffic.clone(),
            access: Arc::new(ZoneAccess::new(config, &identity.ca_pem, &store)),
        };
        let rollouts = RolloutRunner {
            store: store.clone(),
            proxies: queries.clone(),
            inventory: inventory.clone(),
            traffic: traffic.by_proxy.clone(),
        };
        let kds_status = KdsClientStatus {
            error: if is_leader {
                String::new()
            } else {
                "this node of the zone has no quorum".to_owned()
            },
            kuma_import: kuma_import::state(config, &store.view()),
            host_problems: crate::problem::before_host_report(config),
            ..KdsClientStatus::default()
        };
        tasks.spawn_loop("traffic counters", traffic.clone().run());
        let health = handle.traffic_health.clone();
        tasks.spawn_loop(
            "traffic health",
            health.run(handle.clone(), snapshots.clone(), endpoint_health.clone()),
        );
        let kds_client = KdsClient {
            config: Arc::clone(config),
            store: store.clone(),
            engine: handle,
            inventory,
            gateway_api,
            queries,
            attestation_tokens: AttestationTokens::default(),
            rejections: RejectedProxies::default(),
            traffic,
            instance: Arc::new(ZoneInstanceId {
                instance: cluster::id(&store.view())
                    .unwrap_or(&server_info.instance_id)
                    .to_owned(),
                data_dir_id: identity.tunnel.key.to_string(),
                address: config.raft.address.unwrap_or(config.address),
            }),
            server_info,
            status: Arc::new(watch::Sender::new(kds_status)),
            renewed_token: watch::Sender::default(),
            reconnect: Arc::new(Notify::new()),
            persist_tasks: TaskTracker::new(),
            pending_fence: Arc::default(),
        };
        let stop = tasks.shutdown().token();
        tasks.spawn_loop("engine", engine.run(stop.clone()));
        let sync_gate = readiness.register("initial sync");
        tasks.spawn_loop("readiness", update_readiness(kds_client.clone(), sync_gate));
        kuma_import::spawn(tasks, &kds_client, readiness);
        let dns = resolver::run(kds_client.store.clone(), kds_client.engine.clone());
        tasks.spawn_loop("DNS resolver", dns);
        let release =
            last_known_good::release_postponed(kds_client.store.clone(), kds_client.engine.clone());
        tasks.spawn_loop("postponed certificates", release);
        if is_leader {
            tasks.spawn_loop("global", kds_client.clone().run(stop));
            if let Some(cluster) = &node.cluster {
                let status = kds_client.status.subscribe();
                let is_connected = move || !status.borrow().connected_to.is_empty();
                tasks.spawn_loop(
                    "handover",
                    cluster.report_cut_off(store.clone(), is_connected),
                );
            }
            tasks.spawn_loop("rollouts", rollouts.run());
            tasks.spawn_loop(
                "expected proxies",
                expected::run(store, kds_client.engine.status()),
            );
            issuers::spawn(tasks, &kds_client, reconcile_status.clone());
        }
        Self {
            kds_client,
            snapshots,
            status_table,
            endpoint_health,
            disconnects,
            advertised_services,
            reconcile_status,
            is_leader,
            keys: node.keys.clone(),
            audit_log: node.audit_log.clone(),
            state_backup: config.ephemeral.then(|| StateBackup {
                dir: config.data_dir.clone(),
                revision: node.backed_up.subscribe(),
            }),
        }
    }

    fn route_state(
        &self,
        identity: &ZoneIdentity,
        certificates: watch::Receiver<CertificatesInUse>,
        api_certificate: Option<Arc<CertificateFiles>>,
    ) -> Arc<ZoneRouteState> {
        let kds_client = self.kds_client.clone();
        let ca_expiry = expiry::control_plane_ca("the zone", &identity.ca_pem);
        expiry::record_metrics(ca_expiry.as_slice());
        Arc::new(ZoneRouteState {
            queries: kds_client.queries,
            store: kds_client.store,
            inventory: kds_client.inventory,
            gateway_api: kds_client.gateway_api,
            kds_status: kds_client.status,
            rejections: kds_client.rejections,
            reconnect: kds_client.reconnect,
            reconcile_status: self.reconcile_status.clone(),
            audit_log: self.audit_log.clone(),
            ca_expiry: ca_expiry.into_iter().collect(),
            certificates,
            api_certificate,
            kuma_certificate: identity.kuma_certificate.clone(),
        })
    }

    fn api(&self, shutdown: &Shutdown) -> Api {
        let kds_client = &self.kds_client;
        let mode = Mode::Zone(kds_client.config.name.clone());
        let server_info = ServerInfo::clone(&kds_client.server_info);
        Api::new(
            kds_client.store.clone(),
            mode,
            self.keys.clone(),
            server_info,
        )
        .with_admission_hooks(Arc::new(LastKnownGood))
        .with_protection(Arc::clone(&kds_client.queries.planner.protection))
        .with_key_users(Arc::new(kds_client.queries.clone()))
        .with_failures(Arc::new(kds_client.queries.clone()))
        .with_audit_log(self.audit_log.clone())
        .with_state_backup(self.state_backup.clone())
        .with_stop(shutdown.token())
        .with_traffic(kds_client.traffic.reports.clone())
    }
}

/// Runs the deregistration reconciler.
async fn run_deregistration(
    store: Store,
    reconciler: DeregistrationReconciler,
    reconcile_status: ReconcileStatus,
    disconnects: DisconnectTracker,
) {
    torii_reconcile::run(store, reconciler, reconcile_status, disconnects.changed()).await;
}

/// Runs the ZoneIngress reconciler.
async fn run_zone_ingress(
    store: Store,
    reconciler: ZoneIngressReconciler,
    reconcile_status: ReconcileStatus,
) {
    let advertised_services = reconciler.advertised_services.clone();
    torii_reconcile::run(
        store,
        reconciler,
        reconcile_status,
        advertised_services.changed(),
    )
    .await;
}

/// Runs a reconciler that depends only on the store.
async fn run_reconciler(store: Store, reconciler: impl Reconciler, status: ReconcileStatus) {
    torii_reconcile::run(store, reconciler, status, &Notify::new()).await;
}

/// Keeps the gauges of this role from outlasting it.
async fn reset_metrics(evaluator: StatusEvaluator, shutdown: Shutdown) -> Result<(), !> {
    shutdown.stopping().await;
    evaluator.reset_metrics();
    Ok(())
}
