//! The hostnames of one mesh that have a VIP, and the subset that a proxy reaches.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::reachability::Reachability;
use crate::view::{VipOutbound, VipOutbounds, VipTarget};

/// The hostnames of one mesh that have a VIP.
#[derive(Clone, Debug, Default)]
pub(in crate::index) struct AllocatedHostnames {
    pub(super) all: VipOutbounds,
    /// Those of `all` that route to service tags.
    of_tags: VipOutbounds,
    /// The others, which route to MeshServices, MeshExternalServices and MeshMultiZoneServices.
    of_backends: VipOutbounds,
    /// Pairs of a service and a hostname that routes to it.
    pub(super) by_service: BTreeSet<(Arc<str>, Arc<str>)>,
    /// Hostnames that route to cross-mesh gateways.
    pub(super) cross_mesh: BTreeSet<Arc<str>>,
}

impl AllocatedHostnames {
    /// Returns the hostnames that the proxy's application may resolve.
    pub(in crate::index) fn reachable(&self, reachable: &Reachability) -> VipOutbounds {
        let mut hostnames = match (reachable.tag_hostnames, reachable.backends) {
            (true, true) => self.all.clone(),
            (true, false) => self.of_tags.clone(),
            (false, true) => self.of_backends.clone(),
            (false, false) => VipOutbounds::new(),
        };
        let services = &reachable.listed;
        let names: BTreeSet<&Arc<str>> = services
            .iter()
            .flat_map(|service| self.hostnames_of(service))
            .collect();
        let filtered = names.into_iter().filter_map(|name| {
            let outbound = self.all.get(name)?;
            let is_allowed = |target: &VipTarget| {
                let destination = target.service_and_mesh();
                destination.is_some_and(|(service, _)| services.contains(service))
            };
            if outbound.ports.iter().all(|(_, target)| is_allowed(target)) {
                return Some((name.clone(), outbound.clone()));
            }
            let mut subset = VipOutbound::clone(outbound);
            subset.ports.retain(|(_, target)| is_allowed(target));
            Some((name.clone(), Arc::new(subset)))
        });
        hostnames.extend(filtered);
        hostnames
    }

    /// Returns the hostnames that route to cross-mesh gateways.
    pub(in crate::index) fn cross_mesh(&self) -> impl Iterator<Item = &Arc<str>> {
        self.cross_mesh.iter()
    }

    fn hostnames_of(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        let first = (Arc::from(service), Arc::from(""));
        let names = self
            .by_service
            .range(first..)
            .take_while(move |(other, _)| **other == *service);
        names.map(|(_, name)| name)
    }

    /// Replaces all hostnames of service tags, or only those in `scope`. Returns the services whose hostnames
    /// changed. Unchanged entries keep their `Arc`.
    pub(super) fn replace(
        &mut self,
        now: impl Iterator<Item = (Arc<str>, VipOutbound)>,
        scope: Option<&BTreeSet<Arc<str>>>,
    ) -> BTreeSet<Arc<str>> {
        let mut removed: BTreeSet<Arc<str>> = match scope {
            Some(scope) => scope.clone(),
            None => self.of_tags.keys().cloned().collect(),
        };
        let mut services = BTreeSet::new();
        for (name, outbound) in
            now.filter(|(name, _)| scope.is_none_or(|scope| scope.contains(name)))
        {
            removed.remove(&name);
            if self
                .all
                .get(&name)
                .is_none_or(|current| **current != outbound)
            {
                self.put(name, Some(outbound), &mut services);
            }
        }
        for name in removed {
            self.put(name, None, &mut services);
        }
        services
    }

    /// Adds, replaces or removes one entry, and adds the services that it routes to to `services`.
    pub(super) fn put(
        &mut self,
        name: Arc<str>,
        outbound: Option<VipOutbound>,
        services: &mut BTreeSet<Arc<str>>,
    ) {
        let before = self.all.remove(&name);
        self.of_tags.remove(&name);
        self.of_backends.remove(&name);
        self.cross_mesh.remove(&name);
        for (service, _) in before.iter().flat_map(|before| before.target_services()) {
            let service = Arc::from(service);
            self.by_service
                .remove(&(Arc::clone(&service), name.clone()));
            services.insert(service);
        }
        let Some(outbound) = outbound else { return };
        for (service, _) in outbound.target_services() {
            let service = Arc::from(service);
            self.by_service.insert((Arc::clone(&service), name.clone()));
            services.insert(service);
        }
        if outbound.target_services().any(|(_, mesh)| mesh.is_some()) {
            self.cross_mesh.insert(name.clone());
        }
        let outbound = Arc::new(outbound);
        if outbound.is_backend() {
            self.of_backends.insert(name.clone(), outbound.clone())
        } else {
            self.of_tags.insert(name.clone(), outbound.clone())
        };
        self.all.insert(name, outbound);
    }
}
