//! The virtual addresses of names that no global gives any: there is none, it is Kuma's, or it cannot be reached (names §4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};

use torii_api::resources::system_change;
use torii_api::resources::vip_changes::{self, HostnameTracker};
use torii_reconcile::{BlockedReason, ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};
use torii_vip::{ActiveVipCidrs, VipAllocator, VipDemand, VipLeases};

use crate::storage::replica;

/// Time that a global has for the address of a new name. What the zone gives away meanwhile is served as well as the global's,
/// but other zones have another.
const PATIENCE: SignedDuration = SignedDuration::from_secs(3);

/// Wants an address for each name that the global has none for; for each name, where the operator has chosen their network.
#[derive(Debug, Default)]
pub(crate) struct ZoneVipReconciler(Mutex<NamesMemory>);

#[derive(Debug, Default)]
struct NamesMemory {
    names: HostnameTracker,
    /// Until when the global has time for a name.
    waiting: BTreeMap<Arc<str>, Timestamp>,
}

impl Reconciler for ZoneVipReconciler {
    const NAME: &'static str = "names";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        vip_changes::concerned(changed)
    }

    fn wish(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let NamesMemory { names, waiting } = &mut *known;
        let key = ActiveVipCidrs::key();
        let stored = view.get(&key).map(|one| &**one);
        let ranges = ActiveVipCidrs::of(stored);
        let lasting = ranges.lasting(now);
        let ended = (lasting != ranges)
            .then(|| system_change::copy(lasting.resource(), stored))
            .flatten();
        let own = ranges.chosen().own();
        // Only a global of Torii's leaves a mark.
        let follows = own.is_none() && replica::mark(view).is_some();
        let mut without = BTreeSet::new();
        let need = |name: &Arc<str>, leases: &VipLeases| {
            if own.is_none() && leases.is_served_by_global(name) {
                waiting.remove(name);
                return VipDemand::No;
            }
            if !follows || leases.has(VipAllocator::ALONE, name) {
                return VipDemand::Yes;
            }
            without.insert(name.clone());
            let end = *waiting.entry(name.clone()).or_insert(now + PATIENCE);
            if end <= now {
                VipDemand::Yes
            } else {
                VipDemand::From(end)
            }
        };
        let (mut changes, again) = names.settle(view, ranges.allotter(), now, need);
        changes.extend(ended);
        let homeless = (names.homeless() > 0).then(|| BlockedReason {
            resource: None,
            reason: format!(
                "{} names have no address, because {} is full: start the zone with a larger --vip-range",
                names.homeless(),
                ranges.chosen(),
            ),
        });
        // Whose time is over is asked about until it has an address, however long that takes, or nothing gives it any more.
        waiting.retain(|name, end| *end > now || without.contains(name));
        ReconcilePlan {
            proposal: Proposal {
                changes,
                ..Proposal::default()
            },
            again: again.into_iter().chain(lasting.again()).min(),
            obstacles: homeless.into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::create;
    use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
    use torii_resource::Resource;
    use torii_resource::kinds::Dataplane;
    use torii_vip::VipLease;

    use super::*;
    use crate::testing::TestZone;

    /// An instance of the service `a`.
    fn instance() -> Resource {
        let inbound = Inbound {
            port: 80,
            tags: [("kuma.io/service".to_owned(), "a".to_owned())].into(),
            ..Inbound::default()
        };
        let spec = Spec {
            networking: Some(Networking {
                inbound: vec![inbound],
                ..Networking::default()
            }),
            ..Spec::default()
        };
        Resource::new::<Dataplane>("default", "a-1", &spec)
    }

    /// The global may be away, and about to give that address to another.
    #[tokio::test]
    async fn a_name_whose_address_the_global_only_keeps_gets_one_of_the_zone() {
        let start = Timestamp::UNIX_EPOCH;
        for (lingers, given) in [(true, 0), (false, 1)] {
            let lease = VipLease {
                name: "a.mesh".into(),
                unused_since: Some(start),
                lingers,
                origin: torii_vip::HostnameOrigin::default(),
            };
            let state = [instance(), lease.resource([240, 1, 2, 3].into())];
            let zone = TestZone::new().await;
            zone.commit(state.map(create).into(), Some("a/1/3")).await;
            let (keeper, view) = (ZoneVipReconciler::default(), zone.store.view());
            assert!(keeper.wish(&view, start).is_empty());
            let wish = keeper.wish(&view, start + PATIENCE);
            assert_eq!(wish.proposal.changes.len(), given, "{lingers}");
            zone.end().await;
        }
    }

    /// Wishes are worked out twice before they are made so, and again for minutes where they cannot be.
    #[tokio::test]
    async fn a_name_waits_for_the_global_once() {
        let zone = TestZone::new().await;
        zone.commit(vec![create(instance())], Some("a/1/3")).await;
        let (keeper, view) = (ZoneVipReconciler::default(), zone.store.view());
        let start = Timestamp::UNIX_EPOCH;
        let wish = keeper.wish(&view, start);
        assert!(wish.is_empty());
        assert_eq!(wish.again, Some(start + PATIENCE));
        for late in [3, 3, 60] {
            let wish = keeper.wish(&view, start + PATIENCE * late);
            assert_eq!(wish.proposal.changes.len(), 1, "{late}");
        }
        zone.end().await;
    }
}
