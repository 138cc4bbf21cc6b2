//! Keeps the `availableServices` of the zone's ingresses up to date. Other zones route by that
//! list.

use std::sync::Arc;

use jiff::Timestamp;

use torii_index::{ProxyConnection, ProxyId};
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneIngress;
use torii_store::{Proposal, ResourceChange, View};

use crate::cross_zone::ingress::{AdvertisedServices, advertisement_change};
use crate::cross_zone::tunnel::TunnelAdvertisement;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::storage::replica;

/// Writes the zone's services to each ingress whose proxy is connected or lost. An operator-created
/// ingress without such a proxy is left unchanged.
#[derive(Debug)]
pub(crate) struct ZoneIngressReconciler {
    pub(crate) advertised_services: AdvertisedServices,
    pub(crate) snapshots: SnapshotCache,
    /// Zone name.
    pub(crate) zone: String,
    /// The key that this zone's ingresses present on reverse tunnels.
    pub(crate) tunnel_key: Arc<str>,
}

impl Reconciler for ZoneIngressReconciler {
    const NAME: &'static str = "zone-ingress";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        changed.key.kind.as_str() == ZoneIngress::DESCRIPTOR.name
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let Some(services) = self.advertised_services.services() else {
            return ReconcilePlan::default();
        };
        let local = view
            .list(ZoneIngress::DESCRIPTOR.name)
            .filter(|ingress| !replica::is_from_global(ingress));
        let changes = local.filter_map(|ingress| {
            let id = ProxyId::ingress(&ingress.key.name);
            let registered = view
                .metadata_value(&replica::registration_key(&id))
                .is_some();
            let is_connected = self.snapshots.is_connected(&id);
            let connection = match ProxyConnection::of(&ingress.labels) {
                _ if replica::is_unready(view, &id) => ProxyConnection::Closed,
                ProxyConnection::Lost if !is_connected => ProxyConnection::Lost,
                _ if registered || is_connected => ProxyConnection::Connected,
                _ => return None,
            };
            let tunnels =
                TunnelAdvertisement::for_ingress(view, &self.zone, &self.tunnel_key, ingress);
            advertisement_change(ingress, connection, &services, tunnels.as_ref())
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
