//! The index of one mesh: its tables, its gateway groups, and the reverse indexes between them.
//!
//! The modules `change` and `policies` apply resource changes, and `members` maintains group
//! membership.

mod access;
mod applied;
mod backends;
mod change;
mod dependents;
mod members;
mod outbounds;
mod policies;
mod shadowed;
mod target_refs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use torii_resource::{Kind, ResourceKey, kinds};

use crate::index::AffectedProxies;
use crate::index::ShadowedGateway;
use crate::index::addresses::AddressTable;
use crate::index::context::CrossMeshContext;
use crate::index::group::GatewayGroup;
use crate::index::hostnames::{AllocatedHostnames, HostnameChanges};
use crate::index::lookup::TagIndex;
use crate::index::port_conflicts::GatewayAddressChange;
use crate::index::tables::Tables;
use crate::model::{GatewayProxy, ProxyId, SecretData, SidecarProxy};
use crate::protocol::Protocol;
use crate::view::{GatewayView, SidecarView};

pub(super) use crate::index::service_users::set_service_user;
pub(super) use applied::SidecarInputs;
use backends::BackendChanges;
use dependents::ServiceDependents;
use members::invalidate_groups;
pub(super) use outbounds::CrossMeshLookup;
use target_refs::TargetRefState;

type DecodeResult = Result<(), prost::DecodeError>;

/// The index of one mesh.
#[derive(Clone, Debug)]
pub(super) struct MeshIndex {
    tables: Tables,
    /// Gateway proxies, each with the name of its group.
    proxies: BTreeMap<Arc<str>, (Arc<GatewayProxy>, Arc<str>)>,
    groups: BTreeMap<Arc<str>, GatewayGroup>,
    /// Proxies that disconnected without deregistering.
    pub(super) disconnected: BTreeSet<Arc<str>>,
    /// Groups by proxy tags, for MeshGateway changes.
    by_proxy_tags: TagIndex,
    /// Groups by merged listener tags, for route changes.
    by_listener_tags: TagIndex,
    /// Groups by the services that they use, for endpoint changes.
    groups_by_service: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// Sidecars by the services that they may send to.
    dependents: ServiceDependents,
    /// The targetRef policies of each sidecar.
    target_refs: TargetRefState,
    backend_changes: BackendChanges,
    /// The addresses, other than VIPs, that sidecars route.
    addresses: AddressTable,
    /// Incremented whenever a cross-mesh gateway changes.
    cross_mesh_version: u64,
    /// Hostname changes that have not been taken yet.
    hostname_changes: HostnameChanges,
    /// Computed lazily. Reset when a MeshGateway, a group or the first member of a group changes.
    shadowed: OnceLock<Vec<ShadowedGateway>>,
    /// Gateway address changes that have not been taken yet.
    address_changes: Vec<GatewayAddressChange>,
}

impl MeshIndex {
    pub(super) fn new(mesh: &str, context: &CrossMeshContext) -> Self {
        let mut index = Self {
            tables: Tables::new(mesh, &context.zone),
            target_refs: TargetRefState::default(),
            proxies: BTreeMap::new(),
            groups: BTreeMap::new(),
            disconnected: BTreeSet::new(),
            by_proxy_tags: TagIndex::default(),
            by_listener_tags: TagIndex::default(),
            groups_by_service: BTreeMap::new(),
            dependents: ServiceDependents::default(),
            backend_changes: BackendChanges::default(),
            addresses: AddressTable::default(),
            cross_mesh_version: 0,
            hostname_changes: HostnameChanges::default(),
            shadowed: OnceLock::new(),
            address_changes: Vec::new(),
        };
        index.invalidate_addresses(context.kubernetes_services.services());
        index
    }

