//! Builds the outbound view of sidecars, and invalidates the sidecars that are affected when
//! upstreams change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::kinds::TrafficRoute;
use torii_resource::tags::{self, ANY, SERVICE, Tags};

use crate::index::AffectedProxies;
use crate::index::context::CrossMeshContext;
use crate::index::hostnames::AllocatedHostnames;
use crate::index::mesh::MeshIndex;
use crate::index::reachability::Reachability;
use crate::index::tables::ReferencedNames;
use crate::model::{
    Endpoint, MeshSettings, PackedSidecar, ProxyId, RemoteService, Service, SidecarProxy,
};
use crate::view::{AddressOutbounds, CrossMeshGateways, OutboundView, UpstreamView, VipOutbounds};

/// Looks up the endpoints of cross-mesh gateways by mesh and service. Returns `None` if the mesh
/// does not exist.
pub(in crate::index) type CrossMeshLookup<'a> = dyn Fn(&str, &str) -> Option<Service> + 'a;

impl MeshIndex {
    /// Returns everything that the proxy's outbounds depend on, or `None` if it has no outbounds
    /// and uses no VIPs.
    pub(super) fn outbound_view(
        &self,
        proxy: &SidecarProxy,
        context: &CrossMeshContext,
        cross_mesh_gateways: &CrossMeshLookup<'_>,
        hostnames: Option<&AllocatedHostnames>,
    ) -> Option<OutboundView> {
        if proxy.outbounds().is_empty() && !proxy.uses_vips() {
            return None;
        }
        let reachable = Reachability::of(proxy, &self.tables);
        let allocated = if proxy.uses_vips() { hostnames } else { None };
        let hostnames =
            allocated.map_or_else(OrdMap::new, |allocated| allocated.reachable(&reachable));
        let cross_mesh_targets = allocated
            .into_iter()
            .flat_map(AllocatedHostnames::cross_mesh)
            .filter_map(|name| hostnames.get(name))
            .flat_map(|outbound| outbound.target_services());
        let destinations = proxy.outbound_services().chain(cross_mesh_targets);
        let cross_mesh: BTreeSet<_> = destinations
            .filter_map(|(service, mesh)| Some((service, mesh?)))
            .collect();
        let addresses = self.addresses.reachable(&reachable);
        let mut upstreams = self.upstreams(proxy, &reachable, &hostnames, &addresses, context);
        upstreams.namespace = proxy.identity.namespace().map(Arc::from);
        Some(OutboundView {
            cross_mesh: cross_mesh_upstreams(&cross_mesh, &upstreams, context, cross_mesh_gateways),
            hostnames: hostnames.clone(),
            addresses,
            upstreams,
            matched: self
                .target_refs
                .of_sidecar(&proxy.id.name)
                .filter(|policy| {
                    !policy.to.is_empty()
                        || policy.invalid.is_some()
                        || matches!(policy.kind, "MeshTLS" | "MeshTrace" | "MeshProxyPatch")
                }),
            policies: self.tables.policies.clone(),
        })
    }

    /// Returns the upstreams of all services in this mesh that the proxy may send to.
    fn upstreams(
        &self,
        proxy: &SidecarProxy,
        reachable: &Reachability,
        hostnames: &VipOutbounds,
        addresses: &AddressOutbounds,
        context: &CrossMeshContext,
    ) -> UpstreamView {
        let tag_sets = proxy.tag_sets();
        let local = proxy.local_addresses();
        let uses_most_services =
            2 * proxy.outbounds().len() >= self.tables.services.snapshot().len();
        if uses_most_services || reachable.is_unrestricted() {
            return self
                .tables
                .all_upstreams(&tag_sets, local, proxy.is_ipv6(), context);
        }
        let hostname_targets = hostnames
            .values()
            .flat_map(|outbound| outbound.target_services());
        let destinations = proxy
            .outbound_services()
            .chain(hostname_targets)
            .filter(|(_, mesh)| mesh.is_none())
            .map(|(service, _)| Arc::from(service))
            .chain(addresses.values().map(|target| target.service.clone()));
        let services: BTreeSet<Arc<str>> = destinations.chain(self.routed_services()).collect();
        let referenced = ReferencedNames {
            services: services.iter(),
            secrets: services
                .iter()
                .flat_map(|service| self.tables.external_secrets(service).cloned())
                .collect(),
        };
        self.tables
            .upstreams(referenced, &tag_sets, local, proxy.is_ipv6(), context)
    }

    /// Returns the destination tags of all TrafficRoutes.
    pub(in crate::index) fn route_destinations(&self) -> impl Iterator<Item = &Tags> {
        let routes = self.tables.policies.of_kind::<TrafficRoute>();
        let confs = routes.filter_map(|route| route.spec.conf.as_ref());
        confs.flat_map(|conf| {
            let rules = conf
                .http
                .iter()
                .map(|rule| (&rule.split, &rule.destination));
            rules
                .chain([(&conf.split, &conf.destination)])
                .flat_map(|(split, destination)| {
                    split
                        .iter()
                        .map(|destination| &destination.destination)
                        .chain([destination])
                })
        })
    }

    /// Returns the services that the routes of sidecars route to, possibly with duplicates.
    fn routed_services(&self) -> impl Iterator<Item = Arc<str>> {
        let destinations = self.route_destinations();
        let services = destinations.filter_map(|destination| destination.get(SERVICE));
        services
            .filter(|service| *service != ANY)
            .map(|service| Arc::from(service.as_str()))
            .chain(self.target_refs.routed_services.iter().cloned())
    }

