//! Neighbours of a zone: the ways into other zones, never its own back, and nothing of zones that are disabled (kds §4.3).
//! PURE.
//!
//! Entries are encoded once for all zones, so this leaves out; what travels at all is in `torii_kds::scope`.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_kds::SyncEntry;
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, KindName, Resource, registry};
use torii_store::{Batch, View};

/// The other zones, as one zone sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RemoteZoneFilter {
    own: String,
    disabled: BTreeSet<String>,
}

impl RemoteZoneFilter {
    /// Neighbours of this zone in this state.
    pub(super) fn of(own: &str, view: &View) -> Self {
        let zones = view.list(Zone::DESCRIPTOR.name);
        let disabled = zones.filter(|zone| is_disabled(zone));
        Self {
            own: own.to_owned(),
            disabled: disabled.map(|zone| zone.key.name.clone()).collect(),
        }
    }

    /// Whether a batch enables or disables a zone: then everything is to be sent anew.
    pub(super) fn are_others_after(&self, batch: &Batch) -> bool {
        let zones = batch.changes.iter();
        let mut zones = zones.filter(|change| change.key.kind.as_str() == Zone::DESCRIPTOR.name);
        zones.any(|change| {
            let disabled = change.after.as_deref().is_some_and(is_disabled);
            disabled != self.disabled.contains(&change.key.name)
        })
    }

    /// Leaves out of complete sets what the zone does not get.
    pub(super) fn limit_sets(&self, loaded: &mut FullSnapshot) {
        for (_, entries) in loaded.types.iter_mut().filter(|(kind, _)| travels(kind)) {
            entries.retain(|entry| self.lets_through(entry));
        }
    }

    /// Leaves out of a batch what the zone does not get.
    pub(super) fn limit_changes(&self, changed: &mut PeerChanges) {
        for (_, changes) in changed.types.iter_mut().filter(|(kind, _)| travels(kind)) {
            changes.upserts.retain(|entry| self.lets_through(entry));
        }
    }

    fn lets_through(&self, entry: &Arc<SyncEntry>) -> bool {
        let zone = entry.zone.as_deref();
        zone.is_none_or(|zone| zone != self.own && !self.disabled.contains(zone))
    }
}

/// Whether the kind goes from one zone to others.
fn travels(kind: &KindName) -> bool {
    registry::by_name(kind.as_str()).is_some_and(|kind| kind.descriptor.sync.is_forwarded())
}

/// A Zone that nobody can read is enabled, as one that is not there.
fn is_disabled(zone: &Resource) -> bool {
    zone.decode::<Zone>()
        .is_ok_and(|zone| zone.enabled == Some(false))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use torii_api::resources::system_change::create;
    use torii_kds::scope::Changes;
    use torii_kds::{Checkpoint, WireKey};
    use torii_proto::kuma::system::v1alpha1 as system;
    use torii_resource::Revision;
    use torii_store::{Proposal, Store, StoreConfig, StoreEvent};

    use super::*;

    fn entry(name: &str, zone: Option<&str>) -> Arc<SyncEntry> {
        let entry = SyncEntry::new(WireKey::new("", name), name.as_bytes().to_vec());
        Arc::new(match zone {
            Some(zone) => entry.of_zone(zone),
            None => entry,
        })
    }

    #[tokio::test]
    async fn a_zone_gets_what_enabled_others_have_and_not_its_own() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", folder.path()), None)
            .await
            .unwrap();
        let mut watch = store.watch(Revision::ZERO);
        let before = RemoteZoneFilter::of("east", &store.view());
        let zone = |name: &str, enabled| {
            let spec = system::Zone { enabled };
            create(Resource::new::<Zone>("", name, &spec))
        };
        let proposal = Proposal {
            changes: vec![zone("west", Some(true)), zone("north", Some(false))],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let Some(StoreEvent::Batch(batch)) = watch.next().await else {
            panic!("no batch")
        };
        assert!(before.are_others_after(&batch));
        let neighbours = RemoteZoneFilter::of("east", &store.view());
        assert!(!neighbours.are_others_after(&batch));

        let all = [
            entry("east", Some("east")),
            entry("west", Some("west")),
            entry("north", Some("north")),
            entry("unknown", Some("unknown")),
            entry("global", None),
        ];
        let kind = KindName::new("ZoneIngress");
        let mark = Checkpoint {
            cluster_id: "c".to_owned(),
            epoch: 1,
            revision: Revision(1),
        };
        let names = |entries: &[Arc<SyncEntry>]| -> Vec<String> {
            entries.iter().map(|one| one.key.name.to_string()).collect()
        };
        let expected = ["west", "unknown", "global"];
        let mut loaded = FullSnapshot {
            mark: mark.clone(),
            types: BTreeMap::from([(kind.clone(), all.to_vec())]),
            complete: None,
        };
        neighbours.limit_sets(&mut loaded);
        assert_eq!(names(&loaded.types[&kind]), expected);
        let changes = Changes {
            upserts: all.to_vec(),
            removals: Vec::new(),
        };
        let mut changed = PeerChanges {
            mark,
            types: BTreeMap::from([(kind.clone(), changes)]),
        };
        neighbours.limit_changes(&mut changed);
        assert_eq!(names(&changed.types[&kind].upserts), expected);
        store.shutdown().await;
    }
}
