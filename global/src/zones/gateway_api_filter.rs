//! Withholds from a zone the Gateway API objects that are not placed there. Pure: no I/O, clock or
//! randomness.

use std::collections::BTreeSet;

use torii_kds::WireKey;
use torii_kds::scope::Variant;
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::{Resource, gateway_api};
use torii_store::{Batch, View};

use super::encode::scope;
use crate::gateway_api::placement::GatewayPlacement;

/// The placement as of a zone's last full snapshot.
#[derive(Clone, Debug)]
pub(super) struct GatewayApiFilter {
    zone: String,
    placement: GatewayPlacement,
}

impl GatewayApiFilter {
    pub(super) fn for_zone(zone: &str, view: &View) -> Self {
        Self {
            zone: zone.to_owned(),
            placement: GatewayPlacement::new(view),
        }
    }

    /// Returns whether the zone needs a new full snapshot. `view` must include the batch.
    pub(super) fn is_invalidated_by(&self, batch: &Batch, view: &View) -> bool {
        let mut kinds = batch.changes.iter().map(|change| change.key.kind.as_str());
        kinds.any(GatewayPlacement::depends_on) && GatewayPlacement::new(view) != self.placement
    }

    /// Filters the snapshot of `view`.
    pub(super) fn adapt_snapshot(&self, view: &View, snapshot: &mut FullSnapshot) {
        for (kind, entries) in &mut snapshot.types {
            if gateway_api::is_kind(kind.as_str()) {
                let placed = self.placed(view.list(kind.as_str()).map(|resource| &**resource));
                let kept = entries.iter().filter(|entry| placed.contains(&entry.key));
                *entries = kept.cloned().collect();
            }
        }
    }

    /// Filters the changes of a batch. An object that moves to other zones is removed.
    pub(super) fn adapt_changes(&self, batch: &Batch, changed: &mut PeerChanges) {
        for (kind, changes) in &mut changed.types {
            if gateway_api::is_kind(kind.as_str()) {
                let of_kind = batch
                    .changes
                    .iter()
                    .filter(|change| change.key.kind == *kind);
                let placed = self.placed(of_kind.filter_map(|change| change.after.as_deref()));
                let withheld = changes
                    .upserts
                    .extract_if(.., |resource| !placed.contains(&resource.key));
                changes
                    .removals
                    .extend(withheld.map(|resource| resource.key.clone()));
                changed.shared.remove(kind);
            }
        }
    }

    fn placed<'a>(&self, resources: impl Iterator<Item = &'a Resource>) -> BTreeSet<WireKey> {
        let scope = scope(Variant::Torii);
        let placed = resources.filter(|resource| self.placement.includes(&self.zone, resource));
        placed.filter_map(|resource| scope.key(resource)).collect()
    }
}
