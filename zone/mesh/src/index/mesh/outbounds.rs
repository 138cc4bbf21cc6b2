//! Proxies beside applications as clients: what their outbounds lead to, and who is told when that changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::kinds::TrafficRoute;
use torii_resource::tags::{self, ANY, SERVICE, Tags};

use crate::index::AffectedProxies;
use crate::index::hostnames::AllocatedHostnames;
use crate::index::mesh::MeshIndex;
use crate::index::tables::{CrossMeshContext, ReferencedNames};
use crate::model::{
    Endpoint, MeshSettings, PackedSidecar, ProxyId, RemoteService, Service, SidecarProxy,
};
use crate::view::{CrossMeshGateways, OutboundView, UpstreamView, VipOutbounds};

/// The endpoints of a mesh's gateways of one service that are open to all meshes; none when there is no such mesh.
pub(in crate::index) type OpenGateways<'a> = dyn Fn(&str, &str) -> Option<Service> + 'a;

impl MeshIndex {
    /// View of a proxy as a client: all that its outbounds depend on; none when it has neither outbounds nor virtual addresses.
    pub(super) fn client(
        &self,
        proxy: &SidecarProxy,
        around: &CrossMeshContext,
        open_gateways: &OpenGateways<'_>,
        names: Option<&AllocatedHostnames>,
    ) -> Option<OutboundView> {
        if proxy.outbounds().is_empty() && !proxy.has_names() {
            return None;
        }
        let known = names.filter(|_| proxy.has_names());
        let names = known.map_or_else(OrdMap::new, |known| known.reachable(proxy));
        let elsewhere = known.into_iter().flat_map(AllocatedHostnames::crossing);
        let elsewhere = elsewhere.filter_map(|name| names.get(name));
        let elsewhere = elsewhere.flat_map(|one| one.leads());
        let named = proxy.named().chain(elsewhere);
        let crossing = named.filter_map(|(service, mesh)| Some((service, mesh?)));
        let crossing: BTreeSet<_> = crossing.collect();
        let reach = self.reach(proxy, &names, around);
        Some(OutboundView {
            across: across(&crossing, &reach, around, open_gateways),
            names: names.clone(),
            reach,
            policies: self.tables.policies.clone(),
        })
    }

    /// Reach of a proxy within this mesh: all that is behind the services that it may send to.
    fn reach(
        &self,
        proxy: &SidecarProxy,
        names: &VipOutbounds,
        around: &CrossMeshContext,
    ) -> UpstreamView {
        let tag_sets = proxy.tag_sets();
        let place = (proxy.home(), proxy.is_ipv6());
        let many = 2 * proxy.outbounds().len() >= self.tables.services.settled().len();
        if many || proxy.reachable().is_none() {
            return self.tables.reach_all(&tag_sets, place, around);
        }
        let by_name = names.values().flat_map(|one| one.leads());
        let own = proxy.named().chain(by_name);
        let own = own.filter(|(_, mesh)| mesh.is_none());
        let own = own.map(|(service, _)| Arc::from(service));
        let services: BTreeSet<Arc<str>> = own.chain(self.routed_to()).collect();
        let externals = &self.tables.externals;
        let wanted = ReferencedNames {
            services: services.iter(),
            secrets: services
                .iter()
                .flat_map(|service| externals.secrets(service).cloned())
                .collect(),
        };
        self.tables.reach(wanted, &tag_sets, place, around)
    }

    /// Tags of the destinations of all TrafficRoutes.
    pub(in crate::index) fn split_to(&self) -> impl Iterator<Item = &Tags> {
        let routes = self.tables.policies.of::<TrafficRoute>();
        let confs = routes.filter_map(|route| route.spec.conf.as_ref());
        confs.flat_map(|conf| {
            let rules = conf.http.iter();
            let rules = rules.map(|rule| (&rule.split, &rule.destination));
            rules
                .chain([(&conf.split, &conf.destination)])
                .flat_map(|(split, one)| split.iter().map(|one| &one.destination).chain([one]))
        })
    }

    /// Services that TrafficRoutes lead to, some more than once.
    fn routed_to(&self) -> impl Iterator<Item = Arc<str>> {
        let destinations = self.split_to();
        let services = destinations.filter_map(|destination| destination.get(SERVICE));
        services
            .filter(|service| *service != ANY)
            .map(|service| Arc::from(service.as_str()))
    }

