//! The ports of a mesh's MeshServices, MeshExternalServices and MeshMultiZoneServices, and the
//! resolution of a route's backends to them (targetref §3.6).
//!
//! Each port has a generated service name, which destinations use as their `kuma.io/service` tag.
//! Clusters and invalidation therefore work the same way for these services and for service tags.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::meta::label;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{BackendRef, Destination, ResourceIdentity, TargetKind, TargetRef};
use torii_resource::{Resource, ResourceKey, Stamp};

use crate::protocol::Protocol;

/// A port of a MeshService, MeshExternalService or MeshMultiZoneService.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogPort {
    /// The generated service name, `MESH_NAME_NAMESPACE_ZONE_msvc_PORT` (targetref §5.4).
    pub service: Arc<str>,
    /// Key of the resource.
    pub key: ResourceKey,
    /// Kind of the resource.
    pub kind: TargetKind,
    /// Display name and labels of the resource.
    pub identity: ResourceIdentity,
    /// When the resource was created.
    pub created: Stamp,
    /// The port that clients use.
    pub port: u32,
    /// Name of the port, or its number if it has none.
    pub port_name: String,
    /// The protocol of the port.
    pub protocol: Protocol,
}

impl CatalogPort {
    /// Describes a port of `resource`, which is of kind `kind`. `name` may be empty.
    pub fn new(
        resource: &Resource,
        kind: TargetKind,
        port: u32,
        name: &str,
        protocol: Protocol,
    ) -> Self {
        let identity = ResourceIdentity::of(resource);
        let short_name = match kind {
            TargetKind::MeshExternalService => "extsvc",
            TargetKind::MeshMultiZoneService => "mzsvc",
            _ => "msvc",
        };
        let service = format!(
            "{}_{}_{}_{}_{short_name}_{port}",
            resource.key.mesh,
            identity.name,
            identity.namespace().unwrap_or_default(),
            identity.zone().unwrap_or_default(),
        );
        Self {
            service: service.into(),
            key: resource.key.clone(),
            kind,
            identity,
            created: resource.created,
            port,
            port_name: match name {
                "" => port.to_string(),
                name => name.to_owned(),
            },
            protocol,
        }
    }

    /// Orders the ports of older resources first.
    fn age(&self) -> impl Ord + use<'_> {
        (self.created.time, &self.key)
    }
}

/// The ports of all services of one mesh. Cheap to clone and to compare.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceCatalog {
    by_service: OrdMap<Arc<str>, Arc<CatalogPort>>,
    by_key: OrdMap<ResourceKey, Vec<Arc<CatalogPort>>>,
    /// The resources with each display name.
    by_name: OrdMap<String, BTreeSet<ResourceKey>>,
}

impl ServiceCatalog {
    /// Replaces the ports of a resource. Returns whether they changed.
    pub fn put(&mut self, key: &ResourceKey, ports: Vec<CatalogPort>) -> bool {
        let ports: Vec<_> = ports.into_iter().map(Arc::new).collect();
        if self.ports_of(key) == ports {
            return false;
        }
        let before = self.by_key.remove(key).unwrap_or_default();
        if let Some(name) = before.first().map(|port| &port.identity.name)
            && let Some(keys) = self.by_name.get_mut(name)
            && keys.remove(key)
            && keys.is_empty()
        {
            self.by_name.remove(name);
        }
        if let Some(first) = ports.first() {
            let keys = self.by_name.entry(first.identity.name.clone());
            keys.or_default().insert(key.clone());
            self.by_key.insert(key.clone(), ports.clone());
        }
        // Resources with the same display name, namespace and zone have the same generated names.
        for changed in before.iter().chain(&ports) {
            let named = self.named(&changed.identity.name);
            let claims = named.filter(|port| port.service == changed.service);
            match claims.min_by_key(|port| port.age()).cloned() {
                Some(oldest) => self.by_service.insert(oldest.service.clone(), oldest),
                None => self.by_service.remove(&changed.service),
            };
        }
        true
    }

