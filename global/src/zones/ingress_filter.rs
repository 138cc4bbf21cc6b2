//! Filters the resources that are forwarded between zones, such as ZoneIngresses. A zone receives
//! neither its own nor those of disabled zones (kds §4.3).
//!
//! Entries are encoded once for all zones, so this filter only hides entries. `torii_kds::scope`
//! defines which kinds are synced.

use std::collections::BTreeSet;

use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, Resource};
use torii_store::{Batch, View};

/// Selects the resources of other zones that one zone receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RemoteZoneFilter {
    local: String,
    disabled: BTreeSet<String>,
}

impl RemoteZoneFilter {
    /// Creates the filter for zone `local` from the [`disabled_zones`].
    pub(super) fn for_zone(local: &str, disabled: &BTreeSet<String>) -> Self {
        Self {
            local: local.to_owned(),
            disabled: disabled.clone(),
        }
    }

    /// Returns whether a batch enables or disables a zone, which requires a new full snapshot.
    pub(super) fn is_invalidated_by(&self, batch: &Batch) -> bool {
        let mut zones = batch
            .changes
            .iter()
            .filter(|change| change.key.kind.as_str() == Zone::DESCRIPTOR.name);
        zones.any(|change| {
            let disabled = change.after.as_deref().is_some_and(is_disabled);
            disabled != self.disabled.contains(&change.key.name)
        })
    }

    /// Returns the zones whose resources the zone does not receive.
    pub(super) fn hidden_zones(&self) -> BTreeSet<String> {
        let zones = self.disabled.iter().chain([&self.local]);
        zones.cloned().collect()
    }
}

/// Returns the names of the zones that are disabled.
pub(super) fn disabled_zones(view: &View) -> BTreeSet<String> {
    let zones = view.list(Zone::DESCRIPTOR.name);
    let disabled = zones.filter(|zone| is_disabled(zone));
    disabled.map(|zone| zone.key.name.clone()).collect()
}

/// Returns whether a Zone is disabled. A Zone that cannot be decoded counts as enabled, like a
/// missing one.
fn is_disabled(zone: &Resource) -> bool {
    zone.decode::<Zone>()
        .is_ok_and(|zone| zone.enabled == Some(false))
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::create;
    use torii_proto::kuma::system::v1alpha1 as system;
    use torii_resource::Revision;
    use torii_store::{Proposal, Store, StoreConfig, StoreEvent};

    use super::*;

    #[tokio::test]
    async fn zone_receives_resources_of_other_enabled_zones_only() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("test", dir.path()), None)
            .await
            .unwrap();
        let mut watch = store.watch(Revision::ZERO);
        let before = RemoteZoneFilter::for_zone("east", &disabled_zones(&store.view()));
        let zone = |name: &str, enabled| {
            let spec = system::Zone {
                enabled,
                drain: None,
            };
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
        let filter = RemoteZoneFilter::for_zone("east", &disabled_zones(&store.view()));
        assert!(!filter.is_invalidated_by(&batch));
        assert_eq!(Vec::from_iter(filter.hidden_zones()), ["east", "north"]);
        store.shutdown().await;
    }
}
