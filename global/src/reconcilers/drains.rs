//! Copies the drain of each Zone to a Config, which all Torii zones receive (decision 046).

use jiff::Timestamp;

use torii_api::resources::system_change;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Kind as _;
use torii_resource::kinds::{Config, Zone, ZoneDrain};
use torii_store::{ResourceChange, View};

/// Keeps the copies equal to the Zones, also after a restore.
#[derive(Debug)]
pub(crate) struct DrainReconciler;

impl Reconciler for DrainReconciler {
    const NAME: &'static str = "drains";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        ZoneDrain::zone_of(&changed.key).is_some()
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let zones = view.list(Zone::DESCRIPTOR.name);
        let copies: Vec<_> = zones
            .filter_map(|zone| Some(ZoneDrain::of(zone)?.to_config(&zone.key.name)))
            .collect();
        let stale = view.list(Config::DESCRIPTOR.name).filter(|stored| {
            ZoneDrain::zone_of(&stored.key).is_some()
                && copies.iter().all(|copy| copy.key != stored.key)
        });
        let mut plan = ReconcilePlan::default();
        let changes = &mut plan.proposal.changes;
        changes.extend(stale.map(|stored| system_change::remove(stored)));
        for copy in copies {
            let stored = view.get(&copy.key).map(|stored| &**stored);
            changes.extend(system_change::copy(copy, stored));
        }
        plan
    }
}
