//! Keeper of what the zone's ingresses say that it has: other zones go by that.

use std::sync::Arc;

use jiff::Timestamp;

use torii_keep::{Keeper, Wish};
use torii_mesh::ProxyId;
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneIngress;
use torii_store::{Changed, Proposal, View};

use crate::ingress::{ZoneOffer, announce};
use crate::local;
use crate::slots::Slots;
use crate::tunnel::TunnelPlace;

/// Wants each ingress to say what the zone has, as long as its proxy is there. One that people wrote and that has no proxy of
/// ours stays as it is.
#[derive(Debug)]
pub(crate) struct IngressAnnouncements {
    pub(crate) offer: ZoneOffer,
    pub(crate) slots: Slots,
    /// Name of the zone.
    pub(crate) zone: String,
    /// The key that its ingresses show at the other end of tunnels.
    pub(crate) tunnel_key: Arc<str>,
}

impl Keeper for IngressAnnouncements {
    const NAME: &'static str = "ingresses";

    fn concerns(&self, changed: &Changed) -> bool {
        changed.key.kind.as_str() == ZoneIngress::DESCRIPTOR.name
    }

    fn wish(&self, view: &View, _now: Timestamp) -> Wish {
        let Some(services) = self.offer.services() else {
            return Wish::default();
        };
        let own = view.list(ZoneIngress::DESCRIPTOR.name);
        let own = own.filter(|ingress| !local::is_copy(ingress));
        let changes = own.filter_map(|ingress| {
            let id = ProxyId::ingress(&ingress.key.name);
            let registered = view.mark(&local::registration(&id)).is_some();
            if !registered && !self.slots.wanted(&id) {
                return None;
            }
            let lost = local::is_lost(view, &id);
            let tunnels = TunnelPlace::of(view, &self.zone, &self.tunnel_key, ingress);
            let services = if lost { &[][..] } else { &services };
            announce(ingress, services, tunnels.as_ref())
        });
        Wish {
            proposal: Proposal {
                changes: changes.collect(),
                ..Proposal::default()
            },
            ..Wish::default()
        }
    }
}
