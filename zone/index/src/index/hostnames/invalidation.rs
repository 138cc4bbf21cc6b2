//! Tracks which hostnames must be recomputed. A service change affects only its own hostname and
//! those that can collide with it. A change of any other hostname source affects all hostnames.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_vip::validation;

/// The hostnames whose targets or VIPs may have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::index) struct HostnameChanges {
    affects_all: bool,
    /// Hostnames before normalization.
    hosts: BTreeSet<Arc<str>>,
}

impl HostnameChanges {
    /// Returns a change that affects all hostnames.
    pub(in crate::index) fn all() -> Self {
        Self {
            affects_all: true,
            hosts: BTreeSet::new(),
        }
    }

    /// Returns the change for a service that was added, removed or retagged.
    pub(in crate::index) fn for_service(service: &str) -> Self {
        Self {
            affects_all: false,
            hosts: [validation::service_hostname(service).into()].into(),
        }
    }

    /// Adds the hostnames of `services`.
    pub(in crate::index) fn add_services<'a>(
        &mut self,
        services: impl IntoIterator<Item = &'a Arc<str>>,
    ) {
        for service in services {
            self.add(Self::for_service(service));
        }
    }

    /// Adds a hostname whose VIP changed.
    pub(super) fn add_host(&mut self, host: &Arc<str>) {
        self.add(Self {
            affects_all: false,
            hosts: [host.clone()].into(),
        });
    }

    pub(in crate::index) fn is_empty(&self) -> bool {
        !self.affects_all && self.hosts.is_empty()
    }

    pub(in crate::index) fn add(&mut self, other: Self) {
        if other.affects_all {
            *self = other;
        } else if !self.affects_all {
            self.hosts.extend(other.hosts);
        }
    }

    /// Returns the changed hostnames, or `None` if all may have changed.
    pub(super) fn hosts(&self) -> Option<&BTreeSet<Arc<str>>> {
        (!self.affects_all).then_some(&self.hosts)
    }
}

/// Pairs of a collision key and a hostname that differs from it. Most hostnames equal their key and
/// need no entry.
#[derive(Clone, Debug, Default)]
pub(super) struct HostnameVariants(BTreeSet<(Arc<str>, Arc<str>)>);

impl HostnameVariants {
    pub(super) fn add(&mut self, host: &str) {
        let key = validation::collision_key(host).filter(|key| key != host);
        self.0
            .extend(key.map(|key| (Arc::from(key), Arc::from(host))));
    }

    /// Returns the hostnames that can collide with any of `hosts`.
    pub(super) fn colliding_with<'a>(
        &self,
        hosts: impl IntoIterator<Item = &'a Arc<str>>,
    ) -> HostnameGroup {
        let mut group = HostnameGroup::default();
        for host in hosts {
            let Some(key) = validation::collision_key(host).map(Arc::<str>::from) else {
                continue;
            };
            let first = (key.clone(), Arc::from(""));
            let variants = self
                .0
                .range(first..)
                .take_while(|(other_key, _)| *other_key == key);
            for host in variants.map(|(_, host)| host).chain([host, &key]) {
                group.add(host);
            }
        }
        group
    }

    /// Removes a hostname that is no longer defined.
    pub(super) fn remove(&mut self, host: &str) {
        if let Some(key) = validation::collision_key(host) {
            self.0.remove(&(Arc::from(key), Arc::from(host)));
        }
    }
}

/// A set of hostnames that can conflict only with each other.
#[derive(Debug, Default)]
pub(super) struct HostnameGroup {
    /// The normalized hostnames.
    pub(super) names: BTreeSet<Arc<str>>,
    /// The services that may own one of the hostnames.
    pub(super) services: BTreeSet<Arc<str>>,
}

impl HostnameGroup {
    fn add(&mut self, host: &Arc<str>) {
        self.names
            .extend(validation::normalize(host).map(Arc::from));
        self.services
            .extend(validation::service_name(host).map(Arc::from));
    }
}
