//! The zones that are drained (decision 046), and the backends that fail in this zone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::Drain;
use torii_resource::kinds::{Config, ZoneDrain};
use torii_resource::{Kind as _, Resource, ResourceKey};

use super::{AffectedProxies, Index};
use crate::FaultScope;

/// The orders to drain this zone, and the other zones that are drained.
#[derive(Clone, Debug, Default)]
pub(super) struct Drains {
    global: Option<Drain>,
    local: Option<Drain>,
    /// Those of the global control plane, including this one.
    pub(super) zones: BTreeSet<Arc<str>>,
    /// See [`Index::set_backend_faults`].
    pub(super) backend_faults: BTreeMap<Arc<str>, FaultScope>,
}

impl Drains {
    /// Returns the drain of this zone. Of two orders, each time is the earlier one.
    pub(super) fn own(&self) -> Option<Drain> {
        match (&self.global, &self.local) {
            (Some(global), Some(local)) => Some(Drain {
                is_local: true,
                since: global.since.min(local.since),
                close_connections_at: global.close_connections_at.min(local.close_connections_at),
                ..global.clone()
            }),
            (global, local) => global.as_ref().or(local.as_ref()).cloned(),
        }
    }
}

impl Index {
    /// Returns the drain of this zone.
    pub fn drain(&self) -> Option<Drain> {
        self.context.drains.own()
    }

    /// Sets the clusters with failover whose local endpoints are all unhealthy (decision 057).
    pub fn set_backend_faults(
        &mut self,
        clusters: &BTreeMap<Arc<str>, FaultScope>,
    ) -> AffectedProxies {
        let mut affected = AffectedProxies::default();
        if self.context.drains.backend_faults != *clusters {
            self.context.drains.backend_faults.clone_from(clusters);
            for index in self.meshes.values_mut() {
                index.drain_changed(&mut affected);
            }
        }
        affected
    }

    /// Applies a change of the zone's own Zone, or of the copy of a drain from the global control plane.
    /// Ignores other resources.
    pub(super) fn put_drain(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) {
        let Some(zone) = ZoneDrain::zone_of(key) else {
            return;
        };
        let is_global = key.kind.as_str() == Config::DESCRIPTOR.name;
        let drain = resource.and_then(|resource| {
            let order = ZoneDrain::of(resource)?;
            let since = resource.modified.time.as_second();
            Some(Drain {
                reason: order.reason,
                is_global,
                is_local: !is_global,
                since,
                // The time was rounded down, and the delay is a minimum.
                close_connections_at: since.saturating_add(order.close_connections_after + 1),
            })
        });
        let before = self.drain();
        let drains = &mut self.context.drains;
        let are_zones_changed = is_global
            && match drain {
                Some(_) => drains.zones.insert(zone.into()),
                None => drains.zones.remove(zone),
            };
        if *self.context.zone == *zone {
            let order = if is_global {
                &mut drains.global
            } else {
                &mut drains.local
            };
            *order = drain;
        }
        if are_zones_changed {
            let zones = self.context.drains.zones.clone();
            self.gateway_api.set_drained_zones(zones);
            self.refresh_ingress_routes(affected);
        }
        if before != self.drain() {
            for index in self.meshes.values_mut() {
                index.drain_changed(affected);
            }
            // The engine then publishes the available services again.
            self.invalidate_ingresses(affected);
        }
    }
}
