//! Allocates the VIPs of mesh hostnames for all zones (names §4.3).

use std::sync::{Mutex, PoisonError};

use jiff::Timestamp;

use torii_api::resources::vip_changes::{self, HostnameTracker};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::ResourceKey;
use torii_store::{Proposal, ResourceChange, View};
use torii_vip::{VipAllocator, VipDemand, VipLeases};

/// Ensures that every hostname has its own VIP.
#[derive(Debug, Default)]
pub(crate) struct GlobalVipReconciler(Mutex<HostnameTracker>);

impl Reconciler for GlobalVipReconciler {
    const NAME: &'static str = "vips";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        vip_changes::affects_vips(changed)
    }

    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut tracker = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let demand = |_: &_, _: &_| VipDemand::Needed;
        let (changes, requeue_at) = tracker.allocate(view, VipAllocator::Global, now, demand);
        ReconcilePlan {
            proposal: Proposal {
                changes,
                ..Proposal::default()
            },
            requeue_at,
            ..ReconcilePlan::default()
        }
    }
}

/// Returns the keys of all VIP leases. Restoring an older backup must not drop them.
pub(crate) fn lease_keys(view: &View) -> impl Iterator<Item = ResourceKey> {
    let leases = vip_changes::leases(view);
    let addresses: Vec<_> = leases.iter().map(|(address, _)| address).collect();
    addresses.into_iter().map(VipLeases::key)
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
    use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
    use torii_resource::kinds::Dataplane;
    use torii_resource::{Resource, Revision, Stamp};
    use torii_store::Op;

    use super::*;

    fn instance(name: &str, service: &str) -> Resource {
        let inbound = Inbound {
            port: 80,
            tags: [("kuma.io/service".to_owned(), service.to_owned())].into(),
            ..Inbound::default()
        };
        let spec = Spec {
            networking: Some(Networking {
                inbound: vec![inbound],
                ..Networking::default()
            }),
            ..Spec::default()
        };
        Resource::new::<Dataplane>("default", name, &spec)
    }

    /// Returns the state after committing `plan`.
    fn apply_plan(view: &View, plan: &ReconcilePlan) -> View {
        let mut all: std::collections::BTreeMap<_, _> = view
            .iter()
            .map(|resource| (resource.key.clone(), Resource::clone(resource)))
            .collect();
        for change in &plan.proposal.changes {
            let Op::Put { labels, spec, .. } = &change.op else {
                all.remove(&change.key);
                continue;
            };
            let resource = Resource {
                key: change.key.clone(),
                labels: labels.clone(),
                spec: spec.clone(),
                created: Stamp::default(),
                modified: Stamp {
                    revision: Revision(9),
                    ..Stamp::default()
                },
            };
            all.insert(change.key.clone(), resource);
        }
        all.into_values().collect()
    }

    #[test]
    fn each_hostname_gets_one_vip_that_survives_restore() {
        let now = Timestamp::UNIX_EPOCH;
        let view = View::from_iter([instance("a-1", "a"), instance("b-1", "b")]);
        let reconciler = GlobalVipReconciler::default();
        let plan = reconciler.reconcile(&view, now);
        assert_eq!(plan.proposal.changes.len(), 2);
        let view = apply_plan(&view, &plan);
        assert!(
            reconciler.reconcile(&view, now).is_empty(),
            "a committed plan must not be repeated"
        );
        assert_eq!(lease_keys(&view).count(), 2);
    }
}