    /// Services of this mesh's gateways that are open to all meshes.
    pub(in crate::index) fn open_services(&self) -> impl Iterator<Item = &str> {
        let open = self.classes.values().filter(|class| class.crosses_meshes());
        open.filter_map(|class| class.tags().get(SERVICE).map(String::as_str))
    }

    /// The endpoints of this mesh's gateways of a service that are open to all meshes (mesh-traffic §5.3).
    pub(in crate::index) fn open_gateways(&self, service: &str) -> Service {
        let (classes, lost) = (self.classes.values(), &self.lost);
        let of_service = classes.filter(|class| {
            let own = class.tags().get(SERVICE);
            own.is_some_and(|own| own == service)
        });
        let mut endpoints: Vec<_> = of_service
            .flat_map(|class| {
                class.open_listeners().flat_map(|(port, tags)| {
                    let members = class.members();
                    let here = members.filter(|proxy| !lost.contains(&*proxy.id.name));
                    here.map(move |proxy| {
                        Arc::new(Endpoint {
                            address: proxy.address.clone(),
                            port,
                            tags: tags.into(),
                            dataplane: Arc::from(proxy.id.name.as_str()),
                        })
                    })
                })
            })
            .collect();
        endpoints.sort();
        Service {
            name: Arc::from(service),
            inbounds: endpoints.len(),
            endpoints,
            protocol: None,
        }
    }

    /// Clients whose outbounds lead to gateways of this mesh.
    pub(in crate::index) fn touch_clients_of(&self, mesh: &str, touched: &mut AffectedProxies) {
        let clients = self.clients().filter(|(id, client)| {
            client.has_names || {
                let client = client.unpack(id.clone());
                let mut named = client.named();
                named.any(|(_, other)| other == Some(mesh))
            }
        });
        touched.sidecars.extend(clients.map(|(id, _)| id));
    }

    /// All clients.
    pub(in crate::index) fn touch_clients(&self, touched: &mut AffectedProxies) {
        touched.sidecars.extend(self.clients().map(|(id, _)| id));
    }

    /// Clients that a service's endpoints are of interest to. A TrafficRoute may lead any of them to what it names.
    pub(super) fn touch_clients_for(&self, service: &str, touched: &mut AffectedProxies) {
        if self.routed_to().any(|routed| *routed == *service) {
            self.touch_clients(touched);
            return;
        }
        let clients = self.audience.of(service).map(|name| self.id(name));
        touched.sidecars.extend(clients);
    }

    fn clients(&self) -> impl Iterator<Item = (ProxyId, &PackedSidecar)> {
        let sidecars = self.tables.dataplanes.sidecars();
        let clients = sidecars.filter(|(_, sidecar)| sidecar.is_client);
        clients.map(|(name, client)| (self.id(name), client))
    }
}

/// Gateways that a client names in other meshes, by mesh.
fn across(
    named: &BTreeSet<(&str, &str)>,
    own: &UpstreamView,
    around: &CrossMeshContext,
    open_gateways: &OpenGateways<'_>,
) -> BTreeMap<Arc<str>, CrossMeshGateways> {
    let mut found: BTreeMap<Arc<str>, CrossMeshGateways> = BTreeMap::new();
    for &(service, mesh) in named {
        let across = found
            .entry(Arc::from(mesh))
            .or_insert_with_key(|mesh| CrossMeshGateways {
                reach: UpstreamView {
                    mesh: Arc::new(MeshSettings {
                        name: mesh.clone(),
                        spec: own.mesh.spec.clone(),
                    }),
                    services: OrdMap::new(),
                    departed: OrdMap::new(),
                    externals: BTreeMap::new(),
                    elsewhere: OrdMap::new(),
                    secrets: BTreeMap::new(),
                    ..own.clone()
                },
                ca: around.cas.get(&**mesh).cloned(),
            });
        let name: Arc<str> = Arc::from(service);
        let reach = &mut across.reach;
        let here = open_gateways(mesh, service).map(Arc::new);
        reach.services.extend(here.map(|here| (name.clone(), here)));
        let open = around.elsewhere(mesh, service).and_then(|all| {
            let remotes = all.remotes.iter();
            // Others of the service are for their own mesh alone.
            let open = remotes.filter(|remote| remote.tags.contains_key(tags::MESH));
            let remotes: Vec<_> = open.cloned().collect();
            (!remotes.is_empty()).then(|| Arc::new(RemoteService { remotes }))
        });
        reach.elsewhere.extend(open.map(|open| (name, open)));
    }
    found
}
