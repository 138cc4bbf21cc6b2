//! The virtual addresses of all names, for all zones (names §4.3).

use std::sync::{Mutex, PoisonError};

use jiff::Timestamp;

use torii_api::resources::vip_changes::{self, HostnameTracker};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::ResourceKey;
use torii_store::{Proposal, ResourceChange, View};
use torii_vip::{VipAllocator, VipDemand, VipLeases};

/// Wants an address for each name, and none for two.
#[derive(Debug, Default)]
pub(crate) struct GlobalVipReconciler(Mutex<HostnameTracker>);

impl Reconciler for GlobalVipReconciler {
    const NAME: &'static str = "names";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        vip_changes::concerned(changed)
    }

    fn wish(&self, view: &View, now: Timestamp) -> ReconcilePlan {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let needed = |_: &_, _: &_| VipDemand::Yes;
        let (changes, again) = names.settle(view, VipAllocator::Global, now, needed);
        ReconcilePlan {
            proposal: Proposal {
                changes,
                ..Proposal::default()
            },
            again,
            ..ReconcilePlan::default()
        }
    }
}

/// Every address that is given away: a backup of before must not make it forgotten.
pub(crate) fn remembered(view: &View) -> impl Iterator<Item = ResourceKey> {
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

    /// The state after a wish was made so.
    fn granted(view: &View, wish: &ReconcilePlan) -> View {
        let mut all: std::collections::BTreeMap<_, _> = view
            .iter()
            .map(|one| (one.key.clone(), Resource::clone(one)))
            .collect();
        for change in &wish.proposal.changes {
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
    fn each_name_gets_an_address_once_and_a_backup_does_not_take_it() {
        let now = Timestamp::UNIX_EPOCH;
        let view = View::from_iter([instance("a-1", "a"), instance("b-1", "b")]);
        let keeper = GlobalVipReconciler::default();
        let wish = keeper.wish(&view, now);
        assert_eq!(wish.proposal.changes.len(), 2);
        let view = granted(&view, &wish);
        assert!(
            keeper.wish(&view, now).is_empty(),
            "what was made so is not wanted"
        );
        assert_eq!(remembered(&view).count(), 2);
    }
}
