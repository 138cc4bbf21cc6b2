//! The hostnames of each mesh, with their targets and VIPs (names §4.3).
//!
//! VIPs are allocated elsewhere. A hostname does not resolve until it has one.

mod allocated;
mod generated;
mod invalidation;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::kinds::VirtualOutbound;
use torii_resource::{CompactMap, Resource, ResourceKey};
use torii_vip::{
    ActiveVipCidrs, HostnameConflict, HostnameProvider, HostnameSources, HostnameTable,
    VipAllocator, VipLeases, service_lease_name, validation,
};

use crate::index::mesh::MeshIndex;
use crate::index::tables::{CrossMeshContext, Tables};
use crate::model::RemoteService;
use crate::view::{MissingSecretPolicy, VipOutbound, VipTarget};

pub(super) use allocated::AllocatedHostnames;
use generated::GeneratedHostnames;
pub(super) use invalidation::HostnameChanges;
use invalidation::{HostnameGroup, HostnameVariants};

/// Why a proxy cannot resolve a hostname that is claimed in its mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnresolvedReason {
    /// The hostname has no VIP yet.
    NoVip(HostnameProvider),
    /// The proxy is not allowed to reach the target.
    NotReachable(HostnameProvider),
    /// The claim to the hostname was rejected.
    Conflict(HostnameConflict),
    /// The hostname is generated for this service, which has no VIP yet.
    ServiceWithoutVip(ResourceKey),
    /// The hostname is generated for this service, which the proxy is not allowed to reach.
    ServiceNotReachable(ResourceKey),
}

impl fmt::Display for UnresolvedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVip(provider) => {
                write!(
                    f,
                    "{provider} defines this hostname, but it has no VIP yet; allocation takes a few seconds unless the zone's --vip-cidr is full"
                )
            }
            Self::NotReachable(provider) => write!(
                f,
                "it belongs to {provider}, which is not in the proxy's transparentProxying.reachableServices or reachableBackends, or which the Mesh's meshServices.mode hides"
            ),
            Self::ServiceWithoutVip(service) => write!(
                f,
                "it belongs to {service}, which has no VIP yet; allocation takes a few seconds unless the zone's --vip-cidr is full"
            ),
            Self::ServiceNotReachable(service) => write!(
                f,
                "it belongs to {service}, which has no ports or is not in the proxy's transparentProxying.reachableBackends"
            ),
            Self::Conflict(conflict) => write!(
                f,
                "{} claims this hostname: {}",
                conflict.provider, conflict.reason
            ),
        }
    }
}

