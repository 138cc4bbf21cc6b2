//! The zone's KubernetesServices, by name and by the mesh services of their ports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::kinds::KubernetesService;

/// The KubernetesServices of the zone.
#[derive(Clone, Debug, Default)]
pub(super) struct KubernetesServices {
    pub(super) by_name: BTreeMap<String, KubernetesService>,
    /// Pairs of the service of a port and the name of its KubernetesService.
    by_service: BTreeSet<(Arc<str>, String)>,
}

impl KubernetesServices {
    /// Adds, replaces or removes a KubernetesService. Returns the services that it affects.
    pub(super) fn put(&mut self, name: &str, new: Option<KubernetesService>) -> Vec<Arc<str>> {
        let services = |spec: Option<&KubernetesService>| -> Vec<Arc<str>> {
            let ports = spec.into_iter().flat_map(|spec| &spec.ports);
            ports.map(|port| Arc::from(&*port.service)).collect()
        };
        let before = services(self.by_name.remove(name).as_ref());
        let after = services(new.as_ref());
        let entry = |service: &Arc<str>| (service.clone(), name.to_owned());
        for service in &before {
            self.by_service.remove(&entry(service));
        }
        self.by_service.extend(after.iter().map(entry));
        self.by_name.extend(new.map(|new| (name.to_owned(), new)));
        [before, after].concat()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.by_name.keys()
    }

    /// Returns the services of all ports.
    pub(super) fn services(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_service.iter().map(|(service, _)| service)
    }

    /// Returns the services of one KubernetesService's ports.
    pub(super) fn services_of(&self, name: &str) -> impl Iterator<Item = Arc<str>> {
        let ports = self
            .by_name
            .get(name)
            .into_iter()
            .flat_map(|spec| &spec.ports);
        ports.map(|port| Arc::from(&*port.service))
    }

    pub(super) fn for_service(
        &self,
        service: &Arc<str>,
    ) -> impl Iterator<Item = (&String, &KubernetesService)> {
        let entries = self
            .by_service
            .range((service.clone(), String::new())..)
            .take_while(move |(other, _)| other == service);
        entries.filter_map(|(_, name)| self.by_name.get_key_value(name))
    }
}
