//! Derives the resources of one zone from the entries that are encoded once for all zones.

use torii_kds::scope::{Changes, Variant};
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_kds::services::{SERVICE_INSIGHT, ServiceInsights};
use torii_resource::KindName;
use torii_store::{Batch, View};

use super::ingress_filter::RemoteZoneFilter;
use super::scope_filter::ExcludedResources;

/// The filters and generated resources of one zone, as of one revision.
#[derive(Clone, Debug)]
pub(super) struct ZoneView {
    variant: Variant,
    remote_zones: RemoteZoneFilter,
    excluded: ExcludedResources,
    /// Only set for Kuma zones.
    services: Option<ServiceInsights>,
}

impl ZoneView {
    /// Builds the view of `zone` from `view`.
    pub(super) fn for_zone(zone: &str, variant: Variant, view: &View) -> Self {
        Self {
            variant,
            remote_zones: RemoteZoneFilter::for_zone(zone, view),
            excluded: ExcludedResources::for_zone(zone, variant, view),
            services: (!variant.is_torii())
                .then(|| ServiceInsights::from_resources(variant, view.iter())),
        }
    }

    /// Applies a batch. Returns `true` if this changes which existing resources the zone receives,
    /// which requires a new full snapshot. `view` must include the batch.
    pub(super) fn apply_batch(&mut self, batch: &Batch, view: &View) -> bool {
        self.remote_zones.is_invalidated_by(batch)
            || self.excluded.apply_batch(self.variant, batch, view)
    }

    /// Removes the entries that the zone does not receive from a full snapshot, and adds the
    /// generated ones.
    pub(super) fn adapt_snapshot(&self, snapshot: &mut FullSnapshot) {
        self.remote_zones.filter_snapshot(snapshot);
        for (kind, entries) in &mut snapshot.types {
            self.excluded.filter_entries(kind, entries);
        }
        if let Some(services) = &self.services {
            let kind = KindName::new(SERVICE_INSIGHT);
            snapshot.types.insert(kind, services.entries());
        }
    }

    /// Like [`adapt_snapshot`](Self::adapt_snapshot), for the changes of a batch that has already
    /// been passed to [`apply_batch`](Self::apply_batch).
    pub(super) fn adapt_changes(&mut self, batch: &Batch, changed: &mut PeerChanges) {
        self.remote_zones.filter_changes(changed);
        for (kind, changes) in &mut changed.types {
            self.excluded.filter_entries(kind, &mut changes.upserts);
        }
        if let Some(services) = &mut self.services {
            let changes = batch.changes.iter();
            let insight_changes = services.apply_changes(
                changes.map(|change| (change.before.as_deref(), change.after.as_deref())),
            );
            if insight_changes != Changes::default() {
                changed
                    .types
                    .insert(KindName::new(SERVICE_INSIGHT), insight_changes);
            }
        }
    }
}
