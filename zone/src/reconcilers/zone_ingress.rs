//! Keeper of what the zone's ingresses say that it has: other zones go by that.

use std::sync::Arc;

use jiff::Timestamp;

use torii_mesh::ProxyId;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneIngress;
use torii_store::{Proposal, ResourceChange, View};

use crate::cross_zone::ingress::{AdvertisedServices, announce};
use crate::cross_zone::tunnel::TunnelAdvertisement;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::storage::replica;

/// Wants each ingress to say what the zone has, as long as its proxy is there. One that people wrote and that has no proxy of
/// ours stays as it is.
#[derive(Debug)]
pub(crate) struct ZoneIngressReconciler {
    pub(crate) offer: AdvertisedServices,
    pub(crate) slots: SnapshotCache,
    /// Name of the zone.
    pub(crate) zone: String,
    /// The key that its ingresses show at the other end of tunnels.
    pub(crate) tunnel_key: Arc<str>,
}

impl Reconciler for ZoneIngressReconciler {
    const NAME: &'static str = "ingresses";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        changed.key.kind.as_str() == ZoneIngress::DESCRIPTOR.name
    }

    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let Some(services) = self.offer.services() else {
            return ReconcilePlan::default();
        };
        let own = view.list(ZoneIngress::DESCRIPTOR.name);
        let own = own.filter(|ingress| !replica::is_copy(ingress));
        let changes = own.filter_map(|ingress| {
            let id = ProxyId::ingress(&ingress.key.name);
            let registered = view.mark(&replica::registration(&id)).is_some();
            if !registered && !self.slots.wanted(&id) {
                return None;
            }
            let lost = replica::is_lost(view, &id);
            let tunnels = TunnelAdvertisement::of(view, &self.zone, &self.tunnel_key, ingress);
            let services = if lost { &[][..] } else { &services };
            announce(ingress, services, tunnels.as_ref())
        });
        ReconcilePlan {
            proposal: Proposal {
                changes: changes.collect(),
                ..Proposal::default()
            },
            ..ReconcilePlan::default()
        }
    }
}
