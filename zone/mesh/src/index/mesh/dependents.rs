//! Tracks which sidecars may send to a service, and must therefore be updated when it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::mesh::members::set_service_user;
use crate::model::SidecarProxy;

/// Sidecar names, indexed by the services that they may send to.
#[derive(Debug, Default)]
pub(super) struct ServiceDependents {
    /// Sidecars by the services in their outbounds or `reachableServices`.
    by_service: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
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
    }

    /// Returns the sidecars that may reach every service through a VIP.
    pub(super) fn unrestricted(&self) -> impl Iterator<Item = &Arc<str>> {
        self.unrestricted.iter()
    }

    /// Returns the sidecars that list `service` explicitly. May overlap with
    /// [`Self::unrestricted`].
    pub(super) fn explicit(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_service.get(service).into_iter().flatten()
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