    pub(super) fn group(&self, name: &str) -> Option<&GatewayGroup> {
        self.groups.get(name)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &GatewayGroup> {
        self.groups.values()
    }

    /// Returns whether the top-level reference of a targetRef policy selects any sidecar.
    pub(super) fn selects_sidecar(&self, policy: &ResourceKey) -> bool {
        self.target_refs.sidecar_counts.contains_key(policy)
    }

    pub(super) fn take_address_changes(&mut self) -> Vec<GatewayAddressChange> {
        std::mem::take(&mut self.address_changes)
    }

    pub(super) fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Returns all builtin gateway proxies, sorted.
    pub(super) fn proxies(&self) -> impl Iterator<Item = &ProxyId> {
        self.proxies.values().map(|(proxy, _)| &proxy.id)
    }

    pub(super) fn view(&self, name: &str, context: &CrossMeshContext) -> Option<GatewayView> {
        let (proxy, group) = self.proxies.get(name)?;
        Some(self.groups.get(group)?.view(proxy, &self.tables, context))
    }

    /// Returns the group of a builtin gateway.
    pub(super) fn group_of(&self, name: &str) -> Option<&GatewayGroup> {
        self.groups.get(&self.proxies.get(name)?.1)
    }

    pub(super) fn sidecar_view(
        &self,
        name: &str,
        context: &CrossMeshContext,
        cross_mesh_gateways: &CrossMeshLookup<'_>,
        hostnames: Option<&AllocatedHostnames>,
    ) -> Option<SidecarView> {
        let mesh = self.tables.settings();
        let proxy = Arc::new(self.with_resolved_outbounds(self.dataplane(name)?));
        Some(SidecarView {
            outbound: self.outbound_view(&proxy, context, cross_mesh_gateways, hostnames),
            proxy,
            ca: context.cas.get(&*mesh.name).cloned(),
            missing_secrets: context.missing_secrets,
            vip_cidrs: context.vip_cidrs.clone(),
            access: self.tables.access.mesh.clone(),
            mesh,
            zone: context.zone.clone(),
            matched: self.target_refs.of_sidecar(name),
            otlp_backends: self.tables.otlp_backends.clone(),
            policies: self.tables.policies.clone(),
        })
    }

    /// Returns the proxy with this name, unless it is a builtin gateway.
    pub(super) fn dataplane(&self, name: &str) -> Option<SidecarProxy> {
        Some(self.tables.dataplanes.sidecar(name)?.unpack(self.id(name)))
    }

    /// Returns the id of the proxy `name` in this mesh.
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

    /// Returns whether the proxy is a cross-mesh gateway.
    pub(super) fn is_cross_mesh_gateway(&self, name: &str) -> bool {
        let group = self
            .proxies
            .get(name)
            .map(|(_, group)| group)
            .and_then(|group| self.groups.get(group));
        group.is_some_and(GatewayGroup::is_cross_mesh)
    }

    pub(super) fn has_group(&self, name: &str) -> bool {
        self.groups.contains_key(name)
    }

    /// Returns whether the Mesh resource itself exists, not just resources in that mesh.
    pub(super) fn exists(&self) -> bool {
        self.tables.settings.is_some()
    }

    pub(super) fn has_mtls(&self) -> bool {
        let settings = self.tables.settings.as_ref();
        settings.is_some_and(|settings| settings.mtls().is_some())
    }

    /// Returns a counter that changes whenever a cross-mesh gateway changes.
    pub(super) fn cross_mesh_version(&self) -> u64 {
        self.cross_mesh_version
    }

    /// Takes the hostnames that may have changed since the last call, including cross-mesh
    /// hostnames.
    pub(super) fn take_hostname_changes(&mut self) -> HostnameChanges {
        std::mem::take(&mut self.hostname_changes)
    }

    /// Returns the certificates of the mesh's CA.
    pub(super) fn ca(&self) -> Option<Arc<SecretData>> {
        self.tables.ca()
    }

    /// Invalidates the proxies that depend on state outside the mesh: the zone egresses if `egress`
    /// is true, otherwise the CAs of other meshes.
    pub(super) fn context_changed(&mut self, egress: bool, affected: &mut AffectedProxies) {
        if !egress {
            self.invalidate_clients(affected);
            invalidate_groups(&mut self.groups, GatewayGroup::is_cross_mesh, affected);
        } else if self.tables.settings().uses_zone_egress() {
            self.invalidate_clients(affected);
            invalidate_groups(&mut self.groups, |_| true, affected);
        } else if self.tables.mesh_services.has_externals() {
            self.invalidate_clients(affected);
        }
    }

    /// Invalidates all gateways after the drain of the zone changed.
    pub(super) fn drain_changed(&mut self, affected: &mut AffectedProxies) {
        invalidate_groups(&mut self.groups, |_| true, affected);
    }

    /// Invalidates all clients and gateways after resolved host addresses changed.
    pub(super) fn hosts_changed(&mut self, affected: &mut AffectedProxies) {
        self.invalidate_clients(affected);
        invalidate_groups(&mut self.groups, |_| true, affected);
    }

    /// Records that a service lost its last instance, in this zone or in other zones.
    pub(super) fn record_removed_service(
        &mut self,
        service: &Arc<str>,
        protocol: Option<Protocol>,
    ) {
        let evicted = self.tables.last_protocols.put(service, protocol);
        self.hostname_changes.add_services(&evicted);
        self.invalidate_addresses(&evicted);
    }

    /// Marks the addresses of `services` for recomputation at the end of the batch.
    pub(super) fn invalidate_addresses<'a>(
        &mut self,
        services: impl IntoIterator<Item = &'a Arc<str>>,
    ) {
        for service in services {
            self.addresses.invalidate(service.clone());
        }
    }

