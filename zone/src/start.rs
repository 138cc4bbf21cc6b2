//! Builds a zone's parts in order and runs them until the process is asked to stop. No decisions.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::sync::{Notify, watch};
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use torii_ads::{AdsServer, ProxyStatusTable};
use torii_api::admin::expiry::{self, ExpiringCredential};
use torii_api::authn::authn_layer::prove_first;
use torii_api::inspect::InsightSource;
use torii_api::{Api, ServerInfo, TokenKeys, admin::admin_socket, router_with};
use torii_auth::token::{self, TokenFileError};
use torii_kds::kuma::ZoneInstanceId;
use torii_proto::envoy::service::health::v3::health_discovery_service_server::HealthDiscoveryServiceServer;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::LoadReportingServiceServer;
use torii_reconcile::ReconcileStatus;
use torii_resource::Mode;
use torii_runtime::{
    BindError, Blocker, Readiness, RejectionLog, Shutdown, TaskRule, Tasks, clock, core_dumps,
    fd_limit,
};
use torii_store::{OpenError, Store, StoreConfig};
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::{Metrics, MetricsError};
use torii_transparent_proxy::HostInfo;

use crate::api::proxy_query::ProxyQueryHandler;
use crate::api::routes::{self, ZoneRouteState};
use crate::config::ZoneConfig;
use crate::cross_zone::ingress::AdvertisedServices;
use crate::cross_zone::vip_cidr::{self, ZoneVipCidrError};
use crate::engine::Engine;
use crate::engine::last_known_good::LastKnownGood;
use crate::engine::resolver;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::failover::replication::ReplicationTracker;
use crate::health::endpoint_health::{EndpointHealthTracker, LrsService};
use crate::health::hds::HdsService;
use crate::kds_client::{KdsClient, KdsClientStatus};
use crate::metrics;
use crate::pki::certificates::ProxyCertificates;
use crate::pki::identity::{self, IdentityError, ZoneAdminCredentials, ZoneIdentity};
use crate::ports::{ZonePorts, ZoneRouters};
use crate::proxies::admission::{ProxyAdmission, UNTIL_FREE};
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::bootstrap::{self, Bootstrap};
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::name_conflicts::NameConflicts;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::reconcilers::vips::ZoneVipReconciler;
use crate::reconcilers::zone_ingress::ZoneIngressReconciler;
use crate::storage::local_state::{self, LocalStateError};
use crate::storage::replica;

/// Time that everything has to end once the process is asked to stop.
const STOP: Duration = Duration::from_secs(8);

