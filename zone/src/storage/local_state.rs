//! Saves zone-only state to a file in the data directory: the zone's Secrets, including its token
//! signing keys, the Gateway API objects that were applied to it directly, and the VIP leases that
//! cannot be recomputed.
//!
//! A zone that loses its store recovers everything else from the global control plane. With this
//! file, it keeps its identity even on another host. A zone without a volume also saves its [`history`].

mod history;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;
use torii_api::resources::system_change;
use torii_auth::tls::write_private;
use torii_resource::kinds::KubernetesService;
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, Revision, gateway_api};
use torii_runtime::clock;
use torii_store::backup::{Backup, Header};
use torii_store::{
    Change, Error as StoreError, KeyPrecondition, NewerFormat, Store, StoreEvent, View,
};
use torii_vip::{ActiveVipCidrs, VipAllocator, VipLeases};

use crate::storage::replica;
use history::History;

/// Name of the file, which contains private keys.
pub(crate) const FILE_NAME: &str = "own.backup";
/// Metadata key that is set while a restore from the file is incomplete.
const PARTIAL_RESTORE_KEY: &str = "own/part";

/// A failure to restore zone-only state.
#[derive(Debug, thiserror::Error)]
pub enum LocalStateError {
    /// The file could not be read.
    #[error(
        "failed to read {path}: {source}. The zone can start without this file, but all tokens that it issued will be invalid"
    )]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A newer version of Torii wrote the file.
    #[error("failed to read {path}: {reason}")]
    Newer {
        /// Path of the file.
        path: PathBuf,
        /// What this build does not know.
        reason: NewerFormat,
    },
    /// The restored resources could not be stored.
    #[error("failed to store restored zone state: {0}")]
    Store(#[from] StoreError),
}

/// Returns whether a zone's resources of this kind are never synced to the global.
fn is_zone_only_kind(kind: &str) -> bool {
    let mut kinds = KINDS.iter().map(|entry| &entry.descriptor);
    kinds.any(|descriptor| {
        descriptor.name == kind
            && descriptor.sync.provided_by_zone
            && !descriptor.sync.consumed_by_global
    })
}

/// Returns whether `torii-kube` writes a resource again if it is lost. There can be thousands that
/// change often, so they are not saved.
fn is_from_cluster(resource: &Resource) -> bool {
    let kind = resource.key.kind.as_str();
    kind == KubernetesService::DESCRIPTOR.name
        || gateway_api::is_kind(kind) && resource.label(label::CLUSTER).is_some()
}

/// Returns whether a successor of this zone restores the resource from the file or recomputes it.
fn is_local_state(resource: &Resource) -> bool {
    !replica::is_from_global(resource)
        && (VipLeases::is_zone_owned(&resource.key)
            || !is_from_cluster(resource) && is_zone_only_kind(resource.key.kind.as_str()))
}

/// Returns the zone's VIP allocator.
fn allocator(view: &View) -> VipAllocator {
    let cidrs = view.get(&ActiveVipCidrs::key()).map(|item| &**item);
    ActiveVipCidrs::from_resource(cidrs).allocator()
}

/// Returns whether a resource belongs in the file.
fn should_save(allocator: VipAllocator, resource: &Resource) -> bool {
    is_local_state(resource)
        && (!VipLeases::is_zone_owned(&resource.key)
            || VipLeases::needs_backup(allocator, resource))
}

fn resources_to_save(view: &View) -> Vec<Resource> {
    let vip_allocator = allocator(view);
    let all = view.iter().map(Arc::as_ref);
    all.filter(|item| should_save(vip_allocator, item))
        .cloned()
        .collect()
}

fn read(path: &Path) -> io::Result<Vec<Resource>> {
    Ok(Backup::read(File::open(path)?, None)?.resources)
}

fn write(path: &Path, view: &View, resources: Vec<Resource>) -> io::Result<()> {
    let mut bytes = Vec::new();
    encode(&mut bytes, view, resources)?;
    write_private(path, &bytes)
}

fn encode(output: impl io::Write, view: &View, resources: Vec<Resource>) -> io::Result<()> {
    let header = Header {
        resources: resources.len() as u64,
        ..Header::of(view, clock::now())
    };
    Backup { header, resources }.write(output, None)
}

