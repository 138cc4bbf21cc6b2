//! The VIPs and generated hostnames of MeshServices, MeshExternalServices and
//! MeshMultiZoneServices (targetref §1.5).

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::{Resource, ResourceKey};
use torii_vip::{ServiceHostnames, VipLeases, service_lease_name};

use crate::ServiceCatalog;
use crate::view::{VipOutbound, VipTarget};

/// The services of all meshes, identified by the names of their leases.
#[derive(Clone, Debug, Default)]
pub(super) struct GeneratedHostnames {
    pub(super) table: ServiceHostnames,
    /// Two resources share a lease only while a copy is being renamed.
    by_lease: BTreeSet<(Arc<str>, ResourceKey)>,
    /// The lease names and meshes of the services that changed since the last refresh.
    stale: BTreeSet<(Arc<str>, String)>,
}

impl GeneratedHostnames {
    pub(super) fn new(zone: &str) -> Self {
        Self {
            table: ServiceHostnames::new(zone),
            ..Self::default()
        }
    }

    /// Applies a change of a service or HostnameGenerator, and ignores other kinds.
    pub(super) fn apply(&mut self, key: &ResourceKey, resource: Option<&Resource>) {
        if let Some(lease) = self.table.service(key).and_then(service_lease_name) {
            self.by_lease.remove(&(lease.clone(), key.clone()));
            self.stale.insert((lease, key.mesh.clone()));
        }
        for key in self.table.apply(key, resource) {
            if let Some(lease) = self.table.service(&key).and_then(service_lease_name) {
                self.stale.insert((lease.clone(), key.mesh.clone()));
                self.by_lease.insert((lease, key));
            }
        }
    }

    fn service(&self, lease: &Arc<str>) -> Option<&Resource> {
        let first = (lease.clone(), ResourceKey::new("", "", ""));
        let (found, key) = self.by_lease.range(first..).next()?;
        if found != lease {
            return None;
        }
        self.table.service(key)
    }

    /// Marks the service that has this lease, if any, for recomputation.
    pub(super) fn invalidate(&mut self, lease: &Arc<str>) {
        let mesh = self.service(lease).map(|service| service.key.mesh.clone());
        self.stale.extend(mesh.map(|mesh| (lease.clone(), mesh)));
    }

    pub(super) fn invalidate_all(&mut self) {
        let all = self.by_lease.iter();
        self.stale
            .extend(all.map(|(lease, key)| (lease.clone(), key.mesh.clone())));
    }

    pub(super) fn take_stale(&mut self) -> BTreeSet<(Arc<str>, String)> {
        std::mem::take(&mut self.stale)
    }

    /// Returns the outbound of a service, or `None` if it does not exist or has no VIP or no port.
    pub(super) fn outbound(
        &self,
        lease: &Arc<str>,
        leases: &VipLeases,
        catalog: &ServiceCatalog,
    ) -> Option<VipOutbound> {
        let service = self.service(lease)?;
        let ports = catalog.ports_of(&service.key).iter().filter_map(|port| {
            let number = u16::try_from(port.port).ok().filter(|number| *number > 0)?;
            Some((number, VipTarget::Service(port.service.clone())))
        });
        let mut outbound = VipOutbound {
            names: self.table.hostnames(service).into_iter().collect(),
            addresses: leases.addresses(lease).collect(),
            ports: ports.collect(),
        };
        outbound.ports.sort_by_key(|(port, _)| *port);
        outbound.ports.dedup_by_key(|(port, _)| *port);
        (!outbound.addresses.is_empty() && !outbound.ports.is_empty()).then_some(outbound)
    }
}
