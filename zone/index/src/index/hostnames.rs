//! The hostnames of each mesh, with their targets and VIPs (names §4.3).
//!
//! Hostnames come from two sources. *Tagged* ones belong to the services in Dataplane tags,
//! ExternalServices, cross-mesh gateways and VirtualOutbounds (`sources`). *Generated* ones come
//! from HostnameGenerators (`generated`). A change marks hostnames as stale (`invalidation`), and a
//! refresh recomputes only those (`allocated`).
//!
//! VIPs are allocated elsewhere. A hostname does not resolve until it has one.

mod allocated;
mod generated;
mod invalidation;
mod sources;
mod unresolved;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::kinds::VirtualOutbound;
use torii_resource::{Resource, ResourceKey};
use torii_vip::{
    ActiveVipCidrs, HostnameTable, InheritedVips, VipLeases, service_lease_name, validation,
};

use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::view::{VipOutbound, VipTarget};

pub(super) use allocated::AllocatedHostnames;
use generated::GeneratedHostnames;
pub(super) use invalidation::HostnameChanges;
use invalidation::{HostnameGroup, HostnameVariants};
use sources::{allocate_offline, is_offline, sources_and_leases};
pub use unresolved::UnresolvedReason;

/// The services whose hostnames or VIPs changed, by mesh.
type ChangedServices = BTreeMap<String, BTreeSet<Arc<str>>>;

/// The VIP leases, and the hostname targets of the meshes that use VIPs.
#[derive(Clone, Debug, Default)]
pub(super) struct MeshHostnames {
    leases: VipLeases,
    /// Changes since the last refresh.
    stale: HostnameChanges,
    /// Spelling variants of the known hostnames.
    variants: HostnameVariants,
    generated: GeneratedHostnames,
    /// Only for meshes in which applications use VIPs.
    by_mesh: BTreeMap<String, AllocatedHostnames>,
}

impl MeshHostnames {
    pub(super) fn new(zone: &str) -> Self {
        Self {
            generated: GeneratedHostnames::new(zone),
            ..Self::default()
        }
    }

    /// Returns why a HostnameGenerator is unusable, if it is.
    pub(super) fn generator_error(&self, name: &str) -> Option<String> {
        self.generated.table.generator_error(name).cloned()
    }

    /// Applies a resource change. Returns whether a lease or the VIP CIDRs changed.
    pub(super) fn apply(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        self.generated.apply(key, resource);
        let before = self.leases.hostname_for_key(key).cloned();
        if !self.leases.apply(key, resource) {
            return false;
        }
        let after = self.leases.hostname_for_key(key).cloned();
        if before.is_none() && after.is_none() {
            // The resource is not a lease, so the CIDRs or the inherited VIPs changed.
            self.stale.add(HostnameChanges::all());
            self.generated.invalidate_all();
        }
        for name in before.iter().chain(&after) {
            self.stale.add_host(name);
            self.generated.invalidate(name);
        }
        true
    }

    /// Returns the keys of the leases, VIP CIDRs, inherited VIPs and HostnameGenerators.
    pub(super) fn keys(&self) -> impl Iterator<Item = ResourceKey> {
        self.leases
            .iter()
            .map(|(address, _)| VipLeases::key(address))
            .chain([ActiveVipCidrs::key(), InheritedVips::key()])
            .chain(self.generated.table.generator_keys())
    }

    /// Returns the active VIP CIDRs.
    pub(super) fn cidrs(&self) -> &ActiveVipCidrs {
        self.leases.cidrs()
    }

    /// Marks hostnames for recomputation.
    pub(super) fn invalidate(&mut self, changes: HostnameChanges) {
        self.stale.add(changes);
    }

