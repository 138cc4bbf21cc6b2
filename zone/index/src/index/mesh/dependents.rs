//! Tracks which sidecars may send to a service, and must therefore be updated when it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::service_users::set_service_user;
use crate::model::SidecarProxy;

/// Sidecar names, indexed by the services that they may send to.
#[derive(Clone, Debug, Default)]
pub(super) struct ServiceDependents {
    /// Sidecars by the services in their outbounds or `reachableServices`.
    by_service: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// What the backend references of each sidecar that has any resolve to.
    resolved: BTreeMap<Arc<str>, Vec<Arc<str>>>,
    /// The reverse of `resolved`.
    by_backend: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Sidecars that may reach every service through a VIP.
    unrestricted: BTreeSet<Arc<str>>,
    /// All sidecars whose applications use VIPs.
    vip_users: BTreeSet<Arc<str>>,
}

impl ServiceDependents {
    /// Adds a proxy, or removes it if `present` is false. Removal must pass the version that was
    /// added.
    pub(super) fn put(&mut self, name: &Arc<str>, proxy: &SidecarProxy, present: bool) {
        for (service, _) in proxy.outbound_services() {
            set_service_user(&mut self.by_service, &Arc::from(service), name, present);
        }
        for service in proxy.reachable_services().into_iter().flatten() {
            set_service_user(&mut self.by_service, &Arc::from(&**service), name, present);
        }
        set_membership(
            &mut self.unrestricted,
            name,
            present && proxy.reachable_services().is_none(),
        );
        set_membership(&mut self.vip_users, name, present && proxy.uses_vips());
        self.remove_resolved(name);
    }

    /// Sets the services that a sidecar's backend references resolve to, after [`Self::put`] added
    /// it. Returns whether they changed.
    pub(super) fn put_resolved(
        &mut self,
        name: &Arc<str>,
        services: Vec<Arc<str>>,
        is_unrestricted: bool,
    ) -> bool {
        set_membership(&mut self.unrestricted, name, is_unrestricted);
        if self.resolved.get(name) == Some(&services) {
            return false;
        }
        self.remove_resolved(name);
        for service in &services {
            set_service_user(&mut self.by_backend, service, name, true);
        }
        self.resolved.insert(name.clone(), services);
        true
    }

    fn remove_resolved(&mut self, name: &Arc<str>) {
        for service in self.resolved.remove(name).into_iter().flatten() {
            set_service_user(&mut self.by_backend, &service, name, false);
        }
    }

    /// Returns the sidecars that have backend references.
    pub(super) fn with_backend_refs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.resolved.keys()
    }

    /// Returns the sidecars that may reach every service through a VIP.
    pub(super) fn unrestricted(&self) -> impl Iterator<Item = &Arc<str>> {
        self.unrestricted.iter()
    }

    /// Returns the sidecars that list `service` explicitly. May overlap with
    /// [`Self::unrestricted`].
    pub(super) fn explicit(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        let both = [self.by_service.get(service), self.by_backend.get(service)];
        both.into_iter().flatten().flatten()
    }

    /// Returns the sidecars that may send to `service`, possibly with duplicates.
    pub(super) fn for_service(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.explicit(service).chain(&self.unrestricted)
    }

    /// Returns whether any application uses VIPs.
    pub(super) fn uses_vips(&self) -> bool {
        !self.vip_users.is_empty()
    }
}

fn set_membership(names: &mut BTreeSet<Arc<str>>, name: &Arc<str>, present: bool) {
    if present {
        names.insert(name.clone());
    } else {
        names.remove(name);
    }
}
