//! The mesh index: tables by kind, and for each class of builtin gateways what it is bound to. Changed in place, in
//! proportion to the change.
//!
//! It finds who may need new configuration; what that configuration is, it does not know.

mod apply;
mod available_services;
mod contents;
mod dataplane;
mod disconnected;
mod egress;
mod external;
mod gateway;
mod group;
mod hostnames;
mod ingress;
mod instance;
mod lookup;
mod mesh;
mod mesh_service;
mod opaque;
mod port_conflicts;
mod protocol_cache;
mod route;
mod service;
mod tables;
mod tunnel;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use torii_proto::kuma::mesh::v1alpha1::zone_ingress::AvailableService;
use torii_resource::{Kind, Resource, ResourceKey, kinds};

use crate::model::{IndexedEgress, ProxyId, ZoneProxy};
use crate::view::{
    EgressView, GatewayView, HostAddresses, IngressView, MissingSecretPolicy, SidecarView,
};

use apply::split;
use available_services::AvailableServices;
use contents::Contents;
use hostnames::MeshHostnames;
pub use hostnames::UnresolvedReason;
use ingress::{IngressRoutes, Ingresses};
pub use instance::Instance;
use mesh::MeshIndex;
use opaque::OpaquePolicies;
use port_conflicts::GatewaysByAddress;
pub use port_conflicts::PortConflict;
use tables::CrossMeshContext;

/// Proxies that a batch of changes concerns. No builtin gateway is in both `proxies` and `gone`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AffectedProxies {
    /// Builtin gateways whose view may have changed; new ones included.
    pub proxies: BTreeSet<ProxyId>,
    /// Proxies that are no builtin gateways any more, and other proxies that are not there any more.
    pub gone: BTreeSet<ProxyId>,
    /// Other proxies whose view may have changed, ingresses and egresses among them.
    pub sidecars: BTreeSet<ProxyId>,
    /// [`Index::problems`] says something else than before.
    pub problems: bool,
}

impl AffectedProxies {
    /// True when nobody is concerned.
    pub fn is_empty(&self) -> bool {
        self.proxies.is_empty() && self.gone.is_empty() && self.sidecars.is_empty()
    }

    fn changed(&mut self, id: ProxyId) {
        self.gone.remove(&id);
        self.proxies.insert(id);
    }

    fn removed(&mut self, id: ProxyId) {
        self.proxies.remove(&id);
        self.gone.insert(id);
    }
}

/// A resource that has no effect: the index could not read it, or does not use its kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedResource {
    /// The resource.
    pub key: ResourceKey,
    /// Why, and what to do.
    pub reason: String,
    /// Whether it is whole, and only its kind is of no use here.
    pub readable: bool,
}

/// A MeshGateway that selects a proxy which uses another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowedGateway {
    /// The one that is not served.
    pub gateway: ResourceKey,
    /// The one that is served in its place.
    pub by: ResourceKey,
    /// A proxy that both select.
    pub proxy: ProxyId,
    /// Whether both select it equally specifically, so that the newer one, or the first by name, won.
    pub by_chance: bool,
}

/// The index of all meshes of a zone.
pub struct Index {
    meshes: BTreeMap<String, MeshIndex>,
    egresses: BTreeMap<String, IndexedEgress>,
    ingresses: Ingresses,
    offers: AvailableServices,
    around: CrossMeshContext,
    names: MeshHostnames,
    problems: BTreeMap<ResourceKey, String>,
    carried: OpaquePolicies,
    places: GatewaysByAddress,
    /// Resources that egresses may depend on: nearly all.
    beyond: Contents,
    /// Specs of last good versions.
    stand_ins: BTreeMap<ResourceKey, Bytes>,
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index")
            .field("zone", &self.around.zone)
            .field("meshes", &self.meshes.keys())
            .field("problems", &self.problems)
            .finish_non_exhaustive()
    }
}

