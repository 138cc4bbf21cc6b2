//! Withholds from a zone the Gateway API objects that are not placed there, and from a Kuma zone the
//! gateways and routes that an edge policy restricts. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_kds::WireKey;
use torii_kds::scope::Variant;
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_resource::{KindName, Resource, gateway_api};
use torii_store::{Batch, View};

use super::encode::scope;
use super::placement_cache::PlacementCache;
use super::view_index::{ObjectGroup, ViewIndex};
use crate::gateway_api::placement::{GatewayPlacement, Moved};

/// The placement as of the last batch that a zone was sent.
#[derive(Clone, Debug)]
pub(super) struct GatewayApiFilter {
    zone: String,
    variant: Variant,
    placement: Arc<GatewayPlacement>,
    placements: PlacementCache,
    /// Whether that batch changed the placement.
    pub(super) has_changed: bool,
    /// The objects that it did not write but moved, each with whether the zone now receives it.
    moved: Vec<(Arc<Resource>, bool)>,
    /// What the zone would serve without its policies. Empty for a Torii zone.
    unenforceable: BTreeMap<KindName, BTreeSet<WireKey>>,
    /// The kinds of which the zone lacks an object. For the others, it uses the entries that all zones
    /// share.
    incomplete: BTreeSet<KindName>,
}

impl GatewayApiFilter {
    pub(super) fn for_zone(zone: &str, variant: Variant, index: &ViewIndex) -> Self {
        let view = &index.view;
        let placement = index.placement();
        let mut unenforceable = BTreeMap::<_, BTreeSet<_>>::new();
        let protected = if variant.is_torii() {
            BTreeSet::new()
        } else {
            placement.protected()
        };
        for key in protected {
            let sent = view.get(key).and_then(|stored| scope(variant).key(stored));
            unenforceable
                .entry(key.kind.clone())
                .or_default()
                .extend(sent);
        }
        Self {
            zone: zone.to_owned(),
            variant,
            placement: Arc::clone(placement),
            placements: index.placements.clone(),
            has_changed: false,
            moved: Vec::new(),
            unenforceable,
            incomplete: BTreeSet::new(),
        }
    }

    /// Applies the next batch. Returns whether the zone needs a new full snapshot. `view` must include the
    /// batch.
    pub(super) fn apply_batch(&mut self, batch: &Batch, view: &View) -> bool {
        let step = self.placements.step(&self.placement, batch, view);
        let before = std::mem::replace(&mut self.placement, Arc::clone(&step.placement));
        let Moved::Only(keys) = &step.moved else {
            return true;
        };
        self.has_changed = !keys.is_empty();
        let written: BTreeSet<_> = batch.changes.iter().map(|change| &change.key).collect();
        for key in keys {
            if !written.contains(key)
                && gateway_api::is_kind(key.kind.as_str())
                && let Some(object) = before.view().get(key)
            {
                let is_placed = self.placement.includes(&self.zone, object);
                if is_placed != before.includes(&self.zone, object) {
                    self.moved.push((Arc::clone(object), is_placed));
                }
            }
        }
        false
    }

    /// Filters the snapshot of the view of `index`.
    pub(super) fn adapt_snapshot(&mut self, index: &ViewIndex, snapshot: &mut FullSnapshot) {
        for (kind, entries) in &mut snapshot.types {
            if gateway_api::is_kind(kind.as_str()) {
                let groups = index.object_groups(kind);
                let is_placed = |(gateways, _): &&ObjectGroup| {
                    gateways.iter().any(|zones| zones.contains(&self.zone))
                };
                if groups.iter().all(|group| is_placed(&group)) {
                    continue;
                }
                let objects = groups
                    .iter()
                    .filter(is_placed)
                    .flat_map(|(_, objects)| objects);
                let placed = wire_keys(objects.map(Arc::as_ref));
                if entries.iter().any(|entry| !placed.contains(&entry.key)) {
                    let kept = entries.iter().filter(|entry| placed.contains(&entry.key));
                    *entries = kept.cloned().collect();
                    self.incomplete.insert(kind.clone());
                }
            } else if let Some(withheld) = self.unenforceable.get(kind) {
                let kept = entries
                    .iter()
                    .filter(|entry| !withheld.contains(&entry.key));
                *entries = kept.cloned().collect();
            }
        }
    }

    /// Filters the changes of a batch, and adds the objects that it moves to or from the zone.
    pub(super) fn adapt_changes(&mut self, batch: &Batch, changed: &mut PeerChanges) {
        for (kind, changes) in &mut changed.types {
            if gateway_api::is_kind(kind.as_str()) {
                let of_kind = batch
                    .changes
                    .iter()
                    .filter(|change| change.key.kind == *kind);
                let objects = of_kind.filter_map(|change| change.after.as_deref());
                let placed =
                    wire_keys(objects.filter(|object| self.placement.includes(&self.zone, object)));
                let withheld = changes
                    .upserts
                    .extract_if(.., |resource| !placed.contains(&resource.key));
                for entry in withheld {
                    changes.removals.push(entry.key.clone());
                    self.incomplete.insert(kind.clone());
                }
                // The supporting kinds include private keys, so their entries are never adopted.
                if self.incomplete.contains(kind) || !gateway_api::is_object_kind(kind.as_str()) {
                    changed.shared.remove(kind);
                }
            } else if let Some(withheld) = self.unenforceable.get(kind) {
                changes
                    .upserts
                    .retain(|entry| !withheld.contains(&entry.key));
                changed.shared.remove(kind);
            }
        }
        let scope = scope(self.variant);
        for (object, is_placed) in std::mem::take(&mut self.moved) {
            if !scope.includes(&object) {
                continue;
            }
            let kind = &object.key.kind;
            let changes = changed.types.entry(kind.clone()).or_default();
            if is_placed {
                changes
                    .upserts
                    .extend(scope.change(None, Some(&object)).upserts);
            } else {
                changes.removals.extend(scope.key(&object));
            }
            self.incomplete.insert(kind.clone());
            changed.shared.remove(kind);
        }
    }
}

fn wire_keys<'a>(resources: impl Iterator<Item = &'a Resource>) -> BTreeSet<WireKey> {
    let scope = scope(Variant::Torii);
    resources
        .filter_map(|resource| scope.key(resource))
        .collect()
}

#[cfg(test)]
mod tests;