/// Why a zone did not start.
#[derive(Debug, thiserror::Error)]
pub enum ZoneStartError {
    /// Certificates and keys.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The file with the zone's token.
    #[error(transparent)]
    Token(#[from] TokenFileError),
    /// A taken port.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The store.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// File with what only the zone has.
    #[error(transparent)]
    Own(#[from] LocalStateError),
    /// Networks in which names are to have their addresses.
    #[error(transparent)]
    Range(#[from] ZoneVipCidrError),
    /// The metrics recorder.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
}

/// Runs a zone until `shutdown`. `way_in` is told how an operator gets in.
///
/// # Errors
/// When the zone cannot start; a part that fails later stops the process through `shutdown`.
pub async fn run(
    config: ZoneConfig,
    shutdown: Shutdown,
    way_in: impl FnOnce(&ZoneAdminCredentials),
) -> Result<(), ZoneStartError> {
    fd_limit::raise_limit();
    core_dumps::forbid();
    let config = Arc::new(config);
    let telemetry = Metrics::install(&[("role", "zone"), ("zone", &config.name)])?;
    metrics::describe();

    // Every port first: a taken one is told before anything else happens.
    let ports = ZonePorts::bind(&config).await?;
    let identity = identity::certificates(&config, clock::now())?;
    let data = config.data_dir.join("store");
    // Before the first start there is nothing to serve from: a command that has failed to write the token is told at once.
    if let Some(path) = config.token_file.as_ref().filter(|_| !data.exists()) {
        token::from_file(path)?;
    }
    let store = Store::open(StoreConfig::single(&config.name, data), None).await?;
    // A zone that has something to serve from starts whatever its token is; the file is read again at each call.
    if let Some(path) = config
        .token_file
        .as_ref()
        .filter(|_| !replica::followed(&store.view()))
        && let Err(error) = token::from_file(path)
    {
        store.shutdown().await;
        return Err(error.into());
    }
    let came_back = local_state::restore(&store, &config.data_dir).await?;
    let networks = HostInfo::networks();
    if let Err(error) = vip_cidr::choose(&config, &store, &networks, came_back, clock::now()).await
    {
        store.shutdown().await;
        return Err(error.into());
    }
    let operator = identity::operator(&config, &identity.ca_pem, &store, clock::now());
    if let Some(operator) = operator.await? {
        way_in(&operator);
    }

    let tasks = Tasks::new(shutdown.clone());
    let kept = local_state::keep(store.clone(), config.data_dir.clone());
    tasks.spawn_loop("file of what only the zone has", kept);
    let readiness = Readiness::new();
    let parts = Parts::new(&config, &identity, store.clone(), &tasks, &readiness);
    tasks.spawn_loop("metrics upkeep", telemetry.clone().upkeep(shutdown.token()));
    let tls = Arc::clone(&identity.tls);
    let followed = watch::Sender::default();
    let certificates = followed.subscribe();
    tasks.spawn_loop(
        "ends of certificates",
        expiry::follow(store.clone(), followed),
    );
    let authority = expiry::of_authority("the zone", &identity.ca_pem);
    expiry::measure(authority.as_slice());
    let picture = parts.picture(authority, certificates, &shutdown);
    let own = || {
        let observer = InsightSource(Arc::<ZoneRouteState>::clone(&picture));
        let routes = routes::own().with(picture.insight.clone());
        routes.with(Arc::clone(&picture)).with(observer)
    };
    let api = parts.api(&shutdown);
    let plain = api.clone().over_plain_http();
    let routers = ZoneRouters {
        dataplane: parts.dataplane(identity, &shutdown),
        http: router_with(plain, own()),
        api: router_with(api, own()),
        diagnostics: diagnostics::router(readiness, telemetry),
    };
    ports.serve(&tasks, &tls, routers);

    tasks.spawn("store", TaskRule::LOOP, failure(store.clone()));
    tracing::info!(zone = %config.name, address = %config.address, "zone runs");
    shutdown.stopping().await;
    // First the streams and requests, then the store under them.
    tasks.join(STOP).await;
    // What the last requests have written.
    local_state::save(&store, &config.data_dir);
    store.shutdown().await;
    Ok(())
}

/// Parts that the routes and services of a zone are made from.
struct Parts {
    upstream: KdsClient,
    slots: SnapshotCache,
    reports: ProxyStatusTable,
    backends: EndpointHealthTracker,
    absences: DisconnectTracker,
    offer: AdvertisedServices,
    board: ReconcileStatus,
    keys: TokenKeys,
}

impl Parts {
    /// Puts the parts together and starts those that are tasks.
    fn new(
        config: &Arc<ZoneConfig>,
        identity: &ZoneIdentity,
        store: Store,
        tasks: &Tasks,
        readiness: &Readiness,
    ) -> Self {
        let slots = SnapshotCache::default();
        let certificates = ProxyCertificates::new(clock::now);
        let backends = EndpointHealthTracker::default();
        let (engine, handle) = Engine::new(
            &config.name,
            store.clone(),
            slots.clone(),
            certificates,
            backends.clone(),
        );
        let offer = AdvertisedServices::default();
        let engine = engine
            .with_host_tables(config.host_tables)
            .with_offer(offer.clone())
            .with_tunnels(identity.tunnel.clone());
        let reports = ProxyStatusTable::new();
        let (absences, board) = (DisconnectTracker::default(), ReconcileStatus::default());
        let departures = DeregistrationReconciler {
            absences: absences.clone(),
            slots: slots.clone(),
            reports: reports.clone(),
            engine: handle.clone(),
        };
        let departures = keep(store.clone(), departures, board.clone(), absences.clone());
        tasks.spawn_loop("keeper departures", departures);
        let ingresses = ZoneIngressReconciler {
            offer: offer.clone(),
            slots: slots.clone(),
            zone: config.name.clone(),
            tunnel_key: identity.tunnel.key.clone(),
        };
        let ingresses = keep_ingresses(store.clone(), ingresses, board.clone());
        tasks.spawn_loop("keeper ingresses", ingresses);
        let own_names = keep_names(store.clone(), board.clone());
        tasks.spawn_loop("keeper names", own_names);
        let census = ProxyInventory::new(handle.picture(), slots.clone(), reports.clone());
        tasks.spawn_loop("census", census.clone().follow());
        let about = Arc::new(ServerInfo::this_process(&config.name));
        let insight = ProxyQueryHandler {
            zone: config.name.as_str().into(),
            engine: handle.clone(),
            slots: slots.clone(),
            backends: backends.clone(),
        };
        let standing = KdsClientStatus {
            inherited: replica::inherited(&store.view()),
            ..KdsClientStatus::default()
        };
        let upstream = KdsClient {
            config: Arc::clone(config),
            store: store.clone(),
            engine: handle,
            census,
            insight,
            vouchers: AttestationTokens::default(),
            rivals: NameConflicts::default(),
            process: Arc::new(ZoneInstanceId {
                instance: about.instance_id.clone(),
                folder: identity.fingerprint.clone(),
                address: config.address,
            }),
            about,
            standing: Arc::new(watch::Sender::new(standing)),
            again: Arc::new(Notify::new()),
            storing: TaskTracker::new(),
            second_copies: ReplicationTracker::default(),
            unstored: Arc::default(),
        };
        let keys = TokenKeys::of(&store);
        let machine = admin_socket::serve(
            config.data_dir.clone(),
            format!("zone {}", config.name),
            store,
            keys.clone(),
        );
        tasks.spawn("socket of the machine", TaskRule::OPTIONAL, machine);
        let stop = tasks.shutdown().token();
        tasks.spawn_loop("engine", engine.run(stop.clone()));
        let copy = readiness.register("copy of the global");
        tasks.spawn_loop("readiness", follow_readiness(upstream.clone(), copy));
        tasks.spawn_loop("global", upstream.clone().run(stop));
        let names = resolver::follow(upstream.store.clone(), upstream.engine.clone());
        tasks.spawn_loop("host names", names);
        Self {
            upstream,
            slots,
            reports,
            backends,
            absences,
            offer,
            board,
            keys,
        }
    }

    fn picture(
        &self,
        own: Option<ExpiringCredential>,
        certificates: watch::Receiver<Arc<Vec<ExpiringCredential>>>,
        shutdown: &Shutdown,
    ) -> Arc<ZoneRouteState> {
        let upstream = self.upstream.clone();
        Arc::new(ZoneRouteState {
            insight: upstream.insight,
            store: upstream.store,
            census: upstream.census,
            standing: upstream.standing,
            rivals: upstream.rivals,
            again: upstream.again,
            board: self.board.clone(),
            own_ends: own.into_iter().collect(),
            certificates,
            second_copies: upstream.second_copies,
            shutdown: shutdown.clone(),
        })
    }

    fn api(&self, shutdown: &Shutdown) -> Api {
        let upstream = &self.upstream;
        let mode = Mode::Zone(upstream.config.name.clone());
        let about = ServerInfo::clone(&upstream.about);
        Api::new(upstream.store.clone(), mode, self.keys.clone(), about)
            .with_companions(Arc::new(LastKnownGood))
            .with_stop(shutdown.token())
            .with_second_copy(Arc::new(upstream.second_copies.clone()))
    }

    /// Bootstrap, ADS, load reports and probes.
    fn dataplane(&self, identity: ZoneIdentity, shutdown: &Shutdown) -> Router {
        let upstream = self.upstream.clone();
        let blank = !replica::followed(&upstream.store.view());
        let config = upstream.config;
        let door = ProxyAdmission {
            api: self.api(shutdown),
            store: upstream.store,
            keys: self.keys.clone(),
            slots: self.slots.clone(),
            engine: upstream.engine,
            reports: self.reports.clone(),
            grace: config.deregistration,
            patience: UNTIL_FREE,
            by_name: config.name_only_dataplane_tokens,
            shutdown: shutdown.clone(),
            absences: self.absences.clone(),
            offer: self.offer.clone(),
            vouchers: self.upstream.vouchers.clone(),
            rivals: self.upstream.rivals.clone(),
        };
        door.miss_those_who_registered_before();
        if blank {
            // Those that the global gives back, or a standby had, are missed too.
            let (door, upstream) = (door.clone(), self.upstream.clone());
            tokio::spawn(async move {
                upstream.has_begun().await;
                door.miss_those_who_registered_before();
            });
        }
        let ads = AdsServer::with_hold(
            door.clone(),
            self.reports.clone(),
            &config.name,
            shutdown.token(),
            config.warming,
        );
        let bootstrap = Bootstrap {
            door: door.clone(),
            ca_pem: identity.ca_pem,
            names: identity.names,
            port: config.dataplane_port,
            bodies: Bootstrap::bodies(),
        };
        let probes = HdsService { door: door.clone() };
        let loads = LrsService {
            door: door.clone(),
            backends: self.backends.clone(),
        };
        // Bootstrap carries its token in the body: it has a door of its own.
        let refusals = RejectionLog::new("dataplane");
        let streams = Routes::new(ads.into_service());
        let streams = streams.add_service(LoadReportingServiceServer::new(loads));
        let streams = streams.add_service(HealthDiscoveryServiceServer::new(probes));
        let streams = streams.prepare().into_axum_router();
        bootstrap::router(Arc::new(bootstrap), refusals.clone())
            .fallback_service(prove_first(streams, door, refusals))
    }
}

/// Runs the keeper of those who are away.
async fn keep(
    store: Store,
    keeper: DeregistrationReconciler,
    board: ReconcileStatus,
    absences: DisconnectTracker,
) {
    torii_reconcile::run(store, keeper, board, absences.news()).await;
}

/// Runs the keeper of what ingresses say.
async fn keep_ingresses(store: Store, keeper: ZoneIngressReconciler, board: ReconcileStatus) {
    let offer = keeper.offer.clone();
    torii_reconcile::run(store, keeper, board, offer.news()).await;
}

/// Runs the keeper of the names that the global has no address for.
async fn keep_names(store: Store, board: ReconcileStatus) {
    torii_reconcile::run(store, ZoneVipReconciler::default(), board, &Notify::new()).await;
}

/// Ready when there is a copy of a global to serve from, and it is turned into configuration. Whether the global is
/// reachable has nothing to do with it.
async fn follow_readiness(upstream: KdsClient, copy: Blocker) {
    let mut generated = upstream.engine.generated();
    let mut standing = upstream.standing.subscribe();
    while !replica::followed(&upstream.store.view()) {
        let mut reason = "the zone has never followed a global".to_owned();
        {
            let standing = standing.borrow_and_update();
            for why in [&standing.guard, &standing.error] {
                if !why.is_empty() {
                    reason.push_str(&format!(": {why}"));
                }
            }
        }
        copy.block(&reason);
        let told = tokio::select! {
            told = generated.changed() => told,
            told = standing.changed() => told,
        };
        if told.is_err() {
            return;
        }
    }
    let reached = upstream.store.view().revision();
    if generated
        .wait_for(|generated| generated.local >= reached)
        .await
        .is_ok()
    {
        copy.clear();
    }
}

/// Returns when the store has stopped for another reason than the end of the process.
async fn failure(store: Store) -> Result<(), torii_store::Error> {
    store.stopped().await.map_or(Ok(()), Err)
}