/// The VIP leases, and the hostname targets of the meshes that use VIPs.
#[derive(Debug, Default)]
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
        let changed = self.leases.apply(key, resource);
        if changed {
            let names = before.iter().chain(self.leases.hostname_for_key(key));
            let names: Vec<_> = names.cloned().collect();
            if names.is_empty() {
                // The CIDRs changed, which affects every hostname.
                self.stale.add(HostnameChanges::all());
                self.generated.invalidate_all();
            }
            for name in &names {
                self.stale.add_host(name);
                self.generated.invalidate(name);
            }
        }
        changed
    }

    /// Returns the keys of all leases, of the VIP CIDRs and of the HostnameGenerators.
    pub(super) fn keys(&self) -> impl Iterator<Item = ResourceKey> {
        self.leases
            .iter()
            .map(|(address, _)| VipLeases::key(address))
            .chain([ActiveVipCidrs::key()])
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
    ) -> BTreeMap<String, BTreeSet<Arc<str>>> {
        let known: BTreeSet<String> = self.by_mesh.keys().cloned().collect();
        let mut changed = self.refresh_tagged(meshes, context);
        if self.by_mesh.keys().any(|mesh| !known.contains(mesh)) {
            self.generated.invalidate_all();
        }
        let stale = self.generated.take_stale();
        let mut leases = Cow::Borrowed(&self.leases);
        if context.missing_secrets == MissingSecretPolicy::Placeholder {
            let names = stale.iter().map(|(lease, _)| lease.clone());
            allocate_offline(&mut leases, &names.collect());
        }
        for (lease, mesh) in stale {
            let Some((allocated, index)) = self.by_mesh.get_mut(&mesh).zip(meshes.get(&mesh))
            else {
                continue;
            };
            let outbound = self
                .generated
                .outbound(&lease, &leases, &index.tables().catalog);
            if allocated.all.get(&lease).map(Arc::as_ref) != outbound.as_ref() {
                allocated.put(lease, outbound, changed.entry(mesh).or_default());
            }
        }
        changed
    }

    /// Like [`Self::refresh`], for the hostnames that are not generated by HostnameGenerators.
    fn refresh_tagged(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> BTreeMap<String, BTreeSet<Arc<str>>> {
        let uses_vips = |mesh: &str| meshes.get(mesh).is_some_and(MeshIndex::uses_vips);
        self.by_mesh.retain(|mesh, _| uses_vips(mesh));
        let vip_meshes: Vec<&String> = meshes.keys().filter(|mesh| uses_vips(mesh)).collect();
        let mut stale = std::mem::take(&mut self.stale);
        // Pending changes can be dropped, because a mesh is computed in full when it starts using
        // VIPs.
        if vip_meshes.is_empty() {
            return BTreeMap::new();
        }
        let is_known = |mesh: &&String| self.by_mesh.contains_key(*mesh);
        if !vip_meshes.iter().all(is_known)
            || !stale.is_empty() && needs_full_refresh(meshes, context)
        {
            stale = HostnameChanges::all();
        }
        if stale.is_empty() {
            return BTreeMap::new();
        }
        let group = self.group_to_refresh(&stale, meshes, context);
        let (sources, leases) = sources_and_leases(&self.leases, meshes, context, group.as_ref());
        let scope = group.as_ref().map(|group| &group.names);
        let mut changed = BTreeMap::new();
        for mesh in vip_meshes {
            let table = sources.hostname_table(mesh);
            let allocated = self.by_mesh.entry(mesh.clone()).or_default();
            let services = allocated.replace(vip_outbounds(&table, &leases), scope);
            changed.insert(mesh.clone(), services);
        }
        changed
    }

    /// Returns the hostnames to recompute for `changes`, or `None` for all.
    fn group_to_refresh(
        &mut self,
        changes: &HostnameChanges,
        meshes: &BTreeMap<String, MeshIndex>,
        context: &CrossMeshContext,
    ) -> Option<HostnameGroup> {
        let Some(hosts) = changes.hosts() else {
            self.variants = HostnameVariants::default();
            let names = self.leases.names();
            names.for_each(|name| self.variants.add(name));
            for (mesh, index) in meshes {
                let tables = index.tables();
                let remote_services = context
                    .ingress_routes
                    .remotes
                    .get(mesh)
                    .into_iter()
                    .flat_map(|services| services.keys());
                let services = tables.services.names().chain(remote_services);
                for service in services.chain(tables.last_protocols.all().keys()) {
                    self.variants.add(&validation::service_hostname(service));
                }
            }
            return None;
        };
        hosts.iter().for_each(|host| self.variants.add(host));
        let group = self.variants.colliding_with(hosts);
        for host in hosts {
            let has_vip = self.leases.addresses(host).next().is_some();
            let is_known = |service: &str| {
                meshes.iter().any(|(mesh, index)| {
                    let tables = index.tables();
                    tables.services.contains(service)
                        || tables.last_protocols.all().contains_key(service)
                        || context.remote_service(mesh, service).is_some()
                })
            };
            if !has_vip && !validation::service_name(host).is_some_and(is_known) {
                self.variants.remove(host);
            }
        }
        Some(group)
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
        let entry = table.names().iter().find(|(primary, entry)| {
            let mut all = [*primary].into_iter().chain(&entry.aliases);
            all.any(|spelling| **spelling == *name)
        });
        if let Some((primary, entry)) = entry {
            let provider = entry.ports.values().next()?.provider.clone();
            let has_vip = leases.addresses(primary).next().is_some();
            return Some(if has_vip {
                UnresolvedReason::NotReachable(provider)
            } else {
                UnresolvedReason::NoVip(provider)
            });
        }
        let matching = table
            .conflicts()
            .iter()
            .find(|conflict| conflict.name.eq_ignore_ascii_case(name));
        matching.cloned().map(UnresolvedReason::Conflict)
    }
}

/// Gives each of `names` that has no VIP its first free candidate.
fn allocate_offline(leases: &mut Cow<'_, VipLeases>, names: &BTreeSet<Arc<str>>) {
    let missing = leases.plan(VipAllocator::Global, names, Timestamp::UNIX_EPOCH);
    for (address, lease) in missing.changes {
        leases.to_mut().put(address, lease);
    }
}

/// Returns whether every change requires a full recomputation. VirtualOutbounds can generate
/// hostnames from any tag, and offline rendering allocates VIPs on the fly.
fn needs_full_refresh(meshes: &BTreeMap<String, MeshIndex>, context: &CrossMeshContext) -> bool {
    let mut tables = meshes.values().map(MeshIndex::tables);
    let has_virtual_outbounds = |tables: &Tables| {
        tables
            .policies
            .of_kind::<VirtualOutbound>()
            .next()
            .is_some()
    };
    context.missing_secrets == MissingSecretPolicy::Placeholder || tables.any(has_virtual_outbounds)
}