impl Index {
    /// An empty index of this zone. An empty name: no zones (offline use).
    pub fn new(zone: &str) -> Self {
        Self {
            meshes: BTreeMap::new(),
            egresses: BTreeMap::new(),
            ingresses: Ingresses::default(),
            offers: AvailableServices::default(),
            around: CrossMeshContext {
                zone: Arc::from(zone),
                egresses: Arc::default(),
                hosts: Arc::default(),
                ways: IngressRoutes::default(),
                cas: BTreeMap::new(),
                absent: MissingSecretPolicy::Missing,
                ranges: Arc::default(),
            },
            names: MeshHostnames::default(),
            problems: BTreeMap::new(),
            carried: OpaquePolicies::default(),
            places: GatewaysByAddress::default(),
            beyond: Contents::default(),
            stand_ins: BTreeMap::new(),
        }
    }

    /// The same, with placeholders for secrets that are not there: for offline use.
    #[must_use]
    pub fn with_placeholders(mut self) -> Self {
        self.around.absent = MissingSecretPolicy::Placeholder;
        self
    }

    /// Applies changes in their order: `None` is a removal. Kinds that the index does not read are passed over.
    pub fn apply(
        &mut self,
        changes: impl IntoIterator<Item = (ResourceKey, Option<Arc<Resource>>)>,
    ) -> AffectedProxies {
        self.apply_with([], changes)
    }

    /// Applies changes together with those of last good versions, which are served where the present one is at fault
    /// ([`IndexedRoute::served`], [`SecretData::stand_in`]): specs by key; `None`: there is none any more. Which are kept, and until
    /// when, whoever owns the resources decides.
    ///
    /// [`IndexedRoute::served`]: crate::IndexedRoute::served
    /// [`SecretData::stand_in`]: crate::SecretData::stand_in
    pub fn apply_with(
        &mut self,
        stand_ins: impl IntoIterator<Item = (ResourceKey, Option<Bytes>)>,
        changes: impl IntoIterator<Item = (ResourceKey, Option<Arc<Resource>>)>,
    ) -> AffectedProxies {
        let mut touched = AffectedProxies::default();
        // A resource may get another one, or lose it, without a change of its own.
        let others = self.put_stand_ins(stand_ins);
        let mut beyond = !others.is_empty();
        let others = others.into_iter().map(|one| (one.key.clone(), Some(one)));
        for (key, resource) in others.chain(changes) {
            // An egress leads to nothing that a Dataplane has, and names that are made of its tags are known to `apply_to_mesh`; of
            // ZoneIngresses the ways count, which `put_ingress` knows.
            let apart = [
                kinds::Dataplane::DESCRIPTOR.name,
                kinds::ZoneIngress::DESCRIPTOR.name,
            ];
            beyond |=
                !apart.contains(&key.kind.as_str()) && self.beyond.put(&key, resource.as_ref());
            self.apply_one(&key, resource.as_deref(), &mut touched);
        }
        for mesh in self.meshes.values_mut() {
            mesh.settle();
        }
        self.settle_offers(&mut touched);
        if beyond {
            self.touch_egresses(&mut touched);
        }
        self.settle_names(&mut touched);
        touched
    }

    /// Makes the index hold exactly these resources. Who sees no difference is not touched.
    pub fn replace(
        &mut self,
        resources: impl IntoIterator<Item = Arc<Resource>>,
    ) -> AffectedProxies {
        self.replace_with([], resources)
    }

    /// Makes the index hold exactly these resources and last good versions: see [`Self::apply_with`].
    pub fn replace_with(
        &mut self,
        stand_ins: impl IntoIterator<Item = (ResourceKey, Bytes)>,
        resources: impl IntoIterator<Item = Arc<Resource>>,
    ) -> AffectedProxies {
        let stand_ins = stand_ins.into_iter().map(|(key, spec)| (key, Some(spec)));
        let mut versions: BTreeMap<ResourceKey, Option<Bytes>> = self
            .stand_ins
            .keys()
            .map(|key| (key.clone(), None))
            .collect();
        versions.extend(stand_ins);
        let resources: BTreeMap<ResourceKey, Arc<Resource>> = resources
            .into_iter()
            .map(|resource| (resource.key.clone(), resource))
            .collect();
        let mut stale: BTreeSet<ResourceKey> = self.problems.keys().cloned().collect();
        self.carried.keys(&mut stale);
        stale.extend(self.names.keys());
        // Also of kinds that nothing else here reads: a deleted secret would stay in memory.
        stale.extend(self.beyond.keys().cloned());
        for (mesh, index) in &self.meshes {
            index.keys(mesh, &mut stale);
        }
        let egresses = self.egresses.keys();
        stale.extend(egresses.map(|name| ResourceKey::of::<kinds::ZoneEgress>("", name)));
        let ingresses = self.ingresses.names();
        stale.extend(ingresses.map(|name| ResourceKey::of::<kinds::ZoneIngress>("", name)));
        stale.retain(|key| !resources.contains_key(key));
        let removals = stale.into_iter().map(|key| (key, None));
        self.apply_with(
            versions,
            removals.chain(
                resources
                    .into_iter()
                    .map(|(key, resource)| (key, Some(resource))),
            ),
        )
    }

