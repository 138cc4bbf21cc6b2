//! Allocates VIPs in the zone when the global control plane does not, because there is none, it is
//! Kuma, or it is unreachable (names §4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};

use torii_api::resources::system_change;
use torii_api::resources::vip_changes::{self, HostnameTracker};
use torii_reconcile::{BlockedReason, ReconcilePlan, Reconciler};
use torii_store::{Proposal, ResourceChange, View};
use torii_vip::{ActiveVipCidrs, VipAllocator, VipDemand, VipLeases};

use crate::storage::replica;

/// How long to wait for the global to allocate a VIP for a new hostname. A VIP that the zone
/// allocates instead works just as well, but differs from the one in other zones.
const GLOBAL_ALLOCATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(3);

/// Allocates a VIP for each hostname that has none from the global, or for all hostnames if the
/// zone has its own VIP CIDR.
#[derive(Debug, Default)]
pub(crate) struct ZoneVipReconciler(Mutex<VipState>);

#[derive(Debug, Default)]
struct VipState {
    hostnames: HostnameTracker,
    /// Per hostname, the deadline for the global to allocate a VIP.
    deadlines: BTreeMap<Arc<str>, Timestamp>,
}

impl Reconciler for ZoneVipReconciler {
    const NAME: &'static str = "vips";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        vip_changes::affects_vips(changed)
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let VipState {
            hostnames,
            deadlines,
        } = &mut *state;
        let key = ActiveVipCidrs::key();
        let stored = view.get(&key).map(|resource| &**resource);
        let cidrs = ActiveVipCidrs::from_resource(stored);
        let unexpired = cidrs.without_expired(now);
        let cidr_update = (unexpired != cidrs)
            .then(|| system_change::copy(unexpired.to_resource(), stored))
            .flatten();
        let zone_cidr = cidrs.configured().zone_cidr();
        // Only a Torii global sends checkpoints.
        let has_torii_global = zone_cidr.is_none() && replica::checkpoint(view).is_some();
        let mut unallocated = BTreeSet::new();
        let demand = |name: &Arc<str>, leases: &VipLeases| {
            if zone_cidr.is_none() && leases.is_served_by_global(name) {
                deadlines.remove(name);
                return VipDemand::NotNeeded;
            }
            if !has_torii_global || leases.has_vip(VipAllocator::ZONE_FALLBACK, name) {
                return VipDemand::Needed;
            }
            unallocated.insert(name.clone());
            let deadline = *deadlines
                .entry(name.clone())
                .or_insert(now + GLOBAL_ALLOCATION_TIMEOUT);
            if deadline <= now {
                VipDemand::Needed
            } else {
                VipDemand::NeededAt(deadline)
            }
        };
        let (mut changes, requeue_at) = hostnames.allocate(view, cidrs.allocator(), now, demand);
        changes.extend(cidr_update);
        let exhausted = (hostnames.unallocated_count() > 0).then(|| BlockedReason {
            resource: None,
            reason: format!(
                "{} hostnames have no VIP because {} is exhausted. Restart the zone with a larger --vip-cidr",
                hostnames.unallocated_count(),
                cidrs.configured(),
            ),
        });
        // Keep an expired deadline until the hostname gets a VIP or is removed, so that the wait
        // does not restart.
        deadlines.retain(|name, deadline| *deadline > now || unallocated.contains(name));
        ReconcilePlan {
            proposal: Proposal {
                changes,
                ..Proposal::default()
            },
            requeue_at: requeue_at.into_iter().chain(unexpired.next_expiry()).min(),
            blocked: exhausted.into_iter().collect(),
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

    /// Returns a Dataplane of the service `a`.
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

    /// The global may be unreachable and about to reassign that VIP.
    #[tokio::test]
    async fn zone_allocates_vip_when_global_lease_is_about_to_expire() {
        let start = Timestamp::UNIX_EPOCH;
        for (lingers, allocated) in [(true, 0), (false, 1)] {
            let lease = VipLease {
                name: "a.mesh".into(),
                unused_since: Some(start),
                lingers,
                origin: torii_vip::HostnameOrigin::default(),
            };
            let state = [instance(), lease.to_resource([240, 1, 2, 3].into())];
            let zone = TestZone::new().await;
            zone.commit(state.map(create).into(), Some("a/1/3")).await;
            let reconciler = ZoneVipReconciler::default();
            let view = zone.store.view();
            assert!(reconciler.reconcile(&view, start).is_empty());
            let plan = reconciler.reconcile(&view, start + GLOBAL_ALLOCATION_TIMEOUT);
            assert_eq!(plan.proposal.changes.len(), allocated, "{lingers}");
            zone.shutdown().await;
        }
    }

    /// A plan is computed twice before it is committed, and repeatedly for minutes if the commit
    /// fails.
    #[tokio::test]
    async fn wait_for_global_is_not_restarted() {
        let zone = TestZone::new().await;
        zone.commit(vec![create(instance())], Some("a/1/3")).await;
        let reconciler = ZoneVipReconciler::default();
        let view = zone.store.view();
        let start = Timestamp::UNIX_EPOCH;
        let plan = reconciler.reconcile(&view, start);
        assert!(plan.is_empty());
        assert_eq!(plan.requeue_at, Some(start + GLOBAL_ALLOCATION_TIMEOUT));
        for factor in [3, 3, 60] {
            let plan = reconciler.reconcile(&view, start + GLOBAL_ALLOCATION_TIMEOUT * factor);
            assert_eq!(plan.proposal.changes.len(), 1, "{factor}");
        }
        zone.shutdown().await;
    }
}
