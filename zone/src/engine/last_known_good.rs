//! Keeps the last known good version of a resource that became invalid. It is stored as metadata,
//! in the same batch as the invalid write.
//!
//! Because it is part of the stored state, the same configuration is served after a restart or a
//! change of the leader (decision 013).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use torii_api::resources::system_change;
use torii_api::{AdmissionHooks, PlannedWrite, Problem, ProjectedState};
use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
use torii_resource::gateway_api::TLSSecret;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{
    ExternalService, Mesh, MeshExternalService, MeshGateway, MeshGatewayRoute, MeshHTTPRoute,
    Secret,
};
use torii_resource::{Kind, Resource, ResourceKey, Stamp};
use torii_runtime::clock;
use torii_store::{Batch, Change, Op, Store, StoreEvent, View};
use torii_translate::last_known_good::{SecretUse, is_external, is_needed, postponed_until};

use super::EngineHandle;

/// Prefix of the metadata keys.
const PREFIX: &str = "last-good/";

/// Maximum bytes saved per write. They must fit in one store command together with the resources.
const MAX_SAVED_BYTES: usize = 2 << 20;

/// Upper bound on a sleep, because the wall clock can jump.
const MAX_SLEEP: Duration = Duration::from_secs(60);

/// Metadata updates by key. `None` deletes the key.
type MetadataChanges = BTreeMap<String, Option<Bytes>>;

/// Admission hook that saves last known good versions for writes through the zone's REST API.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastKnownGood;

impl AdmissionHooks for LastKnownGood {
    fn dependent_changes(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }

    fn metadata_updates(&self, view: &View, changes: &[Change]) -> MetadataChanges {
        metadata_updates(view, changes)
    }
}

fn metadata_key(key: &ResourceKey) -> String {
    format!("{PREFIX}{}/{}/{}", key.kind.as_str(), key.mesh, key.name)
}

/// Returns the resource that a metadata key refers to, or `None` for unrelated keys.
fn parse_metadata_key(metadata_key: &str) -> Option<ResourceKey> {
    let mut parts = metadata_key.strip_prefix(PREFIX)?.splitn(3, '/');
    let kind = parts.next()?;
    let mesh = parts.next()?;
    let name = parts.next()?;
    Some(ResourceKey::new(kind, mesh, name))
}

/// Returns the specs of all last known good versions.
pub(crate) fn all_versions(view: &View) -> impl Iterator<Item = (ResourceKey, Bytes)> {
    let entries = view.metadata_from(PREFIX);
    entries.map_while(|(name, spec)| Some((parse_metadata_key(name)?, spec.clone())))
}

/// Returns the spec of a resource's last known good version.
pub(super) fn version(view: &View, key: &ResourceKey) -> Option<Bytes> {
    view.metadata_value(&metadata_key(key)).cloned()
}

/// Returns the last known good versions that a batch changes. `None` means that one was removed.
pub(crate) fn changed_versions(
    batch: &Batch,
) -> impl Iterator<Item = (ResourceKey, Option<Bytes>)> {
    batch
        .metadata
        .iter()
        .filter_map(|(name, spec)| Some((parse_metadata_key(name)?, spec.clone())))
}

/// Returns the metadata updates to commit together with `changes`.
pub(crate) fn metadata_updates(view: &View, changes: &[Change]) -> MetadataChanges {
    metadata_updates_at(view, changes, clock::now().as_second())
}

