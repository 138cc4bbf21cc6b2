//! Maps the address of a service endpoint back to the resource that defines it.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_gateway_api::{BackendUse, ServicePortUse};
use torii_resource::tags::SERVICE;
use torii_resource::{ResourceKey, kinds};

use crate::index::Index;
use crate::index::mesh::MeshIndex;
use crate::index::tables::Tables;
use crate::model::{ProxyId, ServiceBackend, is_ready, parse_ip};

/// An instance of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The service name.
    pub service: Arc<str>,
    /// The resource that defines the address: a Dataplane, an ExternalService, a BackendService, the ZoneIngress
    /// of remote instances, or the GlobalTrafficPolicy that leads to a failover port.
    pub resource: ResourceKey,
    /// The port that clients connect to.
    pub port: u32,
    /// Total number of endpoints of the service, including this one.
    pub endpoint_count: usize,
}

impl Index {
    /// Returns the ready instance of `service` at `address`, if there is one.
    pub fn instance(&self, mesh: &str, service: &str, address: SocketAddr) -> Option<Instance> {
        let tables = self.meshes.get(mesh)?.tables();
        if let Some(backend) = tables.mesh_services.backends().get(service) {
            return self.backend_instance(backend, address);
        }
        let remotes = self
            .context
            .ingress_routes
            .remotes
            .get(mesh)
            .and_then(|services| services.get(service))
            .map_or(&[][..], |remote| &remote.remotes);
        let local = || {
            let dataplane = self.ready_dataplane(tables, service, address)?;
            Some(ResourceKey::of::<kinds::Dataplane>(mesh, dataplane))
        };
        let remote = || {
            let endpoint = remotes
                .iter()
                .find(|endpoint| self.matches_address(&endpoint.address, endpoint.port, address))?;
            Some(ResourceKey::of::<kinds::ZoneIngress>("", &endpoint.ingress))
        };
        let external_key = || {
            let mut externals = tables.externals.for_service(service);
            let external = externals.find(|external| {
                let host_port = external.host_and_port();
                host_port.is_some_and(|(host, port)| self.matches_address(host, port, address))
            })?;
            Some(external.key.clone())
        };
        Some(Instance {
            service: Arc::from(service),
            resource: local().or_else(remote).or_else(external_key)?,
            port: address.port().into(),
            endpoint_count: self.endpoint_count(mesh, service),
        })
    }

    /// Like [`Self::instance`], for the Kubernetes Services and hosts that the Gateway of `proxy` routes to.
    pub fn service_instance(
        &self,
        proxy: &ProxyId,
        service: &str,
        address: SocketAddr,
    ) -> Option<Instance> {
        let first = ServicePortUse::from_mesh_name(service, BackendUse::Http)?;
        let view = self.view(proxy)?;
        let gateway = &view.group.api.as_ref()?.gateway;
        let uses = || {
            let all = gateway.uses_of(&first);
            all.filter_map(|(used, backend)| (used.usage != BackendUse::Udp).then_some(backend))
        };
        // Its owner may have stopped a backend that no route names.
        let resolved = uses().find(|backend| !backend.is_retired)?;
        let zones = uses().flat_map(|backend| &backend.failover);
        let remote: BTreeSet<_> = zones
            .flat_map(|zones| &zones.ready)
            .flat_map(|zone| zone.addresses.iter().map(|host| (host, zone.port)))
            .flat_map(|(host, port)| {
                let addresses = self.context.hosts.resolve(host).into_iter();
                addresses.filter_map(move |address| Some((parse_ip(&address)?, port)))
            })
            .collect();
        let port = address.port().into();
        let exists = resolved
            .endpoints
            .iter()
            .any(|endpoint| (endpoint.address, endpoint.port) == (address.ip(), port));
        let mut hosts = resolved.hosts.iter();
        let host = hosts.find(|host| self.matches_address(&host.name, host.port, address));
        let source = match &gateway.failover {
            _ if exists || host.is_some() => host.map_or(&resolved.source, |host| &host.source),
            Some(failover) if remote.contains(&(address.ip(), port)) => &failover.source,
            _ => return None,
        };
        Some(Instance {
            service: Arc::from(service),
            resource: source.resource.key(),
            port,
            endpoint_count: (resolved.endpoints.len() + resolved.hosts.len() + remote.len()).max(1),
        })
    }

