//! Tells the other zones where the failover ports of this zone's Gateways are, and which Services
//! behind them have a ready endpoint (decision 047).

use std::collections::BTreeMap;

use jiff::Timestamp;
use tokio::sync::{Notify, watch};

use torii_api::resources::system_change;
use torii_api_types::gateway_api::{ApiObjectId, StatusMap};
use torii_gateway_api::ResolvedGateway;
use torii_reconcile::{ReconcilePlan, ReconcileStatus, Reconciler};
use torii_resource::kinds::{FailoverPort, Mesh, ZoneDrain};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Kind as _, Resource, ResourceKey, Stamp, mesh_ca};
use torii_store::{Proposal, ResourceChange, Store, View};

use crate::gateway_api::ResolvedStatuses;
use crate::storage::replica;

const KIND: &str = FailoverPort::DESCRIPTOR.name;

/// Keeps one FailoverPort for each Gateway that opens the port in this zone.
#[derive(Debug)]
pub(crate) struct FailoverPortReconciler {
    /// Zone name.
    pub(crate) zone: String,
    /// Has the Gateways.
    pub(crate) resolved: watch::Receiver<Option<ResolvedStatuses>>,
    /// Has their addresses.
    pub(crate) statuses: watch::Receiver<Option<StatusMap>>,
}

impl FailoverPortReconciler {
    /// Runs until the store or the engine stops.
    pub(crate) async fn run(self, store: Store, status: ReconcileStatus) {
        let mut resolved = self.resolved.clone();
        let mut statuses = self.statuses.clone();
        let changed = Notify::new();
        let watching = async {
            loop {
                tokio::select! {
                    Ok(()) = resolved.changed() => changed.notify_one(),
                    Ok(()) = statuses.changed() => changed.notify_one(),
                    else => std::future::pending().await,
                }
            }
        };
        tokio::select! {
            () = torii_reconcile::run(store, self, status, &changed) => {}
            () = watching => {}
        }
    }

    /// Returns the resource of a Gateway, or `None` if its proxies do not open the port.
    fn desired(&self, view: &View, gateway: &ResolvedGateway, all: &StatusMap) -> Option<Resource> {
        let mut spec = gateway.failover_port()?;
        let mesh = view.get(&ResourceKey::of::<Mesh>("", &gateway.mesh))?;
        mesh_ca::enabled_backend(&mesh.decode::<Mesh>().ok()?)?;
        let drains = ZoneDrain::keys(&self.zone);
        let mut drains = drains.iter().filter_map(|key| view.get(key));
        let is_drained = drains.any(|drain| ZoneDrain::of(drain).is_some());
        spec.addresses = match all.get(&ApiObjectId::of(&gateway.meta)) {
            Some(status) if !is_drained => status
                .addresses
                .iter()
                .map(|address| address.value.clone())
                .collect(),
            _ => Vec::new(),
        };
        Some(Resource {
            key: ResourceKey::new(KIND, &gateway.mesh, &gateway.meta.name.resource_name()),
            labels: [(label::ORIGIN, ORIGIN_ZONE), (label::ZONE, &*self.zone)]
                .into_iter()
                .collect(),
            spec: serde_json::to_vec(&spec).ok()?.into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    }
}

impl Reconciler for FailoverPortReconciler {
    const NAME: &'static str = "failover-ports";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        [KIND, Mesh::DESCRIPTOR.name].contains(&changed.key.kind.as_str())
            || ZoneDrain::zone_of(&changed.key).is_some()
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let resolved = self.resolved.borrow().clone();
        let statuses = self.statuses.borrow().clone();
        // After a restart, the stored resources stay until the engine has loaded the store.
        let (Some(resolved), Some(statuses)) = (resolved, statuses) else {
            return ReconcilePlan::default();
        };
        let local = view
            .list(KIND)
            .filter(|resource| !replica::is_from_global(resource));
        let mut stale: BTreeMap<_, _> =
            local.map(|resource| (&resource.key, &**resource)).collect();
        let mut changes = Vec::new();
        for gateway in resolved.gateways.values() {
            if let Some(desired) = self.desired(view, gateway, &statuses) {
                let stored = stale.remove(&desired.key);
                changes.extend(system_change::copy(desired, stored));
            }
        }
        changes.extend(stale.into_values().map(system_change::remove));
        ReconcilePlan {
            proposal: Proposal {
                changes,
                ..Proposal::default()
            },
            ..ReconcilePlan::default()
        }
    }
}
