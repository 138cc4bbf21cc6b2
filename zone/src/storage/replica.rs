//! The zone's durable replica of the global's resources, and the store metadata that tracks sync
//! progress and proxy registrations.

use torii_index::ProxyId;
use torii_kds::Checkpoint;
use torii_kds::fencing::{FenceState, InvalidFenceState};
use torii_kds::scope::SyncOrigin;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Resource};
use torii_store::{Batch, View};

use crate::proxies::registration::SubmittedDataplane;

/// Metadata key of the fence state. It is written in the same batch as the synced resources, so the
/// two are always consistent.
pub(crate) const FENCE_STATE_KEY: &str = "upstream";

/// Metadata key prefix for self-registered Dataplanes. Only these are modified or deleted when
/// their proxy disconnects.
const REGISTERED_PREFIX: &str = "registered/";
/// Metadata key prefix for submitted Dataplanes that replaced an operator-created one.
const OVERWRITTEN_PREFIX: &str = "overwritten/";
/// Metadata key prefix for proxies that have connected without registering themselves.
const EXPECTED_PREFIX: &str = "expected/";

/// Returns the metadata key that records that a proxy has connected.
pub(crate) fn expected_key(id: &ProxyId) -> String {
    format!("{EXPECTED_PREFIX}{}/{}", id.mesh, id.name)
}

/// Returns the proxies that have connected without registering themselves.
pub(crate) fn expected(view: &View) -> impl Iterator<Item = ProxyId> {
    let entries = view.metadata_from(EXPECTED_PREFIX);
    entries.map_while(|(name, _)| parse_proxy_key(EXPECTED_PREFIX, name))
}

/// Returns the metadata key of a self-registered Dataplane.
pub(crate) fn registration_key(id: &ProxyId) -> String {
    format!("{REGISTERED_PREFIX}{}/{}", id.mesh, id.name)
}

/// Returns the metadata key of a submitted Dataplane that replaced an operator-created one. Such a
/// Dataplane is kept when its proxy stops.
pub(crate) fn overwritten_key(id: &ProxyId) -> String {
    format!("{OVERWRITTEN_PREFIX}{}/{}", id.mesh, id.name)
}

/// Returns the record of the resource that a proxy last submitted.
pub(crate) fn last_submitted(view: &View, id: &ProxyId) -> SubmittedDataplane {
    let value = view
        .metadata_value(&registration_key(id))
        .or_else(|| view.metadata_value(&overwritten_key(id)));
    value
        .map(|value| SubmittedDataplane::from_bytes(value))
        .unwrap_or_default()
}

/// Returns the self-registered proxies.
pub(crate) fn registered(view: &View) -> impl Iterator<Item = ProxyId> {
    let entries = view.metadata_from(REGISTERED_PREFIX);
    entries.map_while(|(name, _)| parse_registration_key(name))
}

/// Returns the proxies that are marked not ready because they stopped or their access was revoked.
pub(crate) fn unready_proxies(view: &View) -> impl Iterator<Item = ProxyId> {
    let entries = view
        .metadata_from(REGISTERED_PREFIX)
        .map_while(|(name, value)| Some((parse_registration_key(name)?, value)));
    let unready = entries.filter(|(_, value)| {
        !SubmittedDataplane::from_bytes(value)
            .unready_ports
            .is_empty()
    });
    unready.map(|(id, _)| id)
}

/// Returns whether a proxy is marked not ready because it stopped or its access was revoked.
pub(crate) fn is_unready(view: &View, id: &ProxyId) -> bool {
    let value = view.metadata_value(&registration_key(id));
    value.is_some_and(|value| {
        !SubmittedDataplane::from_bytes(value)
            .unready_ports
            .is_empty()
    })
}

/// Returns the proxies whose registration metadata a batch changes.
pub(crate) fn changed_registrations(batch: &Batch) -> impl Iterator<Item = ProxyId> {
    batch
        .metadata
        .keys()
        .filter_map(|name| parse_registration_key(name))
}

/// Returns the proxies that a batch records as registered or connected, as after disk loss.
pub(crate) fn recorded_in(batch: &Batch) -> impl Iterator<Item = ProxyId> {
    batch
        .metadata
        .iter()
        .filter(|(_, value)| value.is_some())
        .filter_map(|(name, _)| {
            parse_registration_key(name).or_else(|| parse_proxy_key(EXPECTED_PREFIX, name))
        })
}

/// Returns the proxies that replaced an operator-created Dataplane.
pub(crate) fn overwriting(view: &View) -> impl Iterator<Item = ProxyId> {
    let entries = view.metadata_from(OVERWRITTEN_PREFIX);
    entries.map_while(|(name, _)| parse_proxy_key(OVERWRITTEN_PREFIX, name))
}

fn parse_registration_key(key: &str) -> Option<ProxyId> {
    parse_proxy_key(REGISTERED_PREFIX, key)
}

fn parse_proxy_key(prefix: &str, key: &str) -> Option<ProxyId> {
    let (mesh, name) = key.strip_prefix(prefix)?.split_once('/')?;
    Some(ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    })
}

/// When the zone last accepted a global control plane that had gone back, in Unix seconds.
pub(crate) const REWIND_KEY: &str = "kds/rewound-at";

/// Returns the stored fence state.
///
/// # Errors
/// Fails if the stored value is corrupt. The zone must then not sync from any global.
pub(crate) fn fence_state(view: &View) -> Result<FenceState, InvalidFenceState> {
    view.metadata_value(FENCE_STATE_KEY).map_or_else(
        || Ok(FenceState::default()),
        |bytes| FenceState::from_bytes(bytes),
    )
}

/// Returns the KDS checkpoint that the replica has reached.
pub(crate) fn checkpoint(view: &View) -> Option<Checkpoint> {
    fence_state(view).ok()?.checkpoint
}

/// Returns the KDS checkpoint that a batch sets, if any.
pub(crate) fn checkpoint_in(batch: &Batch) -> Option<Checkpoint> {
    let bytes = batch.metadata.get(FENCE_STATE_KEY)?.as_ref()?;
    FenceState::from_bytes(bytes).ok()?.checkpoint
}

/// Returns whether a resource was synced from the global.
pub(crate) fn is_from_global(resource: &Resource) -> bool {
    SyncOrigin::Global.owns(resource)
}

/// Returns whether the zone has ever synced: it has a checkpoint from a Torii global, or a Mesh
/// from any global.
pub(crate) fn has_synced(view: &View) -> bool {
    checkpoint(view).is_some()
        || view
            .list(Mesh::DESCRIPTOR.name)
            .any(|mesh| is_from_global(mesh))
}

#[cfg(test)]
mod tests;
