//! Index of one mesh: its tables, the classes of its gateways, and the reverse look-ups between them.
//!
//! What a change does is in `change` and `policies`, who is in which class in `members`.

mod change;
mod dependents;
mod members;
mod outbounds;
mod policies;
mod shadowed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use torii_resource::{Kind, ResourceKey, kinds};

use crate::index::AffectedProxies;
use crate::index::ShadowedGateway;
use crate::index::group::GatewayGroup;
use crate::index::hostnames::{AllocatedHostnames, NameChanges};
use crate::index::lookup::TagIndex;
use crate::index::port_conflicts::GatewayAddressChange;
use crate::index::tables::{CrossMeshContext, Tables};
use crate::model::{GatewayProxy, ProxyId, SecretData, SidecarProxy};
use crate::protocol::Protocol;
use crate::view::{GatewayView, SidecarView};

use dependents::ServiceDependents;
use members::touch_where;
pub(super) use outbounds::OpenGateways;

type Decoded = Result<(), prost::DecodeError>;

/// Everything of one mesh.
#[derive(Debug)]
pub(super) struct MeshIndex {
    tables: Tables,
    /// Gateway proxies, each with the name of its class.
    proxies: BTreeMap<Arc<str>, (Arc<GatewayProxy>, Arc<str>)>,
    classes: BTreeMap<Arc<str>, GatewayGroup>,
    /// Proxies that were lost.
    pub(super) lost: BTreeSet<Arc<str>>,
    /// Classes by their own tags: for changed MeshGateways.
    by_proxy_tags: TagIndex,
    /// Classes by the merged tags of their listeners: for changed routes.
    by_listener_tags: TagIndex,
    /// Classes by the services that they use: for changed endpoints.
    users: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Proxies beside applications by the services that they may send to.
    audience: ServiceDependents,
    /// Number of changes of gateways that are open to other meshes.
    open_changes: u64,
    /// Changes of names, and of what gives them, since somebody asked.
    name_changes: NameChanges,
    /// Found when somebody looks, and for as long as MeshGateways, classes and the first member of each stay the same.
    overshadowed: OnceLock<Vec<ShadowedGateway>>,
    /// Gateways that came and went since somebody asked.
    moves: Vec<GatewayAddressChange>,
}

impl MeshIndex {
    pub(super) fn new(mesh: &str) -> Self {
        Self {
            tables: Tables::new(mesh),
            proxies: BTreeMap::new(),
            classes: BTreeMap::new(),
            lost: BTreeSet::new(),
            by_proxy_tags: TagIndex::default(),
            by_listener_tags: TagIndex::default(),
            users: BTreeMap::new(),
            audience: ServiceDependents::default(),
            open_changes: 0,
            name_changes: NameChanges::default(),
            overshadowed: OnceLock::new(),
            moves: Vec::new(),
        }
    }

    pub(super) fn class(&self, name: &str) -> Option<&GatewayGroup> {
        self.classes.get(name)
    }

    pub(super) fn take_moves(&mut self) -> Vec<GatewayAddressChange> {
        std::mem::take(&mut self.moves)
    }

    /// Tables of the mesh.
    pub(super) fn tables(&self) -> &Tables {
        &self.tables
    }

    /// All builtin gateway proxies, in order.
    pub(super) fn proxies(&self) -> impl Iterator<Item = &ProxyId> {
        self.proxies.values().map(|(proxy, _)| &proxy.id)
    }

    pub(super) fn view(&self, name: &str, around: &CrossMeshContext) -> Option<GatewayView> {
        let (proxy, class) = self.proxies.get(name)?;
        Some(self.classes.get(class)?.view(proxy, &self.tables, around))
    }

    pub(super) fn sidecar(
        &self,
        name: &str,
        around: &CrossMeshContext,
        open_gateways: &OpenGateways<'_>,
        names: Option<&AllocatedHostnames>,
    ) -> Option<SidecarView> {
        let mesh = self.tables.settings();
        let proxy = Arc::new(self.dataplane(name)?);
        Some(SidecarView {
            client: self.client(&proxy, around, open_gateways, names),
            proxy,
            ca: around.cas.get(&*mesh.name).cloned(),
            absent: around.absent,
            ranges: around.ranges.clone(),
            mesh,
            policies: self.tables.policies.clone(),
        })
    }

    /// A proxy that is no builtin gateway.
    pub(super) fn dataplane(&self, name: &str) -> Option<SidecarProxy> {
        Some(self.tables.dataplanes.sidecar(name)?.unpack(self.id(name)))
    }

    /// The id of a proxy of this mesh.
    pub(super) fn id(&self, name: &str) -> ProxyId {
        ProxyId {
            mesh: self.tables.mesh.to_string(),
            name: name.to_owned(),
        }
    }

    pub(super) fn has_sidecar(&self, name: &str) -> bool {
        self.tables.dataplanes.sidecar(name).is_some()
    }

    pub(super) fn has_proxies(&self) -> bool {
        !self.tables.dataplanes.is_empty()
    }

