//! The table of ZoneIngresses, and the services in other zones that are reachable through them
//! (mesh-traffic §3.1, §3.2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::CompactMap;
use torii_resource::tags::MESH;

use crate::index::tunnel::{Tunnels, compute_tunnels};
use crate::model::{
    Ingress, IngressTunnels, ProxyConnection, ProxyId, RemoteEndpoint, RemoteService, ZoneProxy,
    ingress,
};

/// Endpoints in other zones, by mesh and service.
pub(super) type RemoteEndpoints = BTreeMap<String, OrdMap<Arc<str>, Arc<RemoteService>>>;

/// ZoneIngresses by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Ingresses {
    by_name: BTreeMap<Arc<str>, Ingress>,
    /// Reverse tunnels of this zone's ingresses.
    tunnels: Tunnels,
}

/// The endpoints reachable through the ingresses of other zones.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct IngressRoutes {
    pub(super) remotes: RemoteEndpoints,
    /// ExternalServices that are reachable only through the egress of another zone.
    pub(super) external: RemoteEndpoints,
    /// Number of distinct addresses of connected ingresses.
    pub(super) address_count: u32,
    /// The distinct ingress addresses of each zone, whether or not they list services. Their only
    /// tag is that of a lost connection.
    pub(super) by_zone: BTreeMap<String, Vec<RemoteEndpoint>>,
}

impl Ingresses {
    /// Adds, replaces or removes an ingress. Returns whether it changed.
    pub(super) fn put(&mut self, name: &str, ingress: Option<Ingress>) -> bool {
        let before = self.by_name.remove(name);
        let changed = before != ingress;
        self.by_name
            .extend(ingress.map(|ingress| (Arc::from(name), ingress)));
        changed
    }

    /// Returns the ingress with this name if it belongs to `zone`.
    pub(super) fn local(&self, name: &str, zone: &str) -> Option<&Arc<ZoneProxy>> {
        let ingress = self.by_name.get(name)?;
        ingress.is_in_zone(zone).then_some(&ingress.proxy)
    }

    /// Returns all ingresses of `zone`.
    pub(super) fn all_local(&self, zone: &str) -> impl Iterator<Item = &Arc<ZoneProxy>> {
        let local = self
            .by_name
            .values()
            .filter(move |ingress| ingress.is_in_zone(zone));
        local.map(|ingress| &ingress.proxy)
    }

    /// Returns whether the ingress has an advertised address.
    pub(super) fn is_advertised(&self, name: &str) -> bool {
        let ingress = self.by_name.get(name);
        ingress.is_some_and(|ingress| !ingress.advertised_address.is_empty())
    }

    /// Returns the reverse tunnels of a local ingress, or `None` if it has none.
    pub(super) fn tunnels(&self, name: &str) -> Option<&IngressTunnels> {
        self.tunnels.get(name)
    }

