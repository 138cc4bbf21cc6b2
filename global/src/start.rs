//! Starts the components of a node in order and runs them until shutdown.

mod error;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};

use torii_api::admin::expiry;
use torii_api::admin::last_backup;
use torii_api::inspect::InsightSource;
use torii_api::inspect::proxy_query::ProxyQueries;
use torii_api::rest_certificate::{self, CertificateRole};
use torii_api::rollouts::RolloutReconciler;
use torii_api::status::StatusEvaluator;
use torii_api::{
    Api, OidcProviders, ServerInfo, StateBackup, TokenKeys, admin::admin_socket, router_with,
};
use torii_audit::{AuditLog, Via};
use torii_auth::keys::SigningKey;
use torii_auth::local_ca;
use torii_cluster::ClusterKind;
use torii_cluster::ca_rotation::{self, CaClient, CaNode, CaRotator};
use torii_cluster::ca_state::{self, CurrentTrust};
use torii_cluster::dial::Dialer;
use torii_cluster::init::{self, GlobalAdminCredentials};
use torii_cluster::members::{self, Members};
use torii_cluster::node_dir::NodeDir;
use torii_cluster::store;
use torii_console::WebConsole;
use torii_reconcile::{ReconcileStatus, Reconciler};
use torii_resource::{Mode, Revision};
use torii_runtime::{Blocker, Readiness, Shutdown, TaskRule, Tasks, clock, core_dumps, fd_limit};
use torii_store::Store;
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::Metrics;

use crate::admission::GlobalAdmissionHooks;
use crate::backup;
use crate::backup::recovery;
use crate::bootstrap;
use crate::cluster::cluster_id;
use crate::config::GlobalConfig;
use crate::mesh_ca_rotation;
use crate::metrics;
use crate::ports::{self, GlobalPorts, GlobalRouters};
use crate::reconcilers::acme;
use crate::reconcilers::drains::DrainReconciler;
use crate::reconcilers::gc::OrphanCollector;
use crate::reconcilers::hostname_generators::HostnameGeneratorReconciler;
use crate::reconcilers::mesh_placement::MeshPlacementReconciler;
use crate::reconcilers::token_grace_period::TokenGracePeriodReconciler;
use crate::reconcilers::vips::GlobalVipReconciler;
use crate::routes::{self, GlobalRouteState};
use crate::status::gossip::SharedStatus;
use crate::status::peer_watch;
use crate::zone_allowlist::ZoneAllowlist;
use crate::zone_query::{ZoneQueryRouter, ZoneQueryStreams};
use crate::zones::{self, KdsServerState};
pub use error::GlobalStartError;