    /// Like [`Self::instance`], for a MeshService, MeshExternalService or MeshMultiZoneService.
    fn backend_instance(&self, backend: &ServiceBackend, address: SocketAddr) -> Option<Instance> {
        let mesh = &backend.port.key.mesh;
        let local = backend.local.iter().flat_map(|local| &local.endpoints);
        let remote = backend.remote.iter().flat_map(|remote| &remote.remotes);
        let external = backend.external.iter().flat_map(|all| &all.services);
        let dataplane = local
            .clone()
            .find(|endpoint| self.matches_address(&endpoint.address, endpoint.port, address));
        let ingress = remote
            .clone()
            .find(|remote| self.matches_address(&remote.address, remote.port, address));
        let mut hosts = external
            .clone()
            .filter_map(|service| service.host_and_port());
        let resource = match (dataplane, ingress) {
            (Some(endpoint), _) => ResourceKey::of::<kinds::Dataplane>(mesh, &endpoint.dataplane),
            (_, Some(remote)) => ResourceKey::of::<kinds::ZoneIngress>("", &remote.ingress),
            _ if hosts.any(|(host, port)| self.matches_address(host, port, address)) => {
                backend.port.key.clone()
            }
            _ => return None,
        };
        let hosts = local
            .map(|endpoint| &*endpoint.address)
            .chain(remote.map(|endpoint| &*endpoint.address));
        let counts = hosts.map(|host| self.context.hosts.get(host).map_or(1, |all| all.len()));
        Some(Instance {
            service: backend.port.service.clone(),
            resource,
            port: address.port().into(),
            endpoint_count: external.count() + counts.sum::<usize>(),
        })
    }

    /// Returns the instance that a proxy's local application serves on `port`, or `None` if no
    /// ready inbound forwards to that port.
    pub fn application_instance(&self, proxy: &ProxyId, port: u32) -> Option<Instance> {
        let mesh = self.meshes.get(&proxy.mesh)?;
        let networking = mesh.dataplane(&proxy.name)?.spec.networking?;
        let inbound = networking.inbound.iter().find(|inbound| {
            let target_port = match inbound.service_port {
                0 => inbound.port,
                port => port,
            };
            port == target_port && is_ready(inbound)
        })?;
        let service = inbound.tags.get(SERVICE)?;
        Some(Instance {
            service: Arc::from(service.as_str()),
            resource: ResourceKey::of::<kinds::Dataplane>(&proxy.mesh, &proxy.name),
            port: inbound.port,
            endpoint_count: self.endpoint_count(&proxy.mesh, service),
        })
    }

    /// Counts the endpoints of a service as seen from this zone.
    fn endpoint_count(&self, mesh: &str, service: &str) -> usize {
        let tables = self.meshes.get(mesh).map(MeshIndex::tables);
        let local = tables.and_then(|tables| tables.services.get(service));
        let external_count =
            tables.map_or(0, |tables| tables.externals.for_service(service).count());
        let remotes = self
            .context
            .ingress_routes
            .remotes
            .get(mesh)
            .and_then(|services| services.get(service));
        let local = local.into_iter().flat_map(|service| &service.endpoints);
        let remotes = remotes.into_iter().flat_map(|remote| &remote.remotes);
        let hosts = local
            .map(|endpoint| &*endpoint.address)
            .chain(remotes.map(|remote| &*remote.address));
        let counts = hosts.map(|host| self.context.hosts.get(host).map_or(1, |all| all.len()));
        external_count + counts.sum::<usize>()
    }

    fn ready_dataplane<'a>(
        &self,
        tables: &'a Tables,
        service: &str,
        address: SocketAddr,
    ) -> Option<&'a Arc<str>> {
        let port = address.port().into();
        let services = &tables.services;
        let by_ip = services.ready_at(service, address.ip(), port);
        by_ip.or_else(|| {
            let mut names = self.context.hosts.hostnames_for(address.ip());
            names.find_map(|name| services.ready_at_name(service, name, port))
        })
    }

    /// Returns whether `host` and `port` match `address`. A hostname that only Envoy resolves
    /// matches any IP address.
    fn matches_address(&self, host: &str, port: u32, address: SocketAddr) -> bool {
        let is_match = |host: &String| match parse_ip(host) {
            // A name such as `localhost` has an address in each IP family.
            Some(ip) if ip.is_loopback() && host.parse::<IpAddr>().is_err() => {
                address.ip().is_loopback()
            }
            Some(ip) => ip == address.ip(),
            None => true,
        };
        port == u32::from(address.port()) && self.context.hosts.resolve(host).iter().any(is_match)
    }
}
