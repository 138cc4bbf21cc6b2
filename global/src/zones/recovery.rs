//! Sends a Torii zone its own resources after it has lost its disk.
//!
//! The zone reports that it is empty and sends nothing until it has stored them. Its initial sync
//! then matches the state here, so nothing is deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_kds::kuma::{ZoneInstanceId, restore_type};
use torii_kds::scope::SyncOrigin;
use torii_kds::sender::EntrySet;
use torii_kds::{SyncEntry, WireKey};
use torii_resource::KindName;
use torii_resource::format::any::{set_created, to_kuma_resource};
use torii_store::View;

/// Returns the metadata key that marks a zone's resources as sent by a Torii zone. Only such
/// resources are sent back.
fn metadata_key(zone: &str) -> String {
    format!("torii-zone/{zone}")
}

/// Returns whether a Torii zone sent the stored resources of this zone.
pub(super) fn is_sent_by_torii(view: &View, zone: &str) -> bool {
    view.metadata_value(&metadata_key(zone)).is_some()
}

/// Returns the metadata update that records whether a Torii zone sends this zone's resources, or
/// `None` if it is already correct.
pub(super) fn sender_metadata(
    view: &View,
    zone: &str,
    process: Option<&ZoneInstanceId>,
) -> Option<(String, Option<Bytes>)> {
    let metadata_key = metadata_key(zone);
    let torii = process.is_some();
    (view.metadata_value(&metadata_key).is_some() != torii)
        .then(|| (metadata_key, torii.then(Bytes::new)))
}

/// Returns the metadata that marks the Torii zones of a restored backup, which has no metadata.
pub(crate) fn restored_senders(view: &View) -> BTreeMap<String, Option<Bytes>> {
    super::zone_type_keys(view)
        .map(|zone| (metadata_key(&zone.name), Some(Bytes::new())))
        .collect()
}

/// Returns the zone's own resources, grouped by the KDS type that carries them back.
pub(super) fn recovery_sets(view: &View, zone: &str) -> BTreeMap<KindName, EntrySet> {
    let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    if !is_sent_by_torii(view, zone) {
        return BTreeMap::new();
    }
    let origin = SyncOrigin::Zone {
        zone: Arc::from(zone),
        prefix_names: false,
    };
    for resource in view.iter().filter(|resource| origin.owns(resource)) {
        let name = &resource.name_in_zone();
        // Conversion cannot fail, because every stored kind is known.
        let Ok(mut body) = to_kuma_resource(resource, name, (&resource.labels).into()) else {
            continue;
        };
        set_created(&mut body, &resource.created);
        let key = WireKey::new(&resource.key.mesh, name);
        let entry = SyncEntry::new(key, body.encode_to_vec());
        sets.entry(restore_type(&resource.key.kind))
            .or_default()
            .push(Arc::new(entry));
    }
    sets.into_iter()
        .map(|(kind, entries)| (kind, entries.into_iter().collect()))
        .collect()
}