/// How long to wait for tasks to finish on shutdown. The peer port then gets the same time again.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs a node until `shutdown` fires. Calls `on_bootstrap` with the admin credentials when it
/// creates a single-node cluster.
///
/// # Errors
/// Fails if the node cannot start. A component that fails later stops the process through
/// `shutdown`.
pub async fn run(
    config: GlobalConfig,
    shutdown: Shutdown,
    on_bootstrap: impl FnOnce(&GlobalAdminCredentials),
) -> Result<(), GlobalStartError> {
    fd_limit::raise_limit();
    core_dumps::disable();
    let oidc_providers = OidcProviders::load(config.oidc_config.as_deref())?;
    let api_certificate = rest_certificate::load(
        config.api_cert_file.as_deref(),
        config.api_key_file.as_deref(),
        &config.san,
    )?;
    let path = config.node_dir();
    let existing = (config.dir.is_some() || NodeDir::exists(&path))
        .then(|| NodeDir::read(&path))
        .transpose()?;
    let address = advertised_address(&config, existing.as_ref());
    let multi_node = existing
        .as_ref()
        .is_some_and(|node_dir| node_dir.cluster.members.len() > 1);
    // Bind first, so that a port conflict is reported before anything is written.
    let bind_address = config.listen_address.unwrap_or(address);
    let ports = GlobalPorts::bind(&config, bind_address, multi_node).await?;
    let mut node_dir = match existing {
        // A node directory that holds its own CA belongs to a cluster that started as a single
        // node. It takes the other branch, which reissues its certificate for the current address.
        Some(node_dir) if !local_ca::exists(&path) => node_dir,
        _ => load_single_node_dir(&config, address, on_bootstrap)?,
    };
    if node_dir.bootstrap_secrets.is_none()
        && node_dir.cluster.members.len() == 1
        && !store::has_data(&config.store_dir())
    {
        return Err(GlobalStartError::DataLost);
    }
    node_dir.set_address(address);
    let node = node_dir.cluster.name.clone();
    let telemetry = Metrics::install(&[("role", "global"), ("node", &node)])?;
    metrics::describe();

    let tasks = Tasks::new(shutdown.clone());
    oidc_providers.spawn_discovery(&tasks);
    if let Some(files) = api_certificate.clone() {
        CertificateRole::Rest.spawn_reload(&tasks, files);
    }
    let readiness = Readiness::new();
    let store_gate = readiness.register("store");
    // Held until the process exits, so that a node that is not a member never becomes ready.
    let membership_gate = Arc::new(readiness.register("membership"));
    let certificate = node_dir.certificate()?;
    let trust = CurrentTrust::new(node_dir.trust_store()?);
    ca_state::record_ca_expiry(&node_dir.ca_pem);
    let dialer = Dialer::new(&trust.trust_store, &certificate)?;
    let mut store_config = store::config(&node_dir, config.store_dir(), config.raft_timeouts);
    config.history.apply(&mut store_config);
    let store = store::open(store_config.clone(), &dialer).await?;
    let (backed_up, backup_revision) = watch::channel(Revision::default());
    let state_backup = config.ephemeral.then(|| StateBackup {
        // Without the directory nothing is saved, so no write is acknowledged.
        dir: config.recovery_dir.clone().unwrap_or_default(),
        revision: backup_revision,
    });
    if let Some(dir) = &config.recovery_dir {
        if !multi_node && node_dir.bootstrap_secrets.is_some() && recovery::exists(dir) {
            Box::pin(recovery::restore_store(dir, &store)).await?;
        }
        let backups = recovery::run(
            dir.clone(),
            store.clone(),
            node_dir.ca_pem.clone(),
            backed_up,
        );
        tasks.spawn_loop("recovery directory", backups);
    }
    let audit_log = AuditLog::open(config.audit.clone(), format!("node {node}"));
    let shared = SharedStatus::new(&node, shutdown.token());
    let keys = TokenKeys::new(&store);
    let reconcile_status = ReconcileStatus::default();
    if let Some(secrets) = node_dir.bootstrap_secrets.clone() {
        let cluster = node_dir.cluster.cluster_id.clone();
        let bootstrap_task = bootstrap::run(
            store.clone(),
            cluster,
            secrets,
            config.key_generator(),
            path.clone(),
            reconcile_status.clone(),
        );
        tasks.spawn("cluster bootstrap", TaskRule::LOOP, bootstrap_task);
    }
    tasks.spawn_loop(
        "reconciler garbage-collector",
        run_reconciler(store.clone(), OrphanCollector, reconcile_status.clone()),
    );
    tasks.spawn_loop(
        "reconciler mesh-placement",
        run_reconciler(
            store.clone(),
            MeshPlacementReconciler,
            reconcile_status.clone(),
        ),
    );
    if let Some(period) = config.token_grace_period {
        let reconciler = TokenGracePeriodReconciler(period);
        tasks.spawn_loop(
            "reconciler token-grace-period",
            run_reconciler(store.clone(), reconciler, reconcile_status.clone()),
        );
    }
    tasks.spawn_loop(
        "reconciler vips",
        run_reconciler(
            store.clone(),
            GlobalVipReconciler::default(),
            reconcile_status.clone(),
        ),
    );
    tasks.spawn_loop(
        "reconciler drains",
        run_reconciler(store.clone(), DrainReconciler, reconcile_status.clone()),
    );
    tasks.spawn_loop(
        "reconciler hostname-generators",
        run_reconciler(
            store.clone(),
            HostnameGeneratorReconciler,
            reconcile_status.clone(),
        ),
    );
    let admin_server = admin_socket::serve(
        config.data_dir.clone(),
        format!("node {node}"),
        admin_socket::RestEndpoint {
            address: (address, config.api_port).into(),
            ca_file: path.join(local_ca::CA_CERTIFICATE),
        },
        store.clone(),
        keys.clone(),
        audit_log.clone(),
    );
    tasks.spawn("admin socket", TaskRule::OPTIONAL, admin_server);
    let members = Members::new(
        store.clone(),
        keys.clone(),
        &node_dir,
        dialer.clone(),
        certificate.clone(),
        trust.clone(),
    )
    .with_extra_sans(&config.san);
    members.reissue_if_invalid(&path);
    let renewal = members::renew_certificate(members.clone(), path.clone());
    tasks.spawn_loop("certificate", renewal);
    let ca_node = CaNode::of_member(&members, path.clone());
    let watcher = ca_rotation::watch_ca_rotation(ca_node.clone(), |view| {
        ca_state::record_ca_expiry(&ca_state::issuing_ca_pem(view, ClusterKind::Global, ""));
        Ok(())
    });
    tasks.spawn_loop("CA rotation", watcher);
    // Only a node that has just joined needs the token. The file may be gone on later starts.
    let token = config
        .token_file
        .as_deref()
        .and_then(|file| std::fs::read_to_string(file).ok());
    let membership =
        members::maintain_membership(members.clone(), path, token, Arc::clone(&membership_gate));
    tasks.spawn("membership", TaskRule::LOOP, membership);
    tasks.spawn_loop("readiness", update_readiness(store.clone(), store_gate));
    tasks.spawn_loop(
        "metrics maintenance",
        telemetry.clone().drain_histograms(shutdown.token()),
    );
    let queries = ZoneQueryRouter {
        node: node.as_str().into(),
        store: store.clone(),
        shared: shared.clone(),
        dialer: dialer.clone(),
        streams: ZoneQueryStreams::default(),
    };
    let watcher = peer_watch::watch_peers(store.clone(), shared.clone(), dialer);
    tasks.spawn_loop("peer status", watcher);
    let cleanup = shared.clone().forget_deleted_zones(store.clone());
    tasks.spawn_loop("zone status cleanup", cleanup);
    let calls = crate::hosts::call_missing_hosts(members.clone(), shared.clone(), address);
    tasks.spawn_loop("missing hosts", calls);
    tasks.spawn_loop(
        "takeovers",
        zones::takeover::run(store.clone(), shared.clone()),
    );

    let cluster = node_dir.cluster.cluster_id.clone();
    let backups =
        backup::schedule::run(store.clone(), config.backups.clone(), cluster, node.clone());
    tasks.spawn_loop("scheduled backups", backups);

    let certificates_tx = watch::Sender::default();
    let certificates = certificates_tx.subscribe();
    tasks.spawn_loop(
        "certificate expiry",
        expiry::watch_certificates(store.clone(), certificates_tx),
    );

    let server_info = ServerInfo::for_current_process(&node);
    let zones = kds_server_state(&config, &queries, &keys, &server_info, &shutdown);
    let resync = zones::resync(store.clone(), zones.registry.clone());
    tasks.spawn_loop("zone resync", resync);
    let replication_gate = readiness.register("replication");
    let redirect = zones::redirect_zones(store.clone(), zones.registry.clone(), replication_gate);
    tasks.spawn_loop("zone redirection", redirect);
    shared.record_start(&store.view());
    let gateway_api = crate::gateway_api::SummedStatus::new(store.clone(), shared.clone());
    let acme = acme::run(
        store.clone(),
        config.tenant_networks.clone(),
        reconcile_status.clone(),
        gateway_api.clone(),
    );
    tasks.spawn_loop("ACME", acme);
    let route_state = Arc::new(GlobalRouteState {
        gateway_api,
        node,
        store: store.clone(),
        shared: shared.clone(),
        warnings: log_allowlist_warnings(&config.unauthenticated_zones),
        audit_log: audit_log.clone(),
        initial_ca_pem: node_dir.ca_pem.clone(),
        certificates,
        api_certificate: api_certificate.clone(),
        reconcile_status,
    });
    let hooks = GlobalAdmissionHooks::new(shared.clone(), store.members());
    let api = Api::new(store.clone(), Mode::Global, keys, server_info)
        .with_admission_hooks(Arc::new(hooks))
        .with_key_users(Arc::new(queries.clone()))
        .with_failures(Arc::new(queries.clone()))
        .with_state_backup(state_backup)
        .with_oidc_providers(oidc_providers.clone())
        .with_traffic(shared.traffic.all.clone())
        .with_audit_log(audit_log.clone())
        .with_stop(shutdown.token());
    let reports = InsightSource(Arc::<GlobalRouteState>::clone(&route_state));
    let rollouts = RolloutReconciler::new(api.clone(), reports);
    let rollouts = run_reconciler(
        store.clone(),
        rollouts,
        route_state.reconcile_status.clone(),
    );
    tasks.spawn_loop("reconciler rollouts", rollouts);
    let evaluator = StatusEvaluator::new(Arc::<GlobalRouteState>::clone(&route_state));
    let mesh_cas = mesh_ca_rotation::automatic::run(
        store.clone(),
        evaluator.clone(),
        route_state.reconcile_status.clone(),
    );
    tasks.spawn_loop("mesh CA rotation", mesh_cas);
    let api = api.with_planner(torii_api::Planner::new(queries.clone()));
    let rotator = CaRotator {
        node: ca_node.clone(),
        clients: Arc::new({
            let shared = shared.clone();
            move |view| {
                shared
                    .all_zones(view)
                    .into_iter()
                    .map(CaClient::from)
                    .collect()
            }
        }),
        derived_secret: None,
    };
    let global_routes = || {
        let insights = InsightSource(Arc::<GlobalRouteState>::clone(&route_state));
        let routes = routes::global_routes()
            .with_extension(Arc::clone(&route_state))
            .with_extension(evaluator.clone())
            .with_extension(insights);
        let routes = routes
            .with_extension(members.clone())
            .with_extension(rotator.clone())
            .with_extension(Arc::new(crate::restore::RestoreDirs {
                data_dir: config.data_dir.clone(),
                node_dir: config.node_dir(),
            }))
            .with_extension(queries.clone())
            .with_extension(shared.clone());
        routes.with_extension(ProxyQueries::new(queries.clone()))
    };
    let console = WebConsole::new(Mode::Global)
        .with_audit_log(audit_log.clone())
        .with_providers(oidc_providers.list())
        .watching(shared.subscribe())
        .watching(store.members())
        .watching(store.disk())
        .watching(store.peer_disks());
    let routers = GlobalRouters {
        peers: ports::peer_router(&members, &queries),
        kds: audit_log.layer(zones::router(&zones), Via::Kds),
        http: console.serve_with(router_with(api.clone().without_tls(), global_routes())),
        api: console.serve_with(ca_rotation::with_digest_header(
            router_with(api, global_routes()),
            &ca_node,
        )),
        diagnostics: diagnostics::router(readiness, {
            let evaluator = evaluator.clone();
            let store = store.clone();
            telemetry.with_collector(move || {
                evaluator.record_metrics();
                last_backup::record_metric(&store.view());
            })
        }),
    };
    let peer_port = ports.serve(
        &tasks,
        &trust.trust_store,
        &certificate,
        api_certificate.as_deref(),
        routers,
    )?;

    tasks.spawn("store", TaskRule::LOOP, watch_store_failure(store.clone()));
    tracing::info!(%address, "global control plane node started");
    shutdown.stopping().await;
    // Stop streams and requests first, then the store, then the peer port.
    tasks.join(SHUTDOWN_TIMEOUT).await;
    audit_log.close().await;
    store::close(&store, &store_config).await;
    peer_port.close(SHUTDOWN_TIMEOUT).await;
    Ok(())
}

