//! A zone as a Raft cluster (decision 039). `torii-cluster` has the membership. This module adds the
//! role of a node, forwarding to the leader, and the files and settings that all nodes share.

pub(crate) mod forward;
mod handover;
pub(crate) mod identity;
pub(crate) mod role;
pub(crate) mod routing;
mod settings;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tonic::service::Routes;
use torii_api::TokenKeys;
use torii_api_types::status::ReportedNode;
use torii_auth::local_ca::LocalCaError;
use torii_auth::tls::TlsError;
use torii_cluster::ca_state::CurrentTrust;
use torii_cluster::dial::Dialer;
use torii_cluster::init::{InitError, init_zone_node};
use torii_cluster::members::{self, Members};
use torii_cluster::node_dir::{ClusterMember, NodeDir, NodeDirError};
use torii_cluster::port::{self, PeerPort};
use torii_cluster::status::node_disk;
use torii_cluster::{ClusterKind, store};
use torii_runtime::{BindError, Readiness, TaskRule, Tasks, bind, clock};
use torii_store::{OpenError, Proposal, Store, StoreConfig, StoreKeyError, StoreKeys, View};

use crate::config::ZoneConfig;
use crate::pki::identity::load_ca;
use routing::CurrentRouters;
use settings::SharedSettings;

/// Metadata key of a random ID, by which the global control plane knows the nodes as one zone.
const ID_KEY: &str = "cluster/id";

