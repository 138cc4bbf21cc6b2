//! Portion of one zone, taken from what is encoded once for all of them. PURE.

use torii_kds::scope::{Changes, Variant};
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_kds::services::{SERVICE_INSIGHT, Services};
use torii_resource::KindName;
use torii_store::{Batch, View};

use super::ingress_filter::RemoteZoneFilter;
use super::scope_filter::ExcludedResources;

/// The portion of a zone, as of one state.
#[derive(Clone, Debug)]
pub(super) struct ZoneView {
    variant: Variant,
    neighbours: RemoteZoneFilter,
    withheld: ExcludedResources,
    /// For zones of Kuma only.
    services: Option<Services>,
}

impl ZoneView {
    /// Portion of this zone in this state.
    pub(super) fn of(zone: &str, variant: Variant, view: &View) -> Self {
        Self {
            variant,
            neighbours: RemoteZoneFilter::of(zone, view),
            withheld: ExcludedResources::of(zone, variant, view),
            services: (!variant.is_torii()).then(|| Services::of(variant, view.iter())),
        }
    }

    /// Follows a batch. Whether what was there before has another portion of it now: then everything is to be sent anew. `view` has
    /// the batch.
    pub(super) fn follow(&mut self, batch: &Batch, view: &View) -> bool {
        self.neighbours.are_others_after(batch) || self.withheld.follow(self.variant, batch, view)
    }

    /// Leaves out of complete sets what the zone does not get, and adds what is made for it.
    pub(super) fn fit_sets(&self, loaded: &mut FullSnapshot) {
        self.neighbours.limit_sets(loaded);
        for (kind, entries) in &mut loaded.types {
            self.withheld.limit(kind, entries);
        }
        if let Some(services) = &self.services {
            let kind = KindName::new(SERVICE_INSIGHT);
            loaded.types.insert(kind, services.entries());
        }
    }

    /// The same for a batch, which [`follow`](Self::follow) has seen.
    pub(super) fn fit_changes(&mut self, batch: &Batch, changed: &mut PeerChanges) {
        self.neighbours.limit_changes(changed);
        for (kind, changes) in &mut changed.types {
            self.withheld.limit(kind, &mut changes.upserts);
        }
        if let Some(services) = &mut self.services {
            let changes = batch.changes.iter();
            let news = services
                .follow(changes.map(|change| (change.before.as_deref(), change.after.as_deref())));
            if news != Changes::default() {
                changed.types.insert(KindName::new(SERVICE_INSIGHT), news);
            }
        }
    }
}
