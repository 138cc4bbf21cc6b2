//! Filters the resources that are forwarded between zones, such as ZoneIngresses. A zone receives
//! neither its own nor those of disabled zones (kds §4.3).
//!
//! Entries are encoded once for all zones, so this filter only removes entries. `torii_kds::scope`
//! defines which kinds are synced.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_kds::SyncEntry;
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, KindName, Resource, registry};
use torii_store::{Batch, View};

/// Selects the resources of other zones that one zone receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RemoteZoneFilter {
    local: String,
    disabled: BTreeSet<String>,
}

impl RemoteZoneFilter {
    /// Creates the filter for zone `local` from `view`.
    pub(super) fn for_zone(local: &str, view: &View) -> Self {
        let zones = view.list(Zone::DESCRIPTOR.name);
        let disabled = zones.filter(|zone| is_disabled(zone));
        Self {
            local: local.to_owned(),
            disabled: disabled.map(|zone| zone.key.name.clone()).collect(),
        }
    }

    /// Returns whether a batch enables or disables a zone, which requires a new full snapshot.
    pub(super) fn is_invalidated_by(&self, batch: &Batch) -> bool {
        let zones = batch.changes.iter();
        let mut zones = zones.filter(|change| change.key.kind.as_str() == Zone::DESCRIPTOR.name);
        zones.any(|change| {
            let disabled = change.after.as_deref().is_some_and(is_disabled);
            disabled != self.disabled.contains(&change.key.name)
        })
    }

    /// Removes the entries that the zone does not receive from a full snapshot.
    pub(super) fn filter_snapshot(&self, snapshot: &mut FullSnapshot) {
        for (_, entries) in snapshot
            .types
            .iter_mut()
            .filter(|(kind, _)| is_forwarded(kind))
        {
            entries.retain(|entry| self.includes(entry));
        }
    }

    /// Removes the entries that the zone does not receive from a batch.
    pub(super) fn filter_changes(&self, changed: &mut PeerChanges) {
        for (_, changes) in changed
            .types
            .iter_mut()
            .filter(|(kind, _)| is_forwarded(kind))
        {
            changes.upserts.retain(|entry| self.includes(entry));
        }
    }

    fn includes(&self, entry: &Arc<SyncEntry>) -> bool {
        let zone = entry.zone.as_deref();
        zone.is_none_or(|zone| zone != self.local && !self.disabled.contains(zone))
    }
}

/// Returns whether resources of this kind are forwarded between zones.
fn is_forwarded(kind: &KindName) -> bool {
    registry::by_name(kind.as_str()).is_some_and(|kind| kind.descriptor.sync.is_forwarded())
}

/// Returns whether a Zone is disabled. A Zone that cannot be decoded counts as enabled, like a
/// missing one.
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
            Some(zone) => entry.with_zone(zone),
            None => entry,
        })
    }

    #[tokio::test]
    async fn zone_receives_resources_of_other_enabled_zones_only() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", dir.path()), None)
            .await
            .unwrap();
        let mut watch = store.watch(Revision::ZERO);
        let before = RemoteZoneFilter::for_zone("east", &store.view());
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
            panic!("expected a batch")
        };
        assert!(before.is_invalidated_by(&batch));
        let filter = RemoteZoneFilter::for_zone("east", &store.view());
        assert!(!filter.is_invalidated_by(&batch));

        let all = [
            entry("east", Some("east")),
            entry("west", Some("west")),
            entry("north", Some("north")),
            entry("unknown", Some("unknown")),
            entry("global", None),
        ];
        let kind = KindName::new("ZoneIngress");
        let checkpoint = Checkpoint {
            cluster_id: "c".to_owned(),
            epoch: 1,
            revision: Revision(1),
        };
        let names = |entries: &[Arc<SyncEntry>]| -> Vec<String> {
            entries
                .iter()
                .map(|entry| entry.key.name.to_string())
                .collect()
        };
        let expected = ["west", "unknown", "global"];
        let mut snapshot = FullSnapshot {
            checkpoint: checkpoint.clone(),
            types: BTreeMap::from([(kind.clone(), all.to_vec())]),
            complete: None,
        };
        filter.filter_snapshot(&mut snapshot);
        assert_eq!(names(&snapshot.types[&kind]), expected);
        let changes = Changes {
            upserts: all.to_vec(),
            removals: Vec::new(),
        };
        let mut changed = PeerChanges {
            checkpoint,
            types: BTreeMap::from([(kind.clone(), changes)]),
        };
        filter.filter_changes(&mut changed);
        assert_eq!(names(&changed.types[&kind].upserts), expected);
        store.shutdown().await;
    }
}