    /// Returns the services of this mesh's cross-mesh gateways.
    pub(in crate::index) fn cross_mesh_services(&self) -> impl Iterator<Item = &str> {
        let cross_mesh = self.groups.values().filter(|group| group.is_cross_mesh());
        cross_mesh.filter_map(|group| group.tags().get(SERVICE).map(String::as_str))
    }

    /// Returns the endpoints of this mesh's cross-mesh gateways for `service` (mesh-traffic §5.3).
    pub(in crate::index) fn cross_mesh_gateways(&self, service: &str) -> Service {
        let groups = self.groups.values();
        let disconnected = &self.disconnected;
        let service_groups = groups.filter(|group| {
            let group_service = group.tags().get(SERVICE);
            group_service.is_some_and(|group_service| group_service == service)
        });
        let mut endpoints: Vec<_> = service_groups
            .flat_map(|group| {
                group.cross_mesh_listeners().flat_map(|(port, tags)| {
                    let members = group.members();
                    let connected = members.filter(|proxy| !disconnected.contains(&*proxy.id.name));
                    connected.map(move |proxy| {
                        Arc::new(Endpoint {
                            address: proxy.address.clone(),
                            port,
                            tags: proxy.connection.mark(tags.into()),
                            dataplane: Arc::from(proxy.id.name.as_str()),
                        })
                    })
                })
            })
            .collect();
        endpoints.sort();
        Service {
            name: Arc::from(service),
            inbound_count: endpoints.len(),
            endpoints,
            protocol: None,
        }
    }

    /// Invalidates the clients that may send to the gateways of `mesh`.
    pub(in crate::index) fn invalidate_cross_mesh_clients(
        &self,
        mesh: &str,
        affected: &mut AffectedProxies,
    ) {
        let clients = self.clients().filter(|(id, client)| {
            client.uses_vips || {
                let client = client.unpack(id.clone());
                let mut destinations = client.outbound_services();
                destinations.any(|(_, other)| other == Some(mesh))
            }
        });
        affected.sidecars.extend(clients.map(|(id, _)| id));
    }

    /// Invalidates all clients.
    pub(in crate::index) fn invalidate_clients(&self, affected: &mut AffectedProxies) {
        affected.sidecars.extend(self.clients().map(|(id, _)| id));
    }

    /// Invalidates the clients that may send to `service`. If a route refers to it, that can
    /// be any client.
    pub(super) fn invalidate_service_clients(&self, service: &str, affected: &mut AffectedProxies) {
        if self.routed_services().any(|routed| *routed == *service) {
            self.invalidate_clients(affected);
            return;
        }
        let clients = self
            .dependents
            .for_service(service)
            .map(|name| self.id(name));
        affected.sidecars.extend(clients);
    }

    fn clients(&self) -> impl Iterator<Item = (ProxyId, &PackedSidecar)> {
        let sidecars = self.tables.dataplanes.sidecars();
        let clients = sidecars.filter(|(_, sidecar)| sidecar.is_client);
        clients.map(|(name, client)| (self.id(name), client))
    }
}

/// Returns the cross-mesh gateways that a client references, by mesh.
fn cross_mesh_upstreams(
    destinations: &BTreeSet<(&str, &str)>,
    base: &UpstreamView,
    context: &CrossMeshContext,
    cross_mesh_gateways: &CrossMeshLookup<'_>,
) -> BTreeMap<Arc<str>, CrossMeshGateways> {
    let mut by_mesh: BTreeMap<Arc<str>, CrossMeshGateways> = BTreeMap::new();
    for &(service, mesh) in destinations {
        let gateways =
            by_mesh
                .entry(Arc::from(mesh))
                .or_insert_with_key(|mesh| CrossMeshGateways {
                    upstreams: UpstreamView {
                        mesh: Arc::new(cross_mesh_settings(&base.mesh, mesh, context)),
                        services: OrdMap::new(),
                        last_protocols: OrdMap::new(),
                        externals: BTreeMap::new(),
                        remote_services: OrdMap::new(),
                        backends: OrdMap::new(),
                        secrets: BTreeMap::new(),
                        ..base.clone()
                    },
                    ca: context.cas.get(&**mesh).cloned(),
                });
        let name: Arc<str> = Arc::from(service);
        let upstreams = &mut gateways.upstreams;
        let local = cross_mesh_gateways(mesh, service).map(Arc::new);
        upstreams
            .services
            .extend(local.map(|local| (name.clone(), local)));
        let cross_mesh = context.remote_service(mesh, service).and_then(|all| {
            let remotes = all.remotes.iter();
            // The service's other endpoints serve only their own mesh.
            let cross_mesh = remotes.filter(|remote| remote.tags.contains_key(tags::MESH));
            let remotes: Vec<_> = cross_mesh.cloned().collect();
            (!remotes.is_empty()).then(|| Arc::new(RemoteService { remotes }))
        });
        upstreams
            .remote_services
            .extend(cross_mesh.map(|cross_mesh| (name, cross_mesh)));
    }
    by_mesh
}

/// Returns the settings with which a client reaches the gateways of `mesh`. They are those of the
/// client's mesh, except that it bypasses an egress that does not serve `mesh`.
fn cross_mesh_settings(
    client: &MeshSettings,
    mesh: &Arc<str>,
    context: &CrossMeshContext,
) -> MeshSettings {
    let mut spec = client.spec.clone();
    if let Some(routing) = &mut spec.routing {
        routing.zone_egress &= context.egress_meshes.contains(&**mesh);
    }
    MeshSettings {
        name: mesh.clone(),
        spec,
    }
}