/// A failure to start a zone's node as a member of its cluster.
#[derive(Debug, thiserror::Error)]
pub enum ZoneClusterError {
    /// The node has no address to advertise.
    #[error(
        "other nodes cannot connect to {0}: set --address to an address of this host, and --listen-address to {0}"
    )]
    WildcardAddress(IpAddr),
    /// The node directory is that of another cluster.
    #[error("{0} belongs to the cluster {1}: correct --name or --data-dir")]
    OtherCluster(PathBuf, String),
    /// A file of the zone's identity cannot be read.
    #[error("failed to read {0}: {1}")]
    Read(PathBuf, io::Error),
    /// The node never received the zone's data.
    #[error("this node does not have the zone's data: use another node")]
    NoData,
    /// The node directory cannot be read or written.
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    /// The node directory cannot be created.
    #[error(transparent)]
    Init(#[from] InitError),
    /// The zone's CA cannot be loaded or created.
    #[error(transparent)]
    Ca(#[from] LocalCaError),
    /// The keys of the existing store cannot be read.
    #[error(transparent)]
    StoreKeys(#[from] StoreKeyError),
    /// The node's certificate is invalid.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The peer port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The store cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A write failed.
    #[error("failed to store the zone's identity: {0}")]
    Store(#[from] torii_store::Error),
}

/// This node's part in the cluster.
pub(crate) struct ZoneCluster {
    pub(crate) members: Members,
    pub(crate) dialer: Dialer,
    pub(crate) settings: SharedSettings,
    /// Ready once a leader has confirmed that this node is a voter.
    pub(crate) membership: Readiness,
    store_config: StoreConfig,
    port: PeerPort,
}

impl ZoneCluster {
    /// Opens the store and the peer port, without waiting for a quorum. Returns `None` for a zone that
    /// has never run with `--raft` or `--join`.
    pub(crate) async fn open(
        config: &Arc<ZoneConfig>,
        tasks: &Tasks,
        routers: &CurrentRouters,
    ) -> Result<Option<Self>, ZoneClusterError> {
        let path = config.node_dir();
        if !config.raft.enabled && !NodeDir::exists(&path) {
            return Ok(None);
        }
        let address = SocketAddr::new(config.address, ClusterKind::Zone.peer_port());
        let listener = bind(address, "Raft and peer services", "--address").await?;
        if !NodeDir::exists(&path) {
            create_node_dir(config)?;
        }
        let node_dir = read_node_dir(config)?;
        let certificate = node_dir.certificate()?;
        let trust_store = node_dir.trust_store()?;
        let dialer = Dialer::new(&trust_store, &certificate)?;
        let store_config = store::config(&node_dir, config.store_dir(), config.raft.timeouts);
        let store = store::open(store_config.clone(), &dialer).await?;
        let members = Members::new(
            store.clone(),
            TokenKeys::new(&store),
            &node_dir,
            dialer.clone(),
            certificate.clone(),
            CurrentTrust::new(trust_store.clone()),
        );
        members.reissue_if_invalid(&path);
        let router = port::router(&members, Routes::default(), forward::receiver(routers));
        let port = PeerPort::serve(
            Some(listener),
            &trust_store,
            &certificate,
            router,
            tasks.shutdown(),
        )?;
        tasks.spawn_loop(
            "certificate",
            members::renew_certificate(members.clone(), path.clone()),
        );
        // Only a node that has just joined needs the token. The file may be gone on later starts.
        let token_file = config.raft.join_token_file.as_ref();
        let token = token_file.and_then(|file| std::fs::read_to_string(file).ok());
        let membership = Readiness::new();
        let gate = Arc::new(membership.register("membership"));
        let registration = members::maintain_membership(members.clone(), path, token, gate);
        tasks.spawn("membership", TaskRule::LOOP, registration);
        Ok(Some(Self {
            members,
            dialer,
            settings: SharedSettings::new(Arc::clone(config), store),
            membership,
            store_config,
            port,
        }))
    }

    /// Stops the store, and then the peer port.
    pub(crate) async fn close(self, deadline: Duration) {
        store::close(self.members.store(), &self.store_config).await;
        self.port.close(deadline).await;
    }
}

fn advertised_address(config: &ZoneConfig) -> Result<IpAddr, ZoneClusterError> {
    let address = config.raft.address.unwrap_or(config.address);
    if address.is_unspecified() {
        return Err(ZoneClusterError::WildcardAddress(address));
    }
    Ok(address)
}

/// Keeps the name and the keys that the store has had without a cluster.
fn create_node_dir(config: &ZoneConfig) -> Result<(), ZoneClusterError> {
    let address = advertised_address(config)?;
    let ca = load_ca(config, clock::now())?;
    let (name, keys) = if store::has_data(&config.store_dir()) {
        (
            None,
            StoreKeys::read(&config.store_dir().join("store.keys"))?,
        )
    } else {
        (config.raft.node_name.clone(), StoreKeys::generate())
    };
    let member = ClusterMember {
        name: name.unwrap_or_else(|| config.name.clone()),
        address,
    };
    Ok(init_zone_node(
        &config.node_dir(),
        &config.name,
        member,
        &ca,
        keys,
        clock::now(),
    )?)
}

fn read_node_dir(config: &ZoneConfig) -> Result<NodeDir, ZoneClusterError> {
    let path = config.node_dir();
    let mut node_dir = NodeDir::read(&path)?;
    if node_dir.cluster.cluster_id != config.name {
        return Err(ZoneClusterError::OtherCluster(
            path,
            node_dir.cluster.cluster_id,
        ));
    }
    node_dir.set_address(advertised_address(config)?);
    Ok(node_dir)
}

/// Makes a stopped node the only member of its zone, with all the data that it has.
///
/// # Errors
/// Fails if the node is running, or has no data.
pub async fn force_new_cluster(config: &ZoneConfig) -> Result<(), ZoneClusterError> {
    let node_dir = read_node_dir(config)?;
    if !store::has_data(&config.store_dir()) {
        return Err(ZoneClusterError::NoData);
    }
    let dialer = Dialer::new(&node_dir.trust_store()?, &node_dir.certificate()?)?;
    let mut store_config = store::config(&node_dir, config.store_dir(), config.raft.timeouts);
    store_config.force_new_cluster = true;
    let store = Store::open(store_config, Some(dialer.transport())).await?;
    if id(&store.view()).is_none() {
        store.shutdown().await;
        return Err(ZoneClusterError::NoData);
    }
    // If the former members return, the global control plane reports a duplicate zone name.
    let stored = store.propose(new_id()).await;
    store.shutdown().await;
    Ok(stored.map(drop)?)
}

fn new_id() -> Proposal {
    set_metadata(ID_KEY, uuid::Uuid::new_v4().to_string())
}

fn set_metadata(key: &str, value: String) -> Proposal {
    Proposal {
        metadata: [(key.to_owned(), Some(Bytes::from(value)))].into(),
        ..Proposal::default()
    }
}

/// Returns the ID of the zone's cluster, or `None` if the zone runs without one.
pub(crate) fn id(view: &View) -> Option<&str> {
    str::from_utf8(view.metadata_value(ID_KEY)?).ok()
}

/// Returns whether this node has yet to make its store that of a cluster.
pub(crate) fn is_founder(store: &Store) -> bool {
    let members = store.members().borrow().clone();
    id(&store.view()).is_none()
        && matches!(&members.nodes[..], [only] if only.id == members.local_id)
}

/// Waits until this node's store lists it as a voter. Before that, a new node is replaying the log, and
/// would serve the routes and accept the tokens of any time in the past.
pub(crate) async fn wait_until_voter(store: &Store) {
    let mut members = store.members();
    let promoted = members.wait_for(|members| {
        members
            .nodes
            .iter()
            .any(|node| node.id == members.local_id && node.voter)
    });
    let has_stopped = promoted.await.is_err();
    if has_stopped {
        // That stops the process.
        std::future::pending::<()>().await;
    }
}

/// Waits until this node's replica meets a condition. Unlike a watch, it also notices metadata.
pub(crate) async fn wait_for(store: &Store, condition: fn(&View) -> bool) {
    let mut applied = 0;
    while !condition(&store.view()) {
        applied = store
            .wait_for_applied(applied + 1, Duration::from_secs(3600))
            .await;
    }
}

/// Follows the latest revision with another log entry. A node saves its commit index only with the
/// next entry, so one that restarts without a quorum would otherwise serve without the latest write.
pub(crate) async fn persist_commit_index(store: Store) {
    let heartbeat = store.timing().timeouts.heartbeat();
    loop {
        let revision = store.view().revision();
        tokio::time::sleep(heartbeat).await;
        let proposal = set_metadata("cluster/committed", revision.to_string());
        if store.propose(proposal).await.is_ok() && store.watch(revision).next().await.is_none() {
            return;
        }
    }
}

/// Returns the nodes as this one sees them, or none if the zone runs without a cluster.
pub(crate) fn nodes(store: &Store) -> Vec<ReportedNode> {
    if id(&store.view()).is_none() {
        return Vec::new();
    }
    let members = store.members().borrow().clone();
    let disks = store.disks();
    let versions = store.timing().versions;
    let nodes = members.nodes.iter().map(|node| ReportedNode {
        name: node.name.clone(),
        address: node.address.clone(),
        voter: node.voter,
        leader: members.leader == Some(node.id),
        reachable: Some(disks.contains_key(&node.id)),
        disk: node_disk(disks.get(&node.id)),
        version: if node.id == members.local_id {
            env!("CARGO_PKG_VERSION").to_owned()
        } else {
            versions.get(&node.id).cloned().unwrap_or_default()
        },
        max_cluster_version: 0,
    });
    nodes.collect()
}