    /// Takes these for the addresses of host names.
    pub fn resolve(&mut self, addresses: HostAddresses) -> AffectedProxies {
        let mut touched = AffectedProxies::default();
        if *self.around.hosts != addresses {
            self.around.hosts = Arc::new(addresses);
            for index in self.meshes.values_mut() {
                index.hosts_changed(&mut touched);
            }
            self.touch_ingresses(&mut touched);
            self.touch_egresses(&mut touched);
        }
        touched
    }

    /// All builtin gateway proxies, in order.
    pub fn proxies(&self) -> impl Iterator<Item = &ProxyId> {
        self.meshes.values().flat_map(MeshIndex::proxies)
    }

    /// View of a builtin gateway, which a generator reads; none when this proxy is no builtin gateway of this zone.
    pub fn view(&self, id: &ProxyId) -> Option<GatewayView> {
        self.meshes.get(&id.mesh)?.view(&id.name, &self.around)
    }

    /// View of any other proxy of a mesh, which a generator reads; none when this is a builtin gateway, or no proxy of this
    /// zone.
    pub fn sidecar(&self, id: &ProxyId) -> Option<SidecarView> {
        let open_gateways =
            |mesh: &str, service: &str| Some(self.meshes.get(mesh)?.open_gateways(service));
        let names = self.names.of(&id.mesh);
        let mesh = self.meshes.get(&id.mesh)?;
        mesh.sidecar(&id.name, &self.around, &open_gateways, names)
    }

    /// Why a proxy does not know a name, which is in lower case and not in its view; none: nobody wants it.
    pub fn name_absence(&self, id: &ProxyId, name: &str) -> Option<UnresolvedReason> {
        self.names
            .absence(&id.mesh, name, &self.meshes, &self.around)
    }

    /// View of an ingress of the zone, which a generator reads; none when this is none.
    pub fn ingress(&self, id: &ProxyId) -> Option<IngressView> {
        let proxy = self.own_ingress(id)?.clone();
        Some(IngressView {
            zone: self.around.zone.clone(),
            home: proxy.home(),
            proxy,
            hosts: self.around.hosts.clone(),
            egresses: self.around.egresses.clone(),
            meshes: self.offers.iter().cloned().collect(),
            tunnels: self.ingresses.tunnels(&id.name).cloned(),
            advertised: self.ingresses.is_advertised(&id.name),
        })
    }

    /// View of an egress of the zone, which a generator reads; none when this is none.
    pub fn egress(&self, id: &ProxyId) -> Option<EgressView> {
        let proxy = self.own_egress(id)?.clone();
        let meshes = self.meshes.values();
        let meshes = meshes.filter_map(|mesh| mesh.egress(&proxy, &self.around));
        Some(EgressView {
            meshes: meshes.collect(),
            proxy,
        })
    }

    /// The egresses of the zone.
    pub fn egresses(&self) -> impl Iterator<Item = &ProxyId> {
        self.egresses.values().map(|egress| &egress.proxy.id)
    }

    /// Services that the zone announces to other zones. Nothing is known as long as it has no ingress.
    pub fn available(&self) -> Vec<AvailableService> {
        self.offers.available()
    }

    /// Whether this is a proxy of the zone that is no builtin gateway.
    pub fn has_sidecar(&self, id: &ProxyId) -> bool {
        if id.is_of_zone() {
            return self.own_ingress(id).is_some() || self.own_egress(id).is_some();
        }
        let mesh = self.meshes.get(&id.mesh);
        mesh.is_some_and(|mesh| mesh.has_sidecar(&id.name))
    }

