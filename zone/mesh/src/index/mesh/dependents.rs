//! Proxies beside applications that may send to a service, and so hear of what becomes of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::index::mesh::members::set_user;
use crate::model::SidecarProxy;

/// Names of proxies beside applications, by what they may send to.
#[derive(Debug, Default)]
pub(super) struct ServiceDependents {
    /// By the services that outbounds name, or that may be reached by virtual addresses.
    by_service: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Proxies that may reach every service by a virtual address.
    of_all: BTreeSet<Arc<str>>,
    /// All beside which applications use virtual addresses.
    named: BTreeSet<Arc<str>>,
}

impl ServiceDependents {
    /// A proxy has come, or goes as it is.
    pub(super) fn put(&mut self, name: &Arc<str>, proxy: &SidecarProxy, there: bool) {
        for (service, _) in proxy.named() {
            set_user(&mut self.by_service, &Arc::from(service), name, there);
        }
        for service in proxy.reachable().into_iter().flatten() {
            set_user(&mut self.by_service, &Arc::from(&**service), name, there);
        }
        set(&mut self.of_all, name, there && proxy.reachable().is_none());
        set(&mut self.named, name, there && proxy.has_names());
    }

    /// Proxies that may reach every service by a virtual address.
    pub(super) fn of_all(&self) -> impl Iterator<Item = &Arc<str>> {
        self.of_all.iter()
    }

    /// Proxies that name a service; some are among those that may reach all.
    pub(super) fn naming(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_service.get(service).into_iter().flatten()
    }

    /// Proxies that may send to a service; some more than once.
    pub(super) fn of(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        self.naming(service).chain(&self.of_all)
    }

    /// Whether any application uses virtual addresses.
    pub(super) fn uses_names(&self) -> bool {
        !self.named.is_empty()
    }
}

fn set(names: &mut BTreeSet<Arc<str>>, name: &Arc<str>, there: bool) {
    if there {
        names.insert(name.clone());
    } else {
        names.remove(name);
    }
}