/// Drops the version of each Secret that is kept until its new certificate is valid, at that time.
/// Returns when the store stops.
pub(crate) async fn release_postponed(store: Store, engine: EngineHandle) {
    loop {
        let mut events = store.watch(store.view().revision());
        let released = store.update("certificate validity", |view| {
            let (updates, next) = plan_release(view, clock::now().as_second());
            let keys: Vec<_> = updates
                .keys()
                .filter_map(|name| parse_metadata_key(name))
                .collect();
            (
                system_change::split_into_proposals(Vec::new(), updates),
                (keys, next),
            )
        });
        let next = match released.await {
            Ok((revision, (keys, next))) => {
                if !keys.is_empty() {
                    // A batch that the engine has yet to process may carry the dropped version.
                    let mut progress = engine.progress();
                    if progress
                        .wait_for(|progress| progress.local_revision >= revision)
                        .await
                        .is_err()
                    {
                        return;
                    }
                    engine.sync_last_known_good(keys);
                }
                next
            }
            Err(_) => Some(MAX_SLEEP),
        };
        let changed = async {
            loop {
                match events.next().await? {
                    StoreEvent::Batch(batch)
                        if !batch
                            .changes
                            .iter()
                            .any(|change| has_certificate(&change.key)) => {}
                    _ => return Some(()),
                }
            }
        };
        tokio::select! {
            changed = changed => if changed.is_none() {
                return;
            },
            () = tokio::time::sleep(next.unwrap_or_default().min(MAX_SLEEP)), if next.is_some() => {}
        }
    }
}

/// Returns the updates for the Secrets with a kept version, and the time until the next is due.
fn plan_release(view: &View, now: i64) -> (MetadataChanges, Option<Duration>) {
    let kept: Vec<_> = all_versions(view)
        .filter(|(key, _)| has_certificate(key))
        .filter_map(|(key, previous)| Some((view.get(&key)?, previous)))
        .collect();
    let starts = kept.iter().filter_map(|(current, previous)| {
        postponed_until(current.key.kind.as_str(), previous, &current.spec, now)
    });
    let next = starts
        .min()
        .map(|start| Duration::from_secs(start.abs_diff(now)));
    let unchanged: Vec<_> = kept
        .iter()
        .map(|(current, _)| system_change::assert_unchanged(current))
        .collect();
    (metadata_updates_at(view, &unchanged, now), next)
}

fn has_certificate(key: &ResourceKey) -> bool {
    [Secret::DESCRIPTOR.name, TLSSecret::DESCRIPTOR.name].contains(&key.kind.as_str())
}

/// Like [`metadata_updates`], at the Unix time `now`.
fn metadata_updates_at(view: &View, changes: &[Change], now: i64) -> MetadataChanges {
    let after = ProjectedState::new(
        view,
        changes
            .iter()
            .map(|change| (&change.key, spec_after(change))),
    );
    let mut versions = BTreeMap::new();
    let mut meshes = BTreeSet::new();
    for change in changes {
        let key = &change.key;
        let kind = key.kind.as_str();
        if is_kind::<Mesh>(kind) {
            meshes.insert(&key.name);
        } else if is_kind::<Secret>(kind) {
            meshes.insert(&key.mesh);
        } else if is_kind::<MeshGateway>(kind) || is_external(kind) {
            meshes.insert(&key.mesh);
            versions.insert(key.clone(), version_to_keep(view, change, now));
        } else if is_kind::<MeshGatewayRoute>(kind)
            || [MeshHTTPRoute::DESCRIPTOR.name, TLSSecret::DESCRIPTOR.name].contains(&kind)
        {
            versions.insert(key.clone(), version_to_keep(view, change, now));
        }
    }
    for mesh in meshes {
        versions.extend(secret_versions(view, &after, changes, mesh, now));
    }
    let mut budget = MAX_SAVED_BYTES;
    let mut updates = MetadataChanges::new();
    for (key, version) in versions {
        let name = metadata_key(&key);
        if view.metadata_value(&name) != version.as_ref() {
            let version = version.filter(|spec| spec.len() <= budget);
            budget -= version.as_ref().map_or(0, Bytes::len);
            updates.insert(name, version);
        }
    }
    updates
}

fn is_kind<K: Kind>(kind: &str) -> bool {
    kind == K::DESCRIPTOR.name
}

/// Returns the spec after a change, or `None` for a delete.
fn spec_after(change: &Change) -> Option<&[u8]> {
    match &change.op {
        Op::Put { spec, .. } => Some(spec),
        Op::Delete => None,
    }
}

