//! Resources that a Torii zone gets back after it lost its disk: its own, as it sent them once. PURE.
//!
//! The zone says that it is blank, and offers nothing before it has stored them; so its first set is what it had, and
//! nothing is removed here.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_kds::kuma::{ZoneInstanceId, own_type};
use torii_kds::scope::SyncOrigin;
use torii_kds::{SyncEntry, WireKey};
use torii_resource::KindName;
use torii_resource::format::any::{set_created, to_kuma_resource};
use torii_store::View;

/// The mark that says that a zone's resources here are those of a Torii zone: nobody else gets them back.
fn mark(zone: &str) -> String {
    format!("torii-zone/{zone}")
}

/// Returns the mark that says who sends a zone's resources, with its new value; `None` when the state remembers it.
pub(super) fn remember(
    view: &View,
    zone: &str,
    process: Option<&ZoneInstanceId>,
) -> Option<(String, Option<Bytes>)> {
    let mark = mark(zone);
    let torii = process.is_some();
    (view.mark(&mark).is_some() != torii).then(|| (mark, torii.then(Bytes::new)))
}

/// The sets of a zone's own resources, by the types with which they go back.
pub(super) fn sets(view: &View, zone: &str) -> BTreeMap<KindName, Vec<Arc<SyncEntry>>> {
    let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    if view.mark(&mark(zone)).is_none() {
        return sets;
    }
    let origin = SyncOrigin::Zone {
        zone: Arc::from(zone),
        prefix: false,
    };
    for resource in view.iter().filter(|resource| origin.owns(resource)) {
        let name = resource.display_name();
        // Every kind that is stored is known.
        let Ok(mut body) = to_kuma_resource(resource, name, (&resource.labels).into()) else {
            continue;
        };
        set_created(&mut body, &resource.created);
        let key = WireKey::new(&resource.key.mesh, name);
        let entry = SyncEntry::new(key, body.encode_to_vec());
        sets.entry(own_type(&resource.key.kind))
            .or_default()
            .push(Arc::new(entry));
    }
    sets
}