/// Restores the file into a store that has no zone-only state or an incomplete restore. Returns
/// whether it did, which means that the zone is older than its store.
pub(crate) async fn restore(store: &Store, dir: &Path) -> Result<bool, LocalStateError> {
    let path = dir.join(FILE_NAME);
    let saved = read(&path);
    // Checked even if the store is intact, because `save` would overwrite the file.
    if let Some(reason) = saved.as_ref().err().and_then(NewerFormat::find) {
        let reason = reason.clone();
        return Err(LocalStateError::Newer { path, reason });
    }
    let view = store.view();
    if !path.exists()
        || !resources_to_save(&view).is_empty()
            && view.metadata_value(PARTIAL_RESTORE_KEY).is_none()
    {
        return Ok(false);
    }
    drop(view);
    let resources = saved.map_err(|source| LocalStateError::File { path, source })?;
    let changes = resources.into_iter().map(|resource| Change {
        expect: KeyPrecondition::Any,
        ..system_change::create(resource)
    });
    let complete = BTreeMap::from([(PARTIAL_RESTORE_KEY.to_owned(), None)]);
    let partial = BTreeMap::from([(PARTIAL_RESTORE_KEY.to_owned(), Some(Bytes::new()))]);
    for mut proposal in system_change::split_into_proposals(changes.collect(), complete) {
        if proposal.metadata.is_empty() {
            proposal.metadata.clone_from(&partial);
        }
        proposal.by = format!("restore from {FILE_NAME}");
        store.propose(proposal).await?;
    }
    tracing::info!("restored zone Secrets from {FILE_NAME}");
    Ok(true)
}

/// Writes the store's zone-only state to the file if it differs. Returns whether the file has it.
pub(crate) fn save(view: &View, dir: &Path, is_ephemeral: bool) -> bool {
    let path = dir.join(FILE_NAME);
    let mut resources = resources_to_save(view);
    if is_ephemeral {
        History::of(view).add_to(&mut resources, view);
    }
    let up_to_date = read(&path).is_ok_and(|saved| saved == resources);
    if !up_to_date && let Err(error) = write(&path, view, resources) {
        tracing::warn!(%error, "failed to save zone state file");
        return false;
    }
    true
}

