//! Names that have to be looked at again. A service that comes or goes has to do with its own name and those that are written
//! much alike; who gives names to others, with all.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_vip::validation;

/// Possible changes of names or their addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::index) struct NameChanges {
    everything: bool,
    /// Names as they are written where they are given.
    hosts: BTreeSet<Arc<str>>,
}

impl NameChanges {
    /// Any name may be given by others, or by nobody.
    pub(in crate::index) fn all() -> Self {
        Self {
            everything: true,
            hosts: BTreeSet::new(),
        }
    }

    /// A service has come, gone, or has other tags.
    pub(in crate::index) fn of_service(service: &str) -> Self {
        Self {
            everything: false,
            hosts: [validation::of_service(service).into()].into(),
        }
    }

    /// The same of several.
    pub(in crate::index) fn services<'a>(
        &mut self,
        services: impl IntoIterator<Item = &'a Arc<str>>,
    ) {
        for service in services {
            self.add(Self::of_service(service));
        }
    }

    /// The address of a name is another.
    pub(super) fn host(&mut self, host: &Arc<str>) {
        self.add(Self {
            everything: false,
            hosts: [host.clone()].into(),
        });
    }

    pub(in crate::index) fn is_empty(&self) -> bool {
        !self.everything && self.hosts.is_empty()
    }

    pub(in crate::index) fn add(&mut self, other: Self) {
        if other.everything {
            *self = other;
        } else if !self.everything {
            self.hosts.extend(other.hosts);
        }
    }

    /// The names that changed; none when all may have.
    pub(super) fn hosts(&self) -> Option<&BTreeSet<Arc<str>>> {
        (!self.everything).then_some(&self.hosts)
    }
}

/// Names that are written otherwise than their stems, by these: most have no other.
#[derive(Debug, Default)]
pub(super) struct HostnameVariants(BTreeSet<(Arc<str>, Arc<str>)>);

impl HostnameVariants {
    pub(super) fn add(&mut self, host: &str) {
        let stem = validation::stem(host).filter(|stem| stem != host);
        self.0
            .extend(stem.map(|stem| (Arc::from(stem), Arc::from(host))));
    }

    /// Finds the names that may take each other's place with one of these.
    pub(super) fn alike<'a>(&self, hosts: impl IntoIterator<Item = &'a Arc<str>>) -> HostnameGroup {
        let mut alike = HostnameGroup::default();
        for host in hosts {
            let Some(stem) = validation::stem(host).map(Arc::<str>::from) else {
                continue;
            };
            let first = (stem.clone(), Arc::from(""));
            let written = self.0.range(first..);
            let written = written.take_while(|(of, _)| *of == stem);
            for host in written.map(|(_, host)| host).chain([host, &stem]) {
                alike.add(host);
            }
        }
        alike
    }

    /// Forgets a name that nobody gives.
    pub(super) fn remove(&mut self, host: &str) {
        if let Some(stem) = validation::stem(host) {
            self.0.remove(&(Arc::from(stem), Arc::from(host)));
        }
    }
}

/// Names that have to do with nothing but each other.
#[derive(Debug, Default)]
pub(super) struct HostnameGroup {
    /// Names as DNS has them.
    pub(super) names: BTreeSet<Arc<str>>,
    /// Services that may have one of them.
    pub(super) services: BTreeSet<Arc<str>>,
}

impl HostnameGroup {
    fn add(&mut self, host: &Arc<str>) {
        self.names.extend(validation::name(host).map(Arc::from));
        self.services
            .extend(validation::service(host).map(Arc::from));
    }
}
