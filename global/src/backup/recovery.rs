//! `--recovery-dir`: a current backup and the CA certificate, from which a node without data continues
//! as the same cluster (decision 019).

use std::fs::{self, File};
use std::io::{self, BufReader};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use torii_auth::local_ca::{self, CA_CERTIFICATE, LocalCaError};
use torii_auth::tls::{Ca, TlsError, write_private};
use torii_cluster::ca_state::{self, CA_KEY};
use torii_cluster::dial::Dialer;
use torii_cluster::node_dir::NodeDir;
use torii_cluster::store;
use torii_resource::audit::AuditRecord;
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Resource, ResourceKey, Revision};
use torii_runtime::clock;
use torii_store::backup::{Backup, write_view};
use torii_store::{ClusterVersion, Proposal, RaftTimeouts, Restore, Store, View};

use crate::cluster::cluster_id;
use crate::config::{GlobalConfig, NODE_DIR, STORE_DIR};
use crate::{GlobalStartError, hosts, zones};

/// The unencrypted backup in a recovery directory.
pub const BACKUP_FILE: &str = "state.backup";
/// Keeps a staged part below the size limit of a log entry.
const PART_BYTES: usize = 1 << 20;
/// Allowance for the key and the labels of a resource.
const METADATA_BYTES: usize = 1024;
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a backup as a multiple of its duration, so that backups use 2% of one CPU at most.
const PAUSE_FACTOR: u32 = 50;