/// Keeps the file in sync with the store until the store stops, and sends each revision that the file is
/// current for to `backed_up`.
pub(crate) async fn run(
    store: Store,
    dir: PathBuf,
    is_ephemeral: bool,
    backed_up: watch::Sender<Revision>,
) {
    loop {
        // One write covers all changes that were made during the previous one.
        let view = store.view();
        let mut revision = view.revision();
        let mut changes = store.watch(revision);
        let is_saved = save(&view, &dir, is_ephemeral);
        let history = is_ephemeral.then(|| History::of(&view));
        drop(view);
        loop {
            if is_saved {
                backed_up.send_replace(revision);
            }
            match changes.next().await {
                Some(StoreEvent::Batch(batch)) => {
                    let vip_allocator = allocator(&store.view());
                    let mut versions = batch
                        .changes
                        .iter()
                        .flat_map(|item| item.before.iter().chain(&item.after));
                    if versions.any(|item| should_save(vip_allocator, item))
                        || history
                            .as_ref()
                            .is_some_and(|history| history.is_changed_by(&batch))
                    {
                        break;
                    }
                    revision = batch.revision;
                }
                Some(StoreEvent::Snapshot(_)) => break,
                None => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use jiff::Timestamp;
    use torii_api::resources::system_change::create_secret;
    use torii_auth::TokenFamily;
    use torii_store::{Proposal, StoreConfig};
    use torii_testing::eventually;
    use torii_vip::{VipCidrs, VipLease};

    use super::*;

    async fn open(dir: &Path, name: &str) -> Store {
        let config = StoreConfig::single("east", dir.join(name));
        Store::open(config, None).await.unwrap()
    }

    #[tokio::test]
    async fn secrets_are_restored_after_store_loss() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let store = open(dir, "first").await;
        tokio::spawn(run(
            store.clone(),
            dir.to_owned(),
            false,
            watch::Sender::default(),
        ));
        let key = TokenFamily::User.signing_key(1);
        let proposal = Proposal {
            changes: vec![create_secret(key.clone(), "pem")],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let stored = store.view().get(&key).cloned().unwrap();
        let file = dir.join(FILE_NAME);
        eventually("the secret is saved", async || {
            read(&file).is_ok_and(|resources| resources.len() == 1)
        })
        .await;

        let other = open(dir, "second").await;
        restore(&other, dir).await.unwrap();
        let restored = other.view().get(&key).cloned().unwrap();
        assert_eq!(restored.spec, stored.spec);
        let audit = other.view();
        let newest = audit.audit().records().next_back().unwrap();
        assert!(newest.by.contains(FILE_NAME), "{newest:?}");
        // Simulate a crash in the middle of a restore.
        let proposal = Proposal {
            changes: vec![create_secret(TokenFamily::User.signing_key(2), "pem")],
            metadata: [(PARTIAL_RESTORE_KEY.to_owned(), Some(Bytes::new()))].into(),
            ..Proposal::default()
        };
        let interrupted = open(dir, "half").await;
        interrupted.propose(proposal).await.unwrap();
        assert!(restore(&interrupted, dir).await.unwrap());
        assert!(
            interrupted.view().get(&key).is_some()
                && interrupted
                    .view()
                    .metadata_value(PARTIAL_RESTORE_KEY)
                    .is_none()
        );
        // A store that already has zone-only state ignores the file.
        std::fs::write(dir.join(FILE_NAME), "corrupt").unwrap();
        restore(&other, dir).await.unwrap();
        let third = open(dir, "third").await;
        let error = restore(&third, dir).await.unwrap_err().to_string();
        assert!(error.contains(FILE_NAME), "{error}");
        std::fs::write(dir.join(FILE_NAME), "TORIIBK9 with unknown contents").unwrap();
        let error = restore(&other, dir).await.unwrap_err();
        assert!(matches!(error, LocalStateError::Newer { .. }), "{error}");
    }

    /// On Kubernetes, the file is copied to a Secret, which holds only 1 MiB.
    #[tokio::test]
    async fn objects_from_the_cluster_are_not_saved() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path(), "zone").await;
        let resource = |kind, name, labels: &[(&str, &str)]| {
            system_change::create(Resource {
                key: torii_resource::ResourceKey::new(kind, "", name),
                labels: labels.iter().copied().collect(),
                spec: Bytes::from_static(b"{}"),
                created: torii_resource::Stamp::default(),
                modified: torii_resource::Stamp::default(),
            })
        };
        let kinds = gateway_api::KINDS
            .iter()
            .chain(&gateway_api::SUPPORTING_KINDS);
        let forwarded = kinds.map(|kind| resource(kind, "a.shop", &[(label::CLUSTER, "id")]));
        let proposal = Proposal {
            changes: forwarded
                .chain([resource("HTTPRoute", "applied.shop", &[])])
                .collect(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        save(&store.view(), dir.path(), false);
        let saved = read(&dir.path().join(FILE_NAME)).unwrap();
        let names: Vec<_> = saved.iter().map(|saved| &saved.key.name).collect();
        assert_eq!(names, ["applied.shop"]);
    }

    /// A replacement pod starts with an empty store, while applications may still have the old VIPs
    /// cached.
    #[tokio::test]
    async fn vip_leases_are_restored_after_store_loss() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let store = open(dir, "first").await;
        tokio::spawn(run(
            store.clone(),
            dir.to_owned(),
            false,
            watch::Sender::default(),
        ));
        let file = dir.join(FILE_NAME);
        eventually("the file exists", async || file.exists()).await;
        let chosen = VipCidrs::parse(["10.9.0.0/16"]).unwrap();
        let cidrs = ActiveVipCidrs::default().switch_to(chosen, true, Timestamp::UNIX_EPOCH);
        let lease = |name: &str, address| {
            let lease = VipLease {
                name: name.into(),
                unused_since: None,
                lingers: false,
                origin: torii_vip::HostnameOrigin::default(),
            };
            lease.to_resource(address)
        };
        let first = cidrs.allocator().candidates("a.mesh").next().unwrap();
        let second = Ipv4Addr::new(10, 9, 1, 2);
        let resources = [
            cidrs.to_resource(),
            lease("a.mesh", first),
            lease("b.mesh", second),
        ];
        let proposal = Proposal {
            changes: resources.map(system_change::create).into(),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        // The file is written continuously, not only on a graceful shutdown.
        eventually("both resources are saved", async || {
            read(&file).is_ok_and(|resources| resources.len() == 2)
        })
        .await;

        let other = open(dir, "second").await;
        assert!(restore(&other, dir).await.unwrap());
        let view = other.view();
        let restored = view.get(&ActiveVipCidrs::key()).map(|item| &**item);
        assert_eq!(ActiveVipCidrs::from_resource(restored), cidrs);
        assert!(view.get(&VipLeases::key(second)).is_some());
        // This lease is recomputed, so it is not saved.
        assert!(view.get(&VipLeases::key(first)).is_none());
    }
}