    /// Invalidates the proxies that can reach other zones, after the number of remote ingress
    /// addresses changed.
    pub(super) fn ingress_routes_changed(&mut self, affected: &mut AffectedProxies) {
        if self.has_mtls() {
            self.hosts_changed(affected);
        }
    }

    /// Returns whether any application in the mesh uses VIPs.
    pub(super) fn uses_vips(&self) -> bool {
        self.dependents.uses_vips()
    }

    /// Invalidates the sidecars that may use `services`, after their hostnames or addresses changed.
    pub(super) fn hostnames_changed(
        &self,
        services: &BTreeSet<Arc<str>>,
        affected: &mut AffectedProxies,
    ) {
        if services.is_empty() {
            return;
        }
        let unrestricted = self.dependents.unrestricted();
        let explicit = services
            .iter()
            .flat_map(|service| self.dependents.explicit(service));
        let vip_users = unrestricted.chain(explicit).filter(|name| {
            let sidecar = self.tables.dataplanes.sidecar(name);
            sidecar.is_some_and(|sidecar| sidecar.uses_vips)
        });
        affected
            .sidecars
            .extend(vip_users.map(|name| self.id(name)));
    }

    /// Finishes a batch of changes.
    pub(super) fn finish_batch(
        &mut self,
        context: &CrossMeshContext,
        affected: &mut AffectedProxies,
    ) {
        self.refresh_target_refs(affected);
        self.refresh_backends(context, affected);
        self.tables.services.update_snapshot();
        let services = self.addresses.refresh(&self.tables, context);
        self.hostnames_changed(&services, affected);
    }

    /// Invalidates the proxies that use the mesh's own CA.
    pub(super) fn ca_changed(&mut self, affected: &mut AffectedProxies) {
        self.invalidate_sidecars(affected);
        invalidate_groups(&mut self.groups, |_| true, affected);
    }

    /// Adds the keys of all resources in the tables.
    pub(super) fn collect_keys(&self, mesh: &str, keys: &mut BTreeSet<ResourceKey>) {
        let tables = &self.tables;
        add_keys::<kinds::Dataplane>(mesh, tables.dataplanes.names(), keys);
        add_keys::<kinds::MeshGateway>(mesh, tables.gateways.names(), keys);
        add_keys::<kinds::MeshGatewayRoute>(mesh, tables.routes.names(), keys);
        add_keys::<kinds::ExternalService>(mesh, tables.externals.names(), keys);
        add_keys::<kinds::Secret>(mesh, tables.secrets.keys(), keys);
        keys.extend(tables.mesh_services.keys().cloned());
        keys.extend(tables.access.mesh.unimplemented.keys().cloned());
        keys.extend(tables.target_refs.keys().cloned());
        keys.extend(tables.otlp_backends.keys().cloned());
        keys.extend(tables.policies.iter().map(|policy| policy.key().clone()));
        if tables.settings.is_some() {
            keys.insert(ResourceKey::of::<kinds::Mesh>("", mesh));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }
}

fn is_kind<K: Kind>(kind: &str) -> bool {
    kind == K::DESCRIPTOR.name
}

fn add_keys<'a, K: Kind>(
    mesh: &str,
    names: impl Iterator<Item = &'a Arc<str>>,
    keys: &mut BTreeSet<ResourceKey>,
) {
    keys.extend(names.map(|name| ResourceKey::of::<K>(mesh, name)));
}