/// Runs a reconciler that is triggered only by state changes.
async fn run_reconciler<R: Reconciler>(
    store: Store,
    reconciler: R,
    reconcile_status: ReconcileStatus,
) {
    torii_reconcile::run(store, reconciler, reconcile_status, &Notify::new()).await;
}

/// Returns the configured address, falling back to the node's previous address and then to
/// loopback.
fn advertised_address(config: &GlobalConfig, existing: Option<&NodeDir>) -> IpAddr {
    let existing = existing
        .and_then(NodeDir::local_member)
        .map(|member| member.address);
    config
        .address
        .or(existing)
        .unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// Reads or creates the node directory of a single-node cluster.
fn load_single_node_dir(
    config: &GlobalConfig,
    address: IpAddr,
    on_bootstrap: impl FnOnce(&GlobalAdminCredentials),
) -> Result<NodeDir, GlobalStartError> {
    let path = config.node_dir();
    let has_data = store::has_data(&config.store_dir());
    let backup = config
        .recovery_dir
        .as_ref()
        .filter(|dir| recovery::exists(dir));
    if !NodeDir::exists(&path) {
        if let Some(dir) = backup {
            recovery::restore_ca(dir, &path)?;
        }
        if !config.defer_rsa_keys {
            // The keys of zone tokens and of the default mesh's dataplane tokens, which Kuma zones read.
            SigningKey::prepare(2);
        }
    }
    let name = config.node_name.as_deref();
    let create =
        || init::init_single_node(&path, name, address, &config.san, clock::now(), has_data);
    let (node_dir, admin) = tokio::task::block_in_place(create)?;
    // The restored signing keys would reject the new token.
    if backup.is_none()
        && let Some(admin) = &admin
    {
        on_bootstrap(admin);
    }
    Ok(node_dir)
}

fn kds_server_state(
    config: &GlobalConfig,
    queries: &ZoneQueryRouter,
    keys: &TokenKeys,
    server_info: &ServerInfo,
    shutdown: &Shutdown,
) -> KdsServerState {
    metrics::set_unauthenticated_zones(config.unauthenticated_zones.len());
    KdsServerState {
        store: queries.store.clone(),
        keys: keys.clone(),
        shared: queries.shared.clone(),
        server_info: Arc::new(server_info.clone()),
        allowlist: Arc::new(config.unauthenticated_zones.clone()),
        trusted_zones: config.trusted_zones.as_slice().into(),
        encoder: zones::Encoder::new(queries.store.clone()),
        indexes: zones::ViewIndexCache::default(),
        registry: zones::ZoneRegistry::default(),
        sync_limits: Arc::default(),
        query_streams: queries.streams.clone(),
        stop: shutdown.token(),
    }
}

fn log_allowlist_warnings(unauthenticated: &ZoneAllowlist) -> Vec<String> {
    let warnings = unauthenticated.warnings();
    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    warnings
}

/// Keeps the readiness gate up to date. The node is ready while it participates in elections, a
/// leader is known, and bootstrap has completed.
///
/// Rolling restarts wait for readiness, so they never stop two nodes that the quorum needs.
async fn update_readiness(store: Store, store_gate: Blocker) {
    let mut participates = false;
    let mut members = store.members();
    let mut events = store.watch(store.view().revision());
    loop {
        let has_leader = members.borrow_and_update().leader.is_some();
        let bootstrapped = cluster_id(&store.view()).is_some();
        match (has_leader, bootstrapped) {
            (true, true) if participates => store_gate.clear(),
            (true, true) => store_gate.block("this node is catching up with the cluster"),
            (false, _) => store_gate
                .block("no leader is elected; check that a majority of the nodes is running"),
            (true, false) => store_gate.block("cluster bootstrap has not completed"),
        }
        let running = tokio::select! {
            () = store.wait_until_active(), if !participates => {
                participates = true;
                true
            }
            changed = members.changed() => changed.is_ok(),
            event = events.next(), if !bootstrapped => event.is_some(),
        };
        if !running {
            store_gate.block("the store stopped");
            return;
        }
    }
}

/// Waits until the store stops, and returns an error unless it stopped because of shutdown.
async fn watch_store_failure(store: Store) -> Result<(), torii_store::Error> {
    store.stopped().await.map_or(Ok(()), Err)
}