/// Returns the last known good spec to keep after a change, or `None` if none is needed.
fn version_to_keep(view: &View, change: &Change, now: i64) -> Option<Bytes> {
    let stored = view.get(&change.key)?;
    let Op::Put { spec, .. } = &change.op else {
        return None;
    };
    let previous = view
        .metadata_value(&metadata_key(&change.key))
        .unwrap_or(&stored.spec);
    let version = |spec: &Bytes| Resource {
        spec: spec.clone(),
        ..Resource::clone(stored)
    };
    let is_postponed = || postponed_until(change.key.kind.as_str(), previous, spec, now).is_some();
    (is_needed(&version(previous), &version(spec)) || is_postponed()).then(|| previous.clone())
}

/// Returns the versions to keep for a mesh's Secrets. A version is kept while some use works with
/// it but not with the current one. Nothing is kept of a deleted Secret.
fn secret_versions(
    view: &View,
    after: &ProjectedState<'_>,
    changes: &[Change],
    mesh: &str,
    now: i64,
) -> BTreeMap<ResourceKey, Option<Bytes>> {
    let prefix = metadata_key(&ResourceKey::of::<Secret>(mesh, ""));
    let saved = view
        .metadata_from(&prefix)
        .map_while(|(name, spec)| Some((name.strip_prefix(&*prefix)?, spec)));
    let mut previous: BTreeMap<&str, &Bytes> = saved.collect();
    for change in changes {
        if is_kind::<Secret>(change.key.kind.as_str())
            && change.key.mesh == mesh
            && let Some(stored) = view.get(&change.key)
            && spec_after(change) != Some(&*stored.spec)
        {
            previous.entry(&change.key.name).or_insert(&stored.spec);
        }
    }
    if previous.is_empty() {
        return BTreeMap::new();
    }
    let key = |name: &str| ResourceKey::of::<Secret>(mesh, name);
    let current = |name: &str| decode_secret_data(after.get(&key(name))?);
    let served = |name: &str| {
        let current_spec = after.get(&key(name))?;
        decode_secret_data(previous.get(name).map_or(current_spec, |spec| &spec[..]))
    };
    let postponed = |name: &str| {
        postponed_until(
            Secret::DESCRIPTOR.name,
            previous.get(name)?,
            after.get(&key(name))?,
            now,
        )
    };
    let mut needed = BTreeSet::new();
    for secret_use in secret_uses(after, mesh) {
        let secrets = secret_use.secrets();
        if secrets.iter().any(|name| previous.contains_key(name))
            && (!secret_use.is_satisfied(current)
                || secret_use.listener_secret().and_then(postponed).is_some())
            && secret_use.is_satisfied(served)
        {
            needed.extend(secrets.into_iter().map(ToOwned::to_owned));
        }
    }
    let versions = previous.iter().map(|(name, spec)| {
        let version = needed.contains(*name).then(|| Bytes::clone(spec));
        (key(name), version)
    });
    versions.collect()
}

fn decode_secret_data(spec: &[u8]) -> Option<Bytes> {
    Some(SecretSpec::decode(spec).ok()?.data?.into())
}

/// Returns every use of a Secret in a mesh.
fn secret_uses(after: &ProjectedState<'_>, mesh: &str) -> Vec<SecretUse> {
    let mesh_key = ResourceKey::of::<Mesh>("", mesh);
    let mut consumers = after.list_in(MeshGateway::DESCRIPTOR.name, mesh);
    consumers.extend(after.list_in(ExternalService::DESCRIPTOR.name, mesh));
    consumers.extend(after.list_in(MeshExternalService::DESCRIPTOR.name, mesh));
    consumers.extend(after.get(&mesh_key).map(|spec| (&mesh_key, spec)));
    let consumers = consumers.into_iter().map(|(key, spec)| Resource {
        key: key.clone(),
        labels: [].into(),
        spec: Bytes::copy_from_slice(spec),
        created: Stamp::default(),
        modified: Stamp::default(),
    });
    consumers
        .flat_map(|consumer| SecretUse::for_resource(&consumer))
        .collect()
}

#[cfg(test)]
mod tests;