    /// Recomputes the stale hostnames. Returns, by mesh, the services whose hostnames or VIPs
    /// changed.
    pub(super) fn refresh(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> ChangedServices {
        // A mesh is computed in full when it starts using VIPs.
        if self.update_vip_meshes(meshes) {
            self.stale = HostnameChanges::all();
            self.generated.invalidate_all();
        }
        let mut changed = self.refresh_tagged(meshes, context);
        self.refresh_generated(meshes, context, &mut changed);
        changed
    }

    /// Keeps an entry for exactly the meshes that use VIPs. Returns whether one was added.
    fn update_vip_meshes(&mut self, meshes: &BTreeMap<String, MeshIndex>) -> bool {
        self.by_mesh
            .retain(|mesh, _| meshes.get(mesh).is_some_and(MeshIndex::uses_vips));
        let known = self.by_mesh.len();
        for (mesh, index) in meshes {
            if !self.by_mesh.contains_key(mesh) && index.uses_vips() {
                self.by_mesh
                    .insert(mesh.clone(), AllocatedHostnames::default());
            }
        }
        self.by_mesh.len() > known
    }

    /// Recomputes the stale hostnames that do not come from HostnameGenerators.
    fn refresh_tagged(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> ChangedServices {
        let stale = std::mem::take(&mut self.stale);
        if stale.is_empty() || self.by_mesh.is_empty() {
            return ChangedServices::new();
        }
        // Without a group, all hostnames are recomputed.
        let group = match stale.hosts() {
            Some(hosts) if !needs_full_refresh(meshes, context) => {
                Some(self.colliding_group(hosts, meshes, context))
            }
            _ => {
                self.variants = all_variants(&self.leases, meshes, context);
                None
            }
        };
        let (sources, leases) = sources_and_leases(&self.leases, meshes, context, group.as_ref());
        let names = group.as_ref().map(|group| &group.names);
        let mut changed = ChangedServices::new();
        for (mesh, allocated) in &mut self.by_mesh {
            let table = sources.hostname_table(mesh);
            let services = allocated.replace(vip_outbounds(&table, &leases), names);
            changed.insert(mesh.clone(), services);
        }
        changed
    }

    /// Recomputes the stale hostnames of HostnameGenerators, and adds their services to `changed`.
    fn refresh_generated(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
        changed: &mut ChangedServices,
    ) {
        let stale = self.generated.take_stale();
        let mut leases = Cow::Borrowed(&self.leases);
        if is_offline(context) {
            let names = stale.iter().map(|(lease, _)| lease.clone()).collect();
            allocate_offline(&mut leases, &names);
        }
        for (lease, mesh) in stale {
            let (Some(allocated), Some(index)) = (self.by_mesh.get_mut(&mesh), meshes.get(&mesh))
            else {
                continue;
            };
            let catalog = &index.tables().catalog;
            let outbound = self.generated.outbound(&lease, &leases, catalog);
            if allocated.all.get(&lease).map(Arc::as_ref) != outbound.as_ref() {
                allocated.put(lease, outbound, changed.entry(mesh).or_default());
            }
        }
    }

    /// Returns the changed `hosts` and those that can collide with them. Records the spellings of
    /// the hosts that exist, and forgets the others.
    fn colliding_group(
        &mut self,
        hosts: &BTreeSet<Arc<str>>,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> HostnameGroup {
        for host in hosts {
            self.variants.add(host);
        }
        let group = self.variants.colliding_with(hosts);
        for host in hosts {
            let is_in_use = self.leases.addresses(host).next().is_some()
                || validation::service_name(host)
                    .is_some_and(|service| is_known_service(service, meshes, context));
            if !is_in_use {
                self.variants.remove(host);
            }
        }
        group
    }

    /// Returns the hostnames of `mesh` that have a VIP, or `None` if the mesh does not use VIPs.
    pub(super) fn for_mesh(&self, mesh: &str) -> Option<&AllocatedHostnames> {
        self.by_mesh.get(mesh)
    }

    /// Explains why a proxy in `mesh` cannot resolve the lowercase hostname `name`. Returns `None`
    /// if nothing claims it.
    pub(super) fn unresolved_reason(
        &self,
        mesh: &str,
        name: &str,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> Option<UnresolvedReason> {
        if let Some(key) = self.generated.table.owner(mesh, name) {
            let lease = service_lease_name(self.generated.table.service(key)?)?;
            return Some(match self.leases.addresses(&lease).next() {
                Some(_) => UnresolvedReason::ServiceNotReachable(key.clone()),
                None => UnresolvedReason::ServiceWithoutVip(key.clone()),
            });
        }

        let (sources, leases) = sources_and_leases(&self.leases, meshes, context, None);
        let table = sources.hostname_table(mesh);
        for (primary, hostname) in table.names() {
            if **primary == *name || hostname.aliases.iter().any(|alias| **alias == *name) {
                let provider = hostname.ports.values().next()?.provider.clone();
                return Some(match leases.addresses(primary).next() {
                    Some(_) => UnresolvedReason::NotReachable(provider),
                    None => UnresolvedReason::NoVip(provider),
                });
            }
        }
        table
            .conflicts()
            .iter()
            .find(|conflict| conflict.name.eq_ignore_ascii_case(name))
            .cloned()
            .map(UnresolvedReason::Conflict)
    }
}

/// Returns whether every change requires a full recomputation. VirtualOutbounds can generate
/// hostnames from any tag, and offline rendering allocates VIPs on the fly.
fn needs_full_refresh(meshes: &BTreeMap<String, MeshIndex>, context: &CrossMeshContext) -> bool {
    let has_virtual_outbounds = |index: &MeshIndex| {
        let policies = &index.tables().policies;
        policies.of_kind::<VirtualOutbound>().next().is_some()
    };
    is_offline(context) || meshes.values().any(has_virtual_outbounds)
}

/// Returns whether any mesh has `service`, in this zone or another, or remembers it as removed.
fn is_known_service(
    service: &str,
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
) -> bool {
    meshes.iter().any(|(mesh, index)| {
        let tables = index.tables();
        tables.services.contains(service)
            || tables.last_protocols.all().contains_key(service)
            || context.remote_service(mesh, service).is_some()
    })
}

/// Collects the spellings of all hostnames that have a lease or belong to a known service.
fn all_variants(
    leases: &VipLeases,
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
) -> HostnameVariants {
    let mut variants = HostnameVariants::default();
    for name in leases.names() {
        variants.add(name);
    }
    for (mesh, index) in meshes {
        let tables = index.tables();
        let local = tables.services.names();
        let remote = context
            .ingress_routes
            .remotes
            .get(mesh)
            .into_iter()
            .flat_map(|services| services.keys());
        let removed = tables.last_protocols.all().keys();
        for service in local.chain(remote).chain(removed) {
            variants.add(&validation::service_hostname(service));
        }
    }
    variants
}

/// Returns the hostnames that have a VIP, with their targets.
fn vip_outbounds(
    table: &HostnameTable,
    leases: &VipLeases,
) -> impl Iterator<Item = (Arc<str>, VipOutbound)> {
    table.names().iter().filter_map(|(name, hostname)| {
        let mut outbound = VipOutbound {
            names: std::iter::once(name)
                .chain(&hostname.aliases)
                .cloned()
                .collect(),
            addresses: leases.addresses(name).collect(),
            ports: hostname
                .ports
                .iter()
                .map(|(port, target)| (*port, VipTarget::from(&target.tags)))
                .collect(),
        };
        if outbound.addresses.is_empty() {
            return None;
        }
        // There may be thousands of hostnames, and most have one element in each vector.
        outbound.names.shrink_to_fit();
        outbound.addresses.shrink_to_fit();
        outbound.ports.shrink_to_fit();
        Some((name.clone(), outbound))
    })
}

#[cfg(test)]
mod tests;