    /// Whether proxies of this mesh are in the zone.
    pub fn has_proxies(&self, mesh: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(MeshIndex::has_proxies)
    }

    /// Whether the mesh of a proxy is there; that of a proxy which is of no mesh is.
    pub fn has_mesh_of(&self, id: &ProxyId) -> bool {
        let mesh = self.meshes.get(&id.mesh);
        id.is_of_zone() || mesh.is_some_and(MeshIndex::is_there)
    }

    /// Whether proxies are in a mesh that is not there.
    pub fn lacks_a_mesh(&self) -> bool {
        let mut meshes = self.meshes.values();
        meshes.any(|mesh| mesh.has_proxies() && !mesh.is_there())
    }

    /// Whether there are gateways of this shape.
    pub fn has_class(&self, mesh: &str, shape: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(|mesh| mesh.has_class(shape))
    }

    /// Whether proxies of this mesh prove themselves to each other.
    pub fn has_mtls(&self, mesh: &str) -> bool {
        let mesh = self.meshes.get(mesh);
        mesh.is_some_and(MeshIndex::has_mtls)
    }

    /// The resources that could not be read, in order of key; then the policies whose kinds are not applied.
    pub fn problems(&self) -> impl Iterator<Item = UnusedResource> {
        let unreadable = self.problems.iter().map(|(key, reason)| UnusedResource {
            key: key.clone(),
            reason: reason.clone(),
            readable: false,
        });
        unreadable.chain(self.carried.problems())
    }

    /// MeshGateways that are not served because of others, in order of mesh and name.
    pub fn overshadowed(&self) -> impl Iterator<Item = &ShadowedGateway> {
        self.meshes.values().flat_map(MeshIndex::overshadowed)
    }
}

impl Index {
    /// Takes these for last good versions; returns the resources that have another one now.
    fn put_stand_ins(
        &mut self,
        versions: impl IntoIterator<Item = (ResourceKey, Option<Bytes>)>,
    ) -> Vec<Arc<Resource>> {
        let mut others = Vec::new();
        for (key, version) in versions {
            let known = match version.clone() {
                Some(version) => self.stand_ins.insert(key.clone(), version),
                None => self.stand_ins.remove(&key),
            };
            if known != version {
                others.extend(self.beyond.get(&key).cloned());
            }
        }
        others
    }

    fn own_ingress(&self, id: &ProxyId) -> Option<&Arc<ZoneProxy>> {
        let known = id.is_ingress().then_some(&self.ingresses);
        known?.own(&id.name, &self.around.zone)
    }

    fn own_egress(&self, id: &ProxyId) -> Option<&Arc<ZoneProxy>> {
        let known = id.is_egress().then_some(&self.egresses);
        Some(&known?.get(&id.name)?.proxy)
    }

    fn touch_egresses(&self, touched: &mut AffectedProxies) {
        touched.sidecars.extend(self.egresses().cloned());
    }

    /// Brings what the ingresses lead to up to date, if there are any.
    fn settle_offers(&mut self, touched: &mut AffectedProxies) {
        if self.ingresses.all_own(&self.around.zone).next().is_none() {
            self.offers = AvailableServices::default();
        } else if self.offers.settle(&self.meshes, &self.around) {
            self.touch_ingresses(touched);
        }
    }

    /// Brings names up to date, if anything that gives them has changed.
    fn settle_names(&mut self, touched: &mut AffectedProxies) {
        let ranges = self.names.ranges();
        if *self.around.ranges != *ranges {
            self.around.ranges = Arc::new(ranges.clone());
            for index in self.meshes.values() {
                index.touch_sidecars(touched);
            }
        }
        for (mesh, services) in self.names.settle(&self.meshes, &self.around) {
            if let Some(index) = self.meshes.get(&mesh) {
                index.names_changed(&services, touched);
            }
        }
    }

    fn touch_ingresses(&self, touched: &mut AffectedProxies) {
        let own = self.ingresses.all_own(&self.around.zone);
        touched
            .sidecars
            .extend(own.map(|ingress| ingress.id.clone()));
    }
}

#[cfg(test)]
mod tests;
