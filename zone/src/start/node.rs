//! Starts what a node has in every role: its store, its identity and its listeners.

use std::sync::Arc;

use tokio::sync::watch;
use torii_api::admin::admin_socket;
use torii_api::rest_certificate::{self, CertificateRole};
use torii_api::{OidcProviders, TokenKeys};
use torii_audit::AuditLog;
use torii_auth::tls::CertificateFiles;
use torii_auth::{TrustBundle, local_ca, token};
use torii_cluster::ca_rotation::{CaNode, watch_ca_rotation};
use torii_cluster::{ClusterKind, ca_state};
use torii_resource::Revision;
use torii_runtime::{Readiness, Shutdown, TaskRule, Tasks, clock, core_dumps, fd_limit};
use torii_store::{Store, StoreConfig};
use torii_telemetry::diagnostics;
use torii_telemetry::metrics::Metrics;
use torii_transparent_proxy::HostInfo;

use super::{SHUTDOWN_TIMEOUT, ZoneStartError, roles, serve, token_file};
use crate::cluster::routing::{CurrentRouters, Port};
use crate::cluster::{self, ZoneCluster};
use crate::config::ZoneConfig;
use crate::cross_zone::vip_cidr;
use crate::metrics;
use crate::pki::identity::{self, IdentityError, ZoneAdminCredentials, ZoneIdentity};
use crate::ports::ZonePorts;
use crate::storage::{local_state, replica};

/// What lasts as long as the process.
pub(super) struct Node {
    pub(super) config: Arc<ZoneConfig>,
    pub(super) cluster: Option<ZoneCluster>,
    pub(super) identity: ZoneIdentity,
    pub(super) ca: CaNode,
    pub(super) keys: TokenKeys,
    pub(super) audit_log: AuditLog,
    pub(super) oidc_providers: OidcProviders,
    pub(super) api_certificate: Option<Arc<CertificateFiles>>,
    pub(super) telemetry: Metrics,
    /// The revision for which the file of zone-only state is current.
    pub(super) backed_up: watch::Sender<Revision>,
}

/// Runs a zone control plane until `shutdown`. Calls `on_credentials` with the initial admin
/// credentials if they are still current, and `on_rotation` with its CAs whenever a rotation changes them.
///
/// # Errors
/// Fails if the zone cannot start. A component that fails later stops the process through
/// `shutdown`.
pub async fn run(
    config: ZoneConfig,
    shutdown: Shutdown,
    on_credentials: impl FnOnce(&ZoneAdminCredentials),
    on_rotation: impl Fn(&TrustBundle) + Send + Sync + 'static,
) -> Result<(), ZoneStartError> {
    fd_limit::raise_limit();
    core_dumps::disable();
    let telemetry = Metrics::install(&[("role", "zone"), ("zone", &config.name)])?;
    metrics::describe();
    Box::pin(run_node(
        Arc::new(config),
        telemetry,
        shutdown,
        on_credentials,
        on_rotation,
    ))
    .await
}

/// Like [`run`], without the settings that a process can make only once.
pub(super) async fn run_node(
    config: Arc<ZoneConfig>,
    telemetry: Metrics,
    shutdown: Shutdown,
    on_credentials: impl FnOnce(&ZoneAdminCredentials),
    on_rotation: impl Fn(&TrustBundle) + Send + Sync + 'static,
) -> Result<(), ZoneStartError> {
    let oidc_providers = OidcProviders::load(config.oidc_config.as_deref())?;
    let api_certificate = rest_certificate::load(
        config.api_cert_file.as_deref(),
        config.api_key_file.as_deref(),
        &config.san,
    )?;
    // Bind first, so that a port conflict is reported before anything else happens.
    let (ports, plaintext) = ZonePorts::bind(&config).await?;
    // On first start there is no cached configuration to serve, so fail fast on a bad token file.
    if let Some(path) = &config.token_file
        && !config.store_dir().exists()
        && !config.wait_for_token_file
    {
        token::from_file(path)?;
    }
    let tasks = Tasks::new(shutdown.clone());
    let routers = CurrentRouters::default();
    let cluster = Box::pin(ZoneCluster::open(&config, &tasks, &routers)).await?;
    let store = match &cluster {
        Some(cluster) => cluster.members.store().clone(),
        None => Store::open(single_store(&config), None).await?,
    };
    tasks.spawn("store", TaskRule::LOOP, wait_for_store(store.clone()));
    let starting = Readiness::new();
    starting.register("node").block("the node is starting");
    let diagnostics =
        diagnostics::router(starting, telemetry.clone().without(metrics::ENGINE_METRICS));
    plaintext.serve(
        &tasks,
        routers.diagnostics(diagnostics),
        routers.router(Port::Http),
    );

    let preparing = Box::pin(prepare(&config, &store, cluster.as_ref(), on_credentials));
    let prepared = shutdown.token().run_until_cancelled_owned(preparing).await;
    let identity = match prepared.transpose() {
        Ok(Some(identity)) => identity,
        stopped => {
            close(&store, cluster).await;
            return stopped.map(drop);
        }
    };
    let node = Node {
        config: Arc::clone(&config),
        ca: match &cluster {
            Some(cluster) => CaNode::of_member(&cluster.members, config.node_dir()),
            None => CaNode::of_single_zone(&store, &identity.ca_pem),
        },
        cluster,
        keys: TokenKeys::for_zone(&store, &identity.token_key),
        identity,
        audit_log: AuditLog::open(config.audit.clone(), format!("zone {}", config.name)),
        oidc_providers,
        api_certificate,
        telemetry,
        backed_up: watch::Sender::default(),
    };
    node.spawn_tasks(&store, &tasks, on_rotation);
    ports.serve(
        &tasks,
        &node.identity.tls,
        &node.identity.dataplane_tls,
        node.api_certificate.as_deref(),
        &routers,
    );
    tracing::info!(zone = %config.name, address = %config.address, "zone control plane started");
    match &node.cluster {
        Some(cluster) => Box::pin(roles::run(&node, cluster, &routers, &tasks)).await,
        None => routers.set(Some(serve(&node, &config, &store, &tasks, true))),
    }
    shutdown.stopping().await;
    // Stop streams and requests before the store that they use.
    tasks.join(SHUTDOWN_TIMEOUT).await;
    node.audit_log.close().await;
    // Save what the last requests wrote.
    local_state::save(&store.view(), &config.data_dir, config.ephemeral);
    close(&store, node.cluster).await;
    Ok(())
}