    /// Returns the ports of the resources with this display name.
    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = &Arc<CatalogPort>> + use<'_> {
        let keys = self.by_name.get(name).into_iter().flatten();
        keys.flat_map(|key| self.ports_of(key))
    }

    /// Returns all ports of the services that `target`, a reference in `origin`, matches.
    pub(crate) fn matching(
        &self,
        target: &TargetRef,
        origin: &ResourceIdentity,
        zone: &str,
    ) -> Vec<&Arc<CatalogPort>> {
        let name = if target.labels.is_empty() {
            Some(&target.name)
        } else {
            target.labels.get(label::DISPLAY_NAME)
        };
        let mut ports: Vec<_> = match name {
            Some(name) => self.named(name).collect(),
            None => self.by_service.values().collect(),
        };
        ports.retain(|port| {
            port.kind == target.kind && port.identity.is_referenced(target, origin, zone)
        });
        ports
    }

    /// Returns whether a backend of `route` matches the same services in both catalogs, with the same ports.
    /// It then resolves in the same way.
    pub(crate) fn matches_same(
        &self,
        other: &Self,
        backend: &BackendRef,
        route: &ResourceIdentity,
        zone: &str,
    ) -> bool {
        let [ports, other] = [self, other].map(|catalog| {
            let ports = catalog.matching(&backend.target, route, zone).into_iter();
            ports.map(|port| (catalog.ports_of(&port.key), catalog.get(&port.service)))
        });
        ports.eq(other)
    }

    /// Returns whether a reference to a Kubernetes Service selects a port of a MeshService.
    pub(crate) fn has_service(&self, target: &TargetRef, zone: &str) -> bool {
        let policy = ResourceIdentity::default();
        let mut ports = self.named(&target.name);
        ports.any(|port| {
            self.destination(&port.service, zone)
                .is_selected(target, &policy)
        })
    }

    /// Returns the port with this generated service name.
    pub fn get(&self, service: &str) -> Option<&Arc<CatalogPort>> {
        self.by_service.get(service)
    }

    /// Returns the ports of a resource.
    pub fn ports_of(&self, key: &ResourceKey) -> &[Arc<CatalogPort>] {
        self.by_key.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns all ports by generated service name.
    pub fn ports(&self) -> &OrdMap<Arc<str>, Arc<CatalogPort>> {
        &self.by_service
    }

    /// Returns the destination tags of a backend of `route`, for a proxy in `zone`. If several
    /// services match, the oldest one is used, as in Kuma, so that a new service never takes traffic.
    ///
    /// # Errors
    /// Returns the reason if the backend refers to a service or port that does not exist.
    pub fn resolve(
        &self,
        backend: &BackendRef,
        route: &ResourceIdentity,
        zone: &str,
    ) -> Result<Tags, String> {
        let service = self.resolve_service(backend, route, zone)?;
        let mut tags = backend.target.tags.clone();
        tags.insert(SERVICE.to_owned(), service.to_owned());
        Ok(tags)
    }

    /// Like [`Self::resolve`], but returns only the name of the service.
    pub(crate) fn resolve_service<'a>(
        &'a self,
        backend: &'a BackendRef,
        route: &ResourceIdentity,
        zone: &str,
    ) -> Result<&'a str, String> {
        match backend.is_resource() {
            true => Ok(&self.find(backend, route, zone)?.service),
            false if backend.target.name.is_empty() => Err("the backend has no name".to_owned()),
            false => Ok(&backend.target.name),
        }
    }

    /// Returns the zone of the MeshService that a backend resolves to, if that is another zone although
    /// the backend's labels also match a MeshService of `zone`.
    pub fn zone_chosen_over_own(
        &self,
        backend: &BackendRef,
        route: &ResourceIdentity,
        zone: &str,
    ) -> Option<&str> {
        if backend.target.kind != TargetKind::MeshService || backend.target.labels.is_empty() {
            return None;
        }
        let chosen = self.find(backend, route, zone).ok()?.identity.zone()?;
        let matching = self.matching(&backend.target, route, zone);
        let has_own = matching
            .iter()
            .any(|port| port.identity.zone() == Some(zone));
        (has_own && chosen != zone).then_some(chosen)
    }

    fn find(
        &self,
        backend: &BackendRef,
        route: &ResourceIdentity,
        zone: &str,
    ) -> Result<&CatalogPort, String> {
        let target = &backend.target;
        let kind = target.kind;
        let name = &target.name;
        let oldest = self
            .matching(target, route, zone)
            .into_iter()
            .min_by_key(|port| port.age());
        let Some(oldest) = oldest else {
            return Err(if target.labels.is_empty() {
                format!(
                    "{kind} '{name}' does not exist in this zone and namespace: create it, or select it by labels"
                )
            } else {
                format!("no {kind} has these labels")
            });
        };
        let section = match backend.port {
            Some(port) => port.to_string(),
            None => target.section_name.clone(),
        };
        let mut ports = self.ports_of(&oldest.key).iter();
        let port = ports.find(|port| {
            kind == TargetKind::MeshExternalService
                || port.port_name == section
                || section.parse() == Ok(port.port)
        });
        port.map(|port| &**port).ok_or_else(|| {
            let name = &oldest.identity.name;
            format!("{kind} '{name}' has no port '{section}': set port to one of its ports")
        })
    }

    /// Returns what the `to` items of policies are compared with for a service name.
    pub fn destination<'a>(&'a self, service: &'a str, zone: &'a str) -> Destination<'a> {
        match self.get(service) {
            Some(port) => Destination::Resource {
                kind: port.kind,
                identity: &port.identity,
                port: port.port,
                port_name: &port.port_name,
                zone,
            },
            None => Destination::Tagged { service, zone },
        }
    }
}

/// Returns whether `service` has the form of a [`CatalogPort::service`].
pub(crate) fn is_generated_name(service: &str) -> bool {
    let kind = service.rsplit('_').nth(1);
    matches!(kind, Some("msvc" | "extsvc" | "mzsvc")) && service.split('_').count() >= 6
}