    /// Whether it is a gateway that is open to all meshes.
    pub(super) fn is_open(&self, name: &str) -> bool {
        let class = self.proxies.get(name).map(|(_, class)| class);
        let class = class.and_then(|class| self.classes.get(class));
        class.is_some_and(GatewayGroup::crosses_meshes)
    }

    pub(super) fn has_class(&self, name: &str) -> bool {
        self.classes.contains_key(name)
    }

    /// Whether there is the Mesh itself, and not only what belongs to it.
    pub(super) fn is_there(&self) -> bool {
        self.tables.settings.is_some()
    }

    pub(super) fn has_mtls(&self) -> bool {
        let settings = self.tables.settings.as_ref();
        settings.is_some_and(|settings| settings.mtls().is_some())
    }

    /// Another number whenever gateways that are open to other meshes have changed.
    pub(super) fn open_changes(&self) -> u64 {
        self.open_changes
    }

    /// Takes the names of this mesh, and of those that it gives to all meshes, that may have changed since this was called
    /// last.
    pub(super) fn take_name_changes(&mut self) -> NameChanges {
        std::mem::take(&mut self.name_changes)
    }

    /// The certificates of the mesh's CA.
    pub(super) fn ca(&self) -> Option<Arc<SecretData>> {
        self.tables.ca()
    }

    /// Touches everybody who reads what is around the mesh: `egress`, the ways out of the zone; else other meshes' CAs.
    pub(super) fn surroundings_changed(&mut self, egress: bool, touched: &mut AffectedProxies) {
        if !egress {
            self.touch_clients(touched);
            touch_where(&mut self.classes, GatewayGroup::crosses_meshes, touched);
        } else if self.tables.settings().egress() {
            self.touch_clients(touched);
            touch_where(&mut self.classes, |_| true, touched);
        }
    }

    /// Touches everybody who connects to anything: host names have other addresses.
    pub(super) fn hosts_changed(&mut self, touched: &mut AffectedProxies) {
        self.touch_clients(touched);
        touch_where(&mut self.classes, |_| true, touched);
    }

    /// Nobody has a service any more: in the zone, or in others.
    pub(super) fn departed(&mut self, service: &Arc<str>, spoke: Option<Protocol>) {
        let forgotten = self.tables.departed.put(service, spoke);
        self.name_changes.services(&forgotten);
    }

    /// Touches everybody who may reach other zones: there are more or fewer ways into them.
    pub(super) fn ways_changed(&mut self, touched: &mut AffectedProxies) {
        if self.has_mtls() {
            self.hosts_changed(touched);
        }
    }

    /// Whether applications use virtual addresses.
    pub(super) fn uses_names(&self) -> bool {
        self.audience.uses_names()
    }

    /// Other names or addresses lead to these services: everybody who may use them.
    pub(super) fn names_changed(
        &self,
        services: &BTreeSet<Arc<str>>,
        touched: &mut AffectedProxies,
    ) {
        let of_all = self.audience.of_all().filter(|_| !services.is_empty());
        let some = services.iter();
        let some = some.flat_map(|service| self.audience.naming(service));
        let named = of_all.chain(some).filter(|name| {
            let sidecar = self.tables.dataplanes.sidecar(name);
            sidecar.is_some_and(|sidecar| sidecar.has_names)
        });
        touched.sidecars.extend(named.map(|name| self.id(name)));
    }

    /// All changes of a batch are there.
    pub(super) fn settle(&mut self) {
        self.tables.services.settle();
    }

    /// Touches everybody who has the mesh's own CA.
    pub(super) fn ca_changed(&mut self, touched: &mut AffectedProxies) {
        self.touch_sidecars(touched);
        touch_where(&mut self.classes, |_| true, touched);
    }

    /// Adds the keys of all that the tables hold.
    pub(super) fn keys(&self, mesh: &str, keys: &mut BTreeSet<ResourceKey>) {
        let tables = &self.tables;
        add::<kinds::Dataplane>(mesh, tables.dataplanes.names(), keys);
        add::<kinds::MeshGateway>(mesh, tables.gateways.names(), keys);
        add::<kinds::MeshGatewayRoute>(mesh, tables.routes.names(), keys);
        add::<kinds::ExternalService>(mesh, tables.externals.names(), keys);
        add::<kinds::Secret>(mesh, tables.secrets.keys(), keys);
        keys.extend(tables.declared.keys().cloned());
        keys.extend(tables.policies.iter().map(|policy| policy.key().clone()));
        if tables.settings.is_some() {
            keys.insert(ResourceKey::of::<kinds::Mesh>("", mesh));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }
}

fn is<K: Kind>(kind: &str) -> bool {
    kind == K::DESCRIPTOR.name
}

fn add<'a, K: Kind>(
    mesh: &str,
    names: impl Iterator<Item = &'a Arc<str>>,
    keys: &mut BTreeSet<ResourceKey>,
) {
    keys.extend(names.map(|name| ResourceKey::of::<K>(mesh, name)));
}