/// Why a cluster cannot continue from its recovery directory.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// A file is missing or damaged.
    #[error(transparent)]
    Read(#[from] io::Error),
    /// The backup is not that of a global control plane.
    #[error("{BACKUP_FILE} lacks the key of the cluster CA")]
    NoCaKey,
    /// The node that is to continue the cluster has never received its state.
    #[error("this node does not have the cluster's data: use another node, or a backup")]
    NoData,
    /// The CA certificate is invalid, or belongs to another cluster.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The CA cannot be written to the node directory.
    #[error(transparent)]
    Ca(#[from] LocalCaError),
    /// The resources cannot be stored.
    #[error(transparent)]
    Store(#[from] torii_store::Error),
}

/// Returns whether `dir` has a backup.
pub(crate) fn exists(dir: &Path) -> bool {
    dir.join(BACKUP_FILE).exists()
}

fn read(dir: &Path) -> io::Result<Backup> {
    Backup::read(BufReader::new(File::open(dir.join(BACKUP_FILE))?), None)
}

/// Returns the certificate (PEM) of the issuing CA. The store has it only after a rotation, or with hosts.
fn ca_certificate(view: &View) -> Option<String> {
    match ca_state::load(view, torii_cluster::ClusterKind::Global) {
        Some(rotation) => rotation.trust_bundle.trusted.first().cloned(),
        None => hosts::ca_certificate(view),
    }
}

/// The hosts that held the store when a backup was saved.
#[derive(Debug, Default)]
pub struct FormerHosts {
    /// The certificate of the CA that issues theirs (PEM).
    pub ca: String,
    /// Their names and addresses.
    pub addresses: Vec<(String, IpAddr)>,
}

impl FormerHosts {
    /// Reads an unencrypted backup.
    ///
    /// # Errors
    /// Fails if it is damaged.
    pub fn read(backup: &[u8]) -> io::Result<Self> {
        let view: View = Backup::read(backup, None)?.resources.into_iter().collect();
        Ok(Self {
            ca: ca_certificate(&view).unwrap_or_default(),
            addresses: hosts::store_addresses(&view),
        })
    }
}

/// Writes the cluster's issuing CA to a new node directory.
pub(crate) fn restore_ca(dir: &Path, node_dir: &Path) -> Result<(), RecoveryError> {
    let view: View = read(dir)?.resources.into_iter().collect();
    let key = view
        .get(&ResourceKey::of::<GlobalSecret>("", CA_KEY))
        .and_then(|secret| secret.decode::<GlobalSecret>().ok()?.data)
        .ok_or(RecoveryError::NoCaKey)?;
    let certificate = match ca_certificate(&view) {
        Some(certificate) => certificate,
        None => fs::read_to_string(dir.join(CA_CERTIFICATE))?,
    };
    let ca = Ca::from_pem(&certificate, &String::from_utf8_lossy(&key))?;
    fs::create_dir_all(node_dir)?;
    Ok(local_ca::save(&ca, node_dir)?)
}

/// Restores the backup, unless the store already belongs to a cluster.
pub(crate) async fn restore_store(dir: &Path, store: &Store) -> Result<(), RecoveryError> {
    if cluster_id(&store.linearizable().await?).is_some() {
        return Ok(());
    }
    let Backup { header, resources } = read(dir)?;
    // Only an operator finalizes an upgrade, because there is no way back.
    let version = ClusterVersion::from_number(header.cluster_version);
    let version = version.unwrap_or_else(ClusterVersion::supported);
    store.raise_cluster_version(version, None).await?;
    install(store, resources, header.revision, header.epoch).await?;
    // A zone on the same disk needs its resources back.
    let metadata = zones::restored_senders(&store.view());
    if !metadata.is_empty() {
        store
            .propose(Proposal {
                metadata,
                ..Proposal::default()
            })
            .await?;
    }
    tracing::warn!(revision = %header.revision, time = %header.time, "recovered the cluster from its backup; later writes are lost");
    Ok(())
}

/// Makes a stopped node the only member of its cluster, with all the data that it has.
///
/// # Errors
/// Fails if the node is running, or has no data.
pub async fn force_new_cluster(config: &GlobalConfig) -> Result<(), GlobalStartError> {
    let mut node_dir = NodeDir::read(&config.node_dir())?;
    if let Some(address) = config.address {
        node_dir.set_address(address);
    }
    let store = open_alone(&node_dir, config.store_dir(), config.raft_timeouts).await?;
    let result = start_epoch(&store).await;
    store.shutdown().await;
    Ok(result?)
}

/// Returns what a former member has recorded since the recovery that began `epoch`, oldest first. The recovered store
/// lacks those changes.
///
/// `data_dir` must no longer be in use, because its node becomes the only member. An epoch is the Unix time of its
/// recovery, so the result is as exact as the clocks.
///
/// # Errors
/// Fails if the data cannot be read.
pub async fn changes_since(
    data_dir: &Path,
    epoch: u64,
) -> Result<Vec<AuditRecord>, GlobalStartError> {
    let store_dir = data_dir.join(STORE_DIR);
    if !store::has_data(&store_dir) {
        return Ok(Vec::new());
    }
    let node_dir = NodeDir::read(&data_dir.join(NODE_DIR))?;
    let store = open_alone(&node_dir, store_dir, RaftTimeouts::default()).await?;
    let view = store.linearizable().await;
    store.shutdown().await;
    let view = view.map_err(RecoveryError::from)?;
    let mut records = Vec::new();
    if view.epoch() < epoch {
        for record in view.audit().records() {
            if u64::try_from(record.time.as_second()).is_ok_and(|time| time >= epoch) {
                records.push(AuditRecord::clone(record));
            }
        }
    }
    Ok(records)
}

/// Opens a store without its other members, which commits its whole log.
async fn open_alone(
    node_dir: &NodeDir,
    store_dir: PathBuf,
    timeouts: RaftTimeouts,
) -> Result<Store, GlobalStartError> {
    if !store::has_data(&store_dir) {
        return Err(RecoveryError::NoData.into());
    }
    let dialer = Dialer::new(&node_dir.trust_store()?, &node_dir.certificate()?)?;
    let mut config = store::config(node_dir, store_dir, timeouts);
    config.force_new_cluster = true;
    Ok(Store::open(config, Some(dialer.transport())).await?)
}

/// Restores the current state. In its new epoch, zones accept it even if they have seen later writes, and
/// no longer follow the former members.
async fn start_epoch(store: &Store) -> Result<(), RecoveryError> {
    let view = store.linearizable().await?;
    cluster_id(&view).ok_or(RecoveryError::NoData)?;
    let resources = view.iter().map(|resource| (**resource).clone()).collect();
    Ok(install(store, resources, view.revision(), view.epoch()).await?)
}

async fn install(
    store: &Store,
    resources: Vec<Resource>,
    revision: Revision,
    epoch: u64,
) -> Result<(), torii_store::Error> {
    let mut restore = Restore {
        id: 1,
        parts: 0,
        revision,
        epoch,
        keep: Vec::new(),
        by: "recovery".to_owned(),
    };
    let mut remaining = resources.into_iter();
    while !remaining.as_slice().is_empty() {
        let mut part = Vec::new();
        let mut size = 0;
        while size < PART_BYTES
            && let Some(resource) = remaining.next()
        {
            size += resource.spec.len() + METADATA_BYTES;
            part.push(resource);
        }
        store.stage(restore.id, restore.parts, part).await?;
        restore.parts += 1;
    }
    store.restore(restore).await.map(drop)
}

fn save(dir: &Path, view: &View, ca_pem: &str) -> io::Result<()> {
    // A node that is still joining has nothing to recover from.
    if cluster_id(view).is_none() {
        return Ok(());
    }
    fs::create_dir_all(dir)?;
    let certificate = dir.join(CA_CERTIFICATE);
    if !fs::read_to_string(&certificate).is_ok_and(|saved| saved == ca_pem) {
        write_private(&certificate, ca_pem.as_bytes())?;
    }
    let mut backup = Vec::new();
    write_view(&mut backup, view, clock::now(), None)?;
    write_private(&dir.join(BACKUP_FILE), &backup)
}

/// Keeps `dir` up to date until the store stops, and sends the revision of each backup to `backed_up`.
pub(crate) async fn run(
    dir: PathBuf,
    store: Store,
    ca_pem: String,
    backed_up: watch::Sender<Revision>,
) {
    loop {
        let view = store.view();
        let revision = view.revision();
        let started = Instant::now();
        let saved = tokio::task::block_in_place(|| save(&dir, &view, &ca_pem));
        drop(view);
        if saved.is_ok() {
            backed_up.send_replace(revision);
        }
        tokio::time::sleep(MIN_PAUSE.max(started.elapsed() * PAUSE_FACTOR)).await;
        if let Err(error) = saved {
            tracing::warn!(%error, "failed to update --recovery-dir; retrying");
        } else if store.watch(revision).next().await.is_none() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_cluster::init::init_single_node;
    use torii_reconcile::ReconcileStatus;
    use torii_store::StoreConfig;

    use super::*;
    use crate::bootstrap;

    #[tokio::test(flavor = "multi_thread")]
    async fn node_without_data_continues_as_same_cluster() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let init = |name: &str| {
            init_single_node(
                &path(name),
                None,
                [127, 0, 0, 1].into(),
                &[],
                clock::now(),
                false,
            )
            .unwrap()
            .0
        };
        let lost = Store::open(StoreConfig::single("a", path("lost")), None)
            .await
            .unwrap();
        let node = init("lost-node");
        let dir = path("recovery");
        save(&dir, &lost.view(), &node.ca_pem).unwrap();
        assert!(!exists(&dir));
        let secrets = node.bootstrap_secrets.unwrap();
        bootstrap::run(
            lost.clone(),
            "id".to_owned(),
            secrets,
            torii_auth::SigningKey::generate_ed25519,
            path("lost-node"),
            ReconcileStatus::default(),
        )
        .await
        .unwrap();
        save(&dir, &lost.view(), &node.ca_pem).unwrap();

        restore_ca(&dir, &path("new-node")).unwrap();
        assert_eq!(init("new-node").ca_pem, node.ca_pem);
        let store = Store::open(StoreConfig::single("a", path("new")), None)
            .await
            .unwrap();
        restore_store(&dir, &store).await.unwrap();
        let view = store.view();
        assert!(view.epoch() > lost.view().epoch());
        for resource in lost.view().iter() {
            assert_eq!(view.get(&resource.key).unwrap().spec, resource.spec);
        }
        restore_store(&dir, &store).await.unwrap();
        assert_eq!(
            store.view().epoch(),
            view.epoch(),
            "a store with data was replaced"
        );

        // A recovery must not finalize an upgrade.
        let mut backup = read(&dir).unwrap();
        backup.header.cluster_version = ClusterVersion::V4.number();
        let file = File::create(dir.join(BACKUP_FILE)).unwrap();
        backup.write(file, None).unwrap();
        let store = Store::open(StoreConfig::single("a", path("older")), None)
            .await
            .unwrap();
        restore_store(&dir, &store).await.unwrap();
        assert_eq!(store.view().cluster_version(), ClusterVersion::V4);
    }
}
