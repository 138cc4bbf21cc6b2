//! The standby snapshot, from which a standby takes over the zone while the global control plane is
//! unreachable. It contains the store's resources and sync state. Zone Secrets and VIP leases are
//! excluded, because `local_state` provides newer copies.
//!
//! `GET /torii/standby` serves the snapshot. The standby (`torii-kube failover`, or a zone with
//! `--peer`) saves it in the data directory and removes it once it is the leader.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;

use torii_api::resources::system_change;
use torii_index::ProxyId;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource, ResourceKey, Stamp, gateway_api};
use torii_store::backup::{self, Backup, Header};
use torii_store::{Change, Proposal, Store, View};

use crate::{engine::last_known_good, storage::local_state, storage::replica};

/// Name of the file, which contains private keys.
pub(super) const FILE_NAME: &str = "standby.backup";
/// Pseudo-kind under which store metadata is saved in the backup format.
const METADATA_KIND: &str = "Mark";

/// Writes a standby snapshot of `view`.
///
/// # Errors
/// Fails if `output` cannot be written.
pub(crate) fn write(output: impl Write, view: &View, time: Timestamp) -> io::Result<()> {
    let metadata = view.metadata().map(|(name, value)| Resource {
        key: ResourceKey::new(METADATA_KIND, "", name),
        labels: [].into(),
        spec: value.clone(),
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    let metadata: Vec<Resource> = metadata.collect();
    let resources = || {
        let all = view.iter().map(Arc::as_ref);
        all.filter(|resource| !local_state::is_local_state(resource))
    };
    let header = Header {
        revision: view.revision(),
        epoch: view.epoch(),
        time,
        resources: (metadata.len() + resources().count()) as u64,
        encrypted: false,
    };
    backup::write(output, &header, metadata.iter().chain(resources()), None)
}

/// A decoded standby snapshot.
#[derive(Debug)]
struct StandbyState {
    resources: Vec<Resource>,
    metadata: BTreeMap<String, Option<Bytes>>,
}

impl StandbyState {
    /// Reads the file. Returns `None` if it does not exist.
    fn read(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        // The contents date from the last change. The standby sets the mtime to its last contact
        // with the leader.
        let last_contact =
            Timestamp::try_from(file.metadata()?.modified()?).map_err(io::Error::other)?;
        let Backup { resources, .. } = Backup::read(file, None)?;
        let is_metadata = |resource: &Resource| resource.key.kind.as_str() == METADATA_KIND;
        let (metadata, mut resources): (Vec<_>, Vec<_>) =
            resources.into_iter().partition(is_metadata);
        // Write Meshes last. A store without one counts as never synced, so an interrupted restore
        // is repeated.
        resources.sort_by_key(|resource| resource.key.kind.as_str() == Mesh::DESCRIPTOR.name);
        let metadata = metadata
            .into_iter()
            .map(|entry| (entry.key.name, entry.spec));
        let mut metadata: BTreeMap<_, _> =
            metadata.map(|(name, value)| (name, Some(value))).collect();
        // Keep an existing value, because the previous leader may not have reached the global
        // either.
        let since = metadata.entry(replica::INHERITED_KEY.to_owned());
        since.or_insert_with(|| Some(last_contact.to_string().into()));
        Ok(Some(Self {
            resources,
            metadata,
        }))
    }

    /// Like [`Self::read`], for the file in `dir` and on the blocking pool.
    async fn load(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE_NAME);
        let read = tokio::task::spawn_blocking(move || Self::read(&path));
        read.await.map_err(io::Error::other)?
    }

    async fn restore(&self, store: &Store) -> io::Result<()> {
        let stored = store.update("standby snapshot", |view| {
            (self.restore_proposals(view), ())
        });
        stored.await.map(drop).map_err(io::Error::other)
    }

    /// Returns the proposals that restore the snapshot, or none if the store has already synced.
    fn restore_proposals(&self, view: &View) -> Vec<Proposal> {
        if replica::has_synced(view) {
            return Vec::new();
        }
        let changes = self.resources.iter().filter_map(|resource| {
            let stored = view.get(&resource.key).map(Arc::as_ref);
            system_change::copy(resource.clone(), stored)
        });
        let changes: Vec<Change> = changes.collect();
        let will_exist = |key: &ResourceKey| {
            view.get(key).is_some() || changes.iter().any(|change| change.key == *key)
        };
        let mut metadata = self.metadata.clone();
        // Zone Secrets are restored separately, and one may have been deleted since.
        metadata.retain(|entry, _| {
            last_known_good::parse_metadata_key(entry).is_none_or(|key| will_exist(&key))
        });
        system_change::split_into_proposals(changes, metadata)
    }
}

/// Restores the standby snapshot in `dir` into a store that has never synced. Returns the time of
/// the last sync with the global, or `None` if there is no snapshot.
///
/// # Errors
/// Fails if the file cannot be read or the store rejects the write.
pub(crate) async fn restore(store: &Store, dir: &Path) -> io::Result<Option<Timestamp>> {
    let Some(snapshot) = StandbyState::load(dir).await? else {
        return Ok(None);
    };
    snapshot.restore(store).await?;
    Ok(replica::inherited_since(&store.view()))
}

/// Restores the cluster's Gateway API objects, into a store that has never synced. `torii-kube`
/// writes them again, but not the last accepted generation of an object that the zone now rejects.
/// Also restores which proxies have connected, and the zone's rollouts and verdicts, because the global
/// control plane does not store those.
///
/// # Errors
/// Fails if the file cannot be read or the store rejects the write.
pub(crate) async fn restore_cluster_objects(store: &Store, dir: &Path) -> io::Result<()> {
    let Some(mut snapshot) = StandbyState::load(dir).await? else {
        return Ok(());
    };
    snapshot.metadata = snapshot
        .resources
        .iter()
        .filter_map(|resource| ProxyId::from_key(&resource.key))
        .filter_map(|id| snapshot.metadata.remove_entry(&replica::expected_key(&id)))
        .collect();
    // The snapshot has no other Gateway API objects of the zone's own.
    snapshot.resources.retain(|resource| {
        let kind = resource.key.kind.as_str();
        (gateway_api::is_kind(kind) || torii_rollout::is_record_kind(kind))
            && !replica::is_from_global(resource)
    });
    snapshot.restore(store).await
}

/// Restores all that was written in the zone, into a store that has never synced. On VMs nothing
/// writes it again, and the global control plane may not have received it.
///
/// # Errors
/// Fails if the file cannot be read or the store rejects the write.
pub(crate) async fn restore_own_resources(store: &Store, dir: &Path) -> io::Result<()> {
    let Some(mut snapshot) = StandbyState::load(dir).await? else {
        return Ok(());
    };
    snapshot
        .resources
        .retain(|resource| !replica::is_from_global(resource));
    for key in [replica::FENCE_STATE_KEY, replica::INHERITED_KEY] {
        snapshot.metadata.remove(key);
    }
    snapshot.metadata.insert(
        replica::OWN_RESTORED_KEY.to_owned(),
        Some(Bytes::from_static(b"1")),
    );
    snapshot.restore(store).await
}

#[cfg(test)]
mod tests;