/// Collects the hostname sources and their leases. Offline there is no allocator, so each hostname
/// gets its first free candidate VIP. If `scope` is set, only its services are included.
fn sources_and_leases<'a>(
    leases: &'a VipLeases,
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
    scope: Option<&HostnameGroup>,
) -> (HostnameSources, Cow<'a, VipLeases>) {
    let mut sources = collect_sources(meshes, context, scope);
    let mut leases = Cow::Borrowed(leases);
    if context.missing_secrets == MissingSecretPolicy::Placeholder {
        allocate_offline(&mut leases, &sources.names());
    }
    match scope {
        Some(scope) => {
            let lingering = scope.names.iter().filter(|name| leases.lingers(name));
            lingering.for_each(|name| sources.add_lingering(name, &leases));
        }
        None => leases
            .lingering_names()
            .for_each(|name| sources.add_lingering(name, &leases)),
    }
    for (mesh, index) in meshes {
        let tables = index.tables();
        let removed = tables.last_protocols.all();
        let mut add_removed = |service: &Arc<str>| {
            let exists = tables.services.contains(service) || tables.externals.contains(service);
            if !exists && context.remote_service(mesh, service).is_none() {
                sources.add_removed_service(service, &leases);
            }
        };
        match scope {
            Some(scope) => {
                let removed = scope
                    .services
                    .iter()
                    .filter(|service| removed.contains_key(*service));
                removed.for_each(&mut add_removed);
            }
            None => removed.keys().for_each(&mut add_removed),
        }
    }
    sources.add_removed_tag_hostnames(&leases);
    (sources, leases)
}

/// Collects the hostname sources of all meshes. If `scope` is set, only its services are included.
fn collect_sources(
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
    scope: Option<&HostnameGroup>,
) -> HostnameSources {
    let mut sources = HostnameSources::default();
    for (mesh, index) in meshes {
        let tables = index.tables();
        let mut add_instance =
            |(tags, port): (&CompactMap, u32)| sources.add_instance(mesh, &tags.into(), port);
        match scope {
            Some(scope) => {
                let instances = scope
                    .services
                    .iter()
                    .flat_map(|service| tables.services.instances_of(service));
                instances.for_each(&mut add_instance);
            }
            None => tables.services.instances().for_each(&mut add_instance),
        }
        for external in tables.externals.iter() {
            if let Some((host, port)) = external.host_and_port() {
                let host = external.has_host_dns_entry.then_some(host);
                sources.add_external_service(
                    mesh,
                    (&external.key.name, external.created),
                    &external.service,
                    port,
                    host,
                );
            }
        }
        for gateway in tables.gateways.iter() {
            let listeners = gateway.listeners.iter().map(|listener| &**listener);
            let tags = (&gateway.tags, gateway.selectors.first());
            let names = (&*gateway.key.name, &gateway.generated_names);
            sources.add_gateway(mesh, names, tags, listeners);
        }
        for policy in tables.policies.of_kind::<VirtualOutbound>() {
            sources.add_virtual_outbound(policy);
        }
    }
    for (mesh, services) in &context.ingress_routes.remotes {
        let mut remote_service = |service: &Arc<RemoteService>| {
            service
                .remotes
                .iter()
                .for_each(|remote| sources.add_remote_service(mesh, &(&remote.tags).into()));
        };
        match scope {
            Some(scope) => {
                let in_scope = scope
                    .services
                    .iter()
                    .filter_map(|service| services.get(service));
                in_scope.for_each(&mut remote_service);
            }
            None => services.values().for_each(&mut remote_service),
        }
    }
    sources
}

/// Returns the hostnames that have a VIP, with their targets.
fn vip_outbounds(
    table: &HostnameTable,
    leases: &VipLeases,
) -> impl Iterator<Item = (Arc<str>, VipOutbound)> {
    let names = table.names().iter().map(|(name, hostname)| {
        let ports = hostname.ports.iter();
        let mut outbound = VipOutbound {
            names: [name]
                .into_iter()
                .chain(&hostname.aliases)
                .cloned()
                .collect(),
            addresses: leases.addresses(name).collect(),
            ports: ports
                .map(|(port, target)| (*port, VipTarget::from(&target.tags)))
                .collect(),
        };
        // There may be thousands of hostnames, and most have one element in each vector.
        outbound.names.shrink_to_fit();
        outbound.addresses.shrink_to_fit();
        outbound.ports.shrink_to_fit();
        (name.clone(), outbound)
    });
    names.filter(|(_, outbound)| !outbound.addresses.is_empty())
}

#[cfg(test)]
mod tests;
