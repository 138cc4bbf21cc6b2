//! Derives the resources of one zone from the entries that are encoded once for all zones.

use std::sync::Arc;

use torii_kds::scope::{Changes, Variant};
use torii_kds::sender::{FullSnapshot, HiddenEntries, PeerChanges};
use torii_kds::services::{SERVICE_INSIGHT, ServiceInsights};
use torii_resource::KindName;
use torii_store::{Batch, View};

use super::gateway_api_filter::GatewayApiFilter;
use super::ingress_filter::RemoteZoneFilter;
use super::scope_filter::{ExcludedResources, is_filtered_by_need};
use super::view_index::ViewIndex;

/// The filters and generated resources of one zone, as of one revision.
#[derive(Clone, Debug)]
pub(super) struct ZoneView {
    variant: Variant,
    remote_zones: RemoteZoneFilter,
    excluded: ExcludedResources,
    gateway_api: GatewayApiFilter,
    /// The part of both filters that changes only with a full snapshot. It applies to the shared
    /// entries without copying them.
    hidden: Arc<HiddenEntries>,
    /// Only set for Kuma zones.
    services: Option<ServiceInsights>,
}

impl ZoneView {
    /// Builds the view of `zone` from the view of `index`.
    pub(super) fn for_zone(zone: &str, variant: Variant, index: &ViewIndex) -> Self {
        let view = &index.view;
        let remote_zones = RemoteZoneFilter::for_zone(zone, index.disabled_zones());
        let excluded = ExcludedResources::for_zone(zone, variant, view);
        Self {
            variant,
            hidden: Arc::new(HiddenEntries {
                meshes: excluded.meshes().clone(),
                zones: remote_zones.hidden_zones(),
            }),
            remote_zones,
            excluded,
            gateway_api: GatewayApiFilter::for_zone(zone, variant, index),
            services: (!variant.is_torii())
                .then(|| ServiceInsights::from_resources(variant, view.iter())),
        }
    }

    /// Applies a batch. Returns `true` if the zone needs a new full snapshot.
    /// `view` must include the batch.
    pub(super) fn apply_batch(&mut self, batch: &Batch, view: &View) -> bool {
        self.remote_zones.is_invalidated_by(batch)
            || self.gateway_api.apply_batch(batch, view)
            || self.excluded.apply_batch(self.variant, batch, view)
    }

    /// Returns whether the last batch may have moved Gateway API objects between zones.
    pub(super) const fn has_new_placement(&self) -> bool {
        self.gateway_api.has_changed
    }

    /// Removes the entries that the zone does not receive from a full snapshot, and adds the
    /// generated ones.
    pub(super) fn adapt_snapshot(&mut self, index: &ViewIndex, snapshot: &mut FullSnapshot) {
        self.gateway_api.adapt_snapshot(index, snapshot);
        for (kind, entries) in &mut snapshot.types {
            *entries = std::mem::take(entries).hiding(&self.hidden);
            if is_filtered_by_need(kind) {
                let mut needed = entries.iter().cloned().collect();
                self.excluded.filter_entries(kind, &mut needed);
                if !needed.iter().eq(entries.iter()) {
                    *entries = needed.into_iter().collect();
                }
            }
        }
        if let Some(services) = &self.services {
            let kind = KindName::new(SERVICE_INSIGHT);
            let entries = services.entries().into_iter().collect();
            snapshot.types.insert(kind, entries);
        }
    }

    /// Like [`adapt_snapshot`](Self::adapt_snapshot), for the changes of a batch that has already
    /// been passed to [`apply_batch`](Self::apply_batch).
    pub(super) fn adapt_changes(&mut self, batch: &Batch, changed: &mut PeerChanges) {
        self.gateway_api.adapt_changes(batch, changed);
        for (kind, changes) in &mut changed.types {
            changes.upserts.retain(|entry| !self.hidden.contains(entry));
            self.excluded.filter_entries(kind, &mut changes.upserts);
        }
        // The shared entries of these kinds include private keys that the zone must not receive.
        changed.shared.retain(|kind, _| !is_filtered_by_need(kind));
        for entries in changed.shared.values_mut() {
            *entries = std::mem::take(entries).hiding(&self.hidden);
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