    /// Recomputes the tunnels and returns the local ingresses whose tunnels changed.
    pub(super) fn refresh_tunnels(&mut self, zone: &str) -> Vec<ProxyId> {
        let before = std::mem::replace(&mut self.tunnels, compute_tunnels(&self.by_name, zone));
        let local = self.all_local(zone).map(|proxy| &proxy.id);
        let differs = |id: &&ProxyId| before.get(&*id.name) != self.tunnels.get(&*id.name);
        local.filter(differs).cloned().collect()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// Computes the routes from `zone` into the other zones that are not `drained`. Services that are
    /// unchanged from `previous` keep their `Arc`.
    ///
    /// Ingresses with the same address are replicas, and each reports all instances of its zone.
    /// Only the first that has any services is used.
    pub(super) fn routes(
        &self,
        zone: &str,
        drained: &BTreeSet<Arc<str>>,
        previous: &IngressRoutes,
    ) -> IngressRoutes {
        let mut used_addresses = BTreeSet::new();
        let mut address_count = 0;
        let mut internal = EndpointsByService::new();
        let mut external = EndpointsByService::new();
        for (name, ingress) in self.connected_first() {
            let remote = !ingress.is_in_zone(zone) && !drained.contains(&*ingress.zone);
            let reachable = !ingress.advertised_address.is_empty()
                && ingress.advertised_port > 0
                && !ingress.services.is_empty();
            if !remote
                || !reachable
                || !used_addresses.insert((&ingress.advertised_address, ingress.advertised_port))
            {
                continue;
            }
            address_count += u32::from(ingress.connection != ProxyConnection::Lost);
            for available in &ingress.services {
                let Some(service) = ingress::service_name(available) else {
                    continue;
                };
                let endpoints = if available.external_service {
                    &mut external
                } else {
                    &mut internal
                };
                let services = endpoints.entry(&available.mesh).or_default();
                services.entry(service).or_default().push(RemoteEndpoint {
                    address: ingress.advertised_address.clone(),
                    port: ingress.advertised_port,
                    tags: ingress.connection.mark((&available.tags).into()),
                    instances: available.instances.max(1),
                    ingress: name.clone(),
                });
            }
        }
        let mut by_zone = self.addresses_by_zone(zone);
        by_zone.retain(|zone, _| !drained.contains(&**zone));
        IngressRoutes {
            remotes: share_unchanged(internal, &previous.remotes),
            external: share_unchanged(external, &previous.external),
            address_count,
            by_zone,
        }
    }

    /// Returns the ingresses, ordered by the state of their connection and then by name.
    fn connected_first(&self) -> Vec<(&Arc<str>, &Ingress)> {
        let mut ingresses: Vec<_> = self.by_name.iter().collect();
        ingresses.sort_by_key(|(_, ingress)| ingress.connection);
        ingresses
    }

    fn addresses_by_zone(&self, own_zone: &str) -> BTreeMap<String, Vec<RemoteEndpoint>> {
        let mut by_zone: BTreeMap<String, Vec<RemoteEndpoint>> = BTreeMap::new();
        let mut used_addresses = BTreeSet::new();
        for (name, ingress) in self.connected_first() {
            let address = &ingress.advertised_address;
            let port = ingress.advertised_port;
            if !ingress.is_in_zone(own_zone)
                && ingress.connection != ProxyConnection::Closed
                && !address.is_empty()
                && port > 0
                && used_addresses.insert((&ingress.zone, address, port))
            {
                by_zone
                    .entry(ingress.zone.clone())
                    .or_default()
                    .push(RemoteEndpoint {
                        address: address.clone(),
                        port,
                        tags: ingress.connection.mark(CompactMap::default()),
                        instances: 1,
                        ingress: name.clone(),
                    });
            }
        }
        by_zone
    }
}

/// Endpoints by mesh and service.
type EndpointsByService<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Vec<RemoteEndpoint>>>;

/// Converts `endpoints` to shared form. Services that are unchanged from `previous` keep their
/// `Arc`.
fn share_unchanged(
    endpoints: EndpointsByService<'_>,
    previous: &RemoteEndpoints,
) -> RemoteEndpoints {
    let remotes = endpoints.into_iter().map(|(mesh, services)| {
        let mut all = previous.get(mesh).cloned().unwrap_or_default();
        let removed: Vec<Arc<str>> = all
            .keys()
            .filter(|service| !services.contains_key(&***service))
            .cloned()
            .collect();
        for service in removed {
            all.remove(&service);
        }
        for (service, mut remotes) in services {
            remotes.sort_unstable();
            let remote_service = RemoteService { remotes };
            if all
                .get(service)
                .is_none_or(|previous| **previous != remote_service)
            {
                all.insert(Arc::from(service), Arc::new(remote_service));
            }
        }
        (mesh.to_owned(), all)
    });
    remotes.collect()
}

/// Returns whether a tag set was added to or removed from a remote service.
pub(super) fn tag_sets_differ(before: Option<&RemoteService>, now: Option<&RemoteService>) -> bool {
    let tags = |service: Option<&RemoteService>| -> BTreeSet<CompactMap> {
        let remotes = service.into_iter().flat_map(|service| &service.remotes);
        remotes.map(|remote| remote.tags.clone()).collect()
    };
    tags(before) != tags(now)
}

/// Returns whether any endpoint is a cross-mesh gateway.
pub(super) fn has_cross_mesh_gateways(remote_service: &RemoteService) -> bool {
    remote_service
        .remotes
        .iter()
        .any(|remote| remote.tags.contains_key(MESH))
}

/// Returns the mesh and name of each service that differs between the two maps.
pub(super) fn changed_services<'a>(
    before: &'a RemoteEndpoints,
    after: &'a RemoteEndpoints,
) -> BTreeSet<(&'a str, &'a str)> {
    let differs = |left: &'a RemoteEndpoints, other: &'a RemoteEndpoints| {
        left.iter().flat_map(move |(mesh, services)| {
            let others = other.get(mesh);
            services
                .iter()
                .filter(move |(name, value)| {
                    let other = others.and_then(|others| others.get(*name));
                    other.is_none_or(|other| !Arc::ptr_eq(other, value))
                })
                .map(move |(name, _)| (mesh.as_str(), &**name))
        })
    };
    differs(before, after)
        .chain(differs(after, before))
        .collect()
}