fn single_store(config: &ZoneConfig) -> StoreConfig {
    StoreConfig {
        is_user_kind: torii_resource::registry::is_user_kind,
        history_share: torii_resource::tenancy::history_share,
        ..StoreConfig::single(&config.name, config.store_dir())
    }
}

/// Gives the node the zone's identity, and a new store its first contents. A member of a cluster that
/// has run before needs no quorum for this.
async fn prepare(
    config: &ZoneConfig,
    store: &Store,
    cluster: Option<&ZoneCluster>,
    on_credentials: impl FnOnce(&ZoneAdminCredentials),
) -> Result<ZoneIdentity, ZoneStartError> {
    let is_alone = cluster.is_none() || cluster::is_founder(store);
    if !is_alone {
        cluster::wait_until_voter(store).await;
        cluster::identity::receive(store, &config.data_dir).await?;
    }
    if is_alone {
        // Whoever provides the token file may first need the CA certificate.
        if !local_ca::exists(&config.data_dir) && !replica::has_synced(&store.view()) {
            identity::load_ca(config, clock::now()).map_err(IdentityError::from)?;
        }
        // A zone with cached configuration starts even with a bad token file. The file is read again
        // on every connection.
        if let Some(path) = &config.token_file
            && !replica::has_synced(&store.view())
        {
            token_file::check(path, config.wait_for_token_file).await?;
        }
        let restored = local_state::restore(store, &config.data_dir).await?;
        let networks = HostInfo::detect_networks();
        vip_cidr::apply(config, store, &networks, restored, clock::now()).await?;
    }
    // This follows the restore, which can bring a rotation of the CA.
    let identity = identity::load_identity(config, &store.view(), clock::now())?;
    let credentials = identity::admin_credentials(config, &identity.ca_pem, store, clock::now());
    if let Some(credentials) = credentials.await? {
        on_credentials(&credentials);
    }
    if let Some(cluster) = cluster
        && is_alone
    {
        cluster.settings.publish().await?;
        cluster::identity::share(store, &config.data_dir).await?;
    }
    Ok(identity)
}

impl Node {
    fn spawn_tasks(
        &self,
        store: &Store,
        tasks: &Tasks,
        on_rotation: impl Fn(&TrustBundle) + Send + Sync + 'static,
    ) {
        let config = &self.config;
        let save_local_state = local_state::run(
            store.clone(),
            config.data_dir.clone(),
            config.ephemeral,
            self.backed_up.clone(),
        );
        tasks.spawn_loop("local state file", save_local_state);
        let rotation = watch_ca_rotation(self.ca.clone(), {
            let (identity, config) = (self.identity.clone(), Arc::clone(config));
            move |view| {
                identity.follow_rotation(&config, view, clock::now())?;
                if let Some(rotation) = ca_state::load(view, ClusterKind::Zone) {
                    on_rotation(&rotation.trust_bundle);
                }
                Ok(())
            }
        });
        tasks.spawn_loop("CA rotation", rotation);
        self.oidc_providers.spawn_discovery(tasks);
        if let Some(files) = self.api_certificate.clone() {
            CertificateRole::Rest.spawn_reload(tasks, files);
        }
        if let Some(files) = self.identity.kuma_certificate.clone() {
            CertificateRole::Kuma.spawn_reload(tasks, files);
        }
        tasks.spawn_loop(
            "metrics maintenance",
            self.telemetry
                .clone()
                .drain_histograms(tasks.shutdown().token()),
        );
        let admin_socket = admin_socket::serve(
            config.data_dir.clone(),
            format!("zone {}", config.name),
            admin_socket::RestEndpoint {
                address: (config.address, config.api_port).into(),
                ca_file: config.data_dir.join(local_ca::CA_CERTIFICATE),
            },
            store.clone(),
            self.keys.clone(),
            self.audit_log.clone(),
        );
        tasks.spawn("admin socket", TaskRule::OPTIONAL, admin_socket);
    }
}

async fn close(store: &Store, cluster: Option<ZoneCluster>) {
    match cluster {
        Some(cluster) => cluster.close(SHUTDOWN_TIMEOUT).await,
        None => store.shutdown().await,
    }
}

/// Waits for the store to stop, and returns an error if it failed.
async fn wait_for_store(store: Store) -> Result<(), torii_store::Error> {
    store.stopped().await.map_or(Ok(()), Err)
}
