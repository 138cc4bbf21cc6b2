//! Names that applications ask for: what leads where in each mesh, and by which virtual addresses (names §4.3).
//!
//! Others give the addresses away; a name without one is not there yet.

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
    VipAllocator, VipLeases, validation,
};

use crate::index::mesh::MeshIndex;
use crate::index::tables::{CrossMeshContext, Tables};
use crate::model::{RemoteService, SidecarProxy};
use crate::view::{MissingSecretPolicy, VipOutbound, VipOutbounds, VipTarget};

pub(super) use invalidation::NameChanges;
use invalidation::{HostnameGroup, HostnameVariants};

/// Why a proxy does not know a name that somebody wants in its mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnresolvedReason {
    /// The name has no address yet.
    NoAddress(HostnameProvider),
    /// The name leads to what the proxy may not reach.
    NotReachable(HostnameProvider),
    /// The name is wanted by somebody who does not get it.
    Lost(HostnameConflict),
}

impl fmt::Display for UnresolvedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAddress(provider) => {
                write!(
                    f,
                    "{provider} gives this name, which has no address yet: that takes seconds, unless the network of the zone's --vip-range is full"
                )
            }
            Self::NotReachable(provider) => write!(
                f,
                "it is that of {provider}, which the proxy's transparentProxying.reachableServices leave out"
            ),
            Self::Lost(loss) => write!(f, "{} wants this name: {}", loss.provider, loss.reason),
        }
    }
}

/// The addresses that were given away, and what leads to names in the meshes that need them.
#[derive(Debug, Default)]
pub(super) struct MeshHostnames {
    leases: VipLeases,
    /// Changes since names were looked at.
    stale: NameChanges,
    /// Of names that were looked at.
    spellings: HostnameVariants,
    /// Of meshes in which applications use virtual addresses.
    by_mesh: BTreeMap<String, AllocatedHostnames>,
}

impl MeshHostnames {
    /// Takes a change of a virtual address; whether it is one, and says something new.
    pub(super) fn apply(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        let before = self.leases.name(key).cloned();
        let changed = self.leases.apply(key, resource);
        if changed {
            let names = before.iter().chain(self.leases.name(key));
            let names: Vec<_> = names.cloned().collect();
            if names.is_empty() {
                // It says where addresses are.
                self.stale.add(NameChanges::all());
            }
            names.iter().for_each(|name| self.stale.host(name));
        }
        changed
    }

    /// The keys of all virtual addresses, and of what says where they are.
    pub(super) fn keys(&self) -> impl Iterator<Item = ResourceKey> {
        let leases = self.leases.iter();
        leases
            .map(|(address, _)| VipLeases::key(address))
            .chain([ActiveVipCidrs::key()])
    }

    /// Networks of the virtual addresses.
    pub(super) fn ranges(&self) -> &ActiveVipCidrs {
        self.leases.ranges()
    }

    /// Something that gives names has changed.
    pub(super) fn stale(&mut self, changes: NameChanges) {
        self.stale.add(changes);
    }

    /// Brings the names up to date; the services by mesh to which other names lead than before, or other addresses.
    pub(super) fn settle(
        &mut self,
        meshes: &BTreeMap<String, MeshIndex>,
        around: &CrossMeshContext,
    ) -> BTreeMap<String, BTreeSet<Arc<str>>> {
        let named = |mesh: &str| meshes.get(mesh).is_some_and(MeshIndex::uses_names);
        self.by_mesh.retain(|mesh, _| named(mesh));
        let named: Vec<&String> = meshes.keys().filter(|mesh| named(mesh)).collect();
        let mut stale = std::mem::take(&mut self.stale);
        // A mesh that is not known yet is looked at as a whole, and nothing is kept for it.
        if named.is_empty() {
            return BTreeMap::new();
        }
        let known = |mesh: &&String| self.by_mesh.contains_key(*mesh);
        if !named.iter().all(known) || !stale.is_empty() && gives_any(meshes, around) {
            stale = NameChanges::all();
        }
        if stale.is_empty() {
            return BTreeMap::new();
        }
        let alike = self.alike(&stale, meshes, around);
        let (sources, leases) = given(&self.leases, meshes, around, alike.as_ref());
        let some = alike.as_ref().map(|alike| &alike.names);
        let mut changed = BTreeMap::new();
        for mesh in named {
            let directory = sources.directory(mesh);
            let known = self.by_mesh.entry(mesh.clone()).or_default();
            let services = known.settle(outbounds(&directory, &leases), some);
            changed.insert(mesh.clone(), services);
        }
        changed
    }

    /// The names to look at for these changes; none: all of them.
    fn alike(
        &mut self,
        changes: &NameChanges,
        meshes: &BTreeMap<String, MeshIndex>,
        around: &CrossMeshContext,
    ) -> Option<HostnameGroup> {
        let Some(hosts) = changes.hosts() else {
            self.spellings = HostnameVariants::default();
            let names = self.leases.names();
            names.for_each(|name| self.spellings.add(name));
            for (mesh, index) in meshes {
                let tables = index.tables();
                let elsewhere = around.ways.remotes.get(mesh).into_iter();
                let elsewhere = elsewhere.flat_map(|services| services.keys());
                let services = tables.services.names().chain(elsewhere);
                for service in services.chain(tables.departed.all().keys()) {
                    self.spellings.add(&validation::of_service(service));
                }
            }
            return None;
        };
        hosts.iter().for_each(|host| self.spellings.add(host));
        let alike = self.spellings.alike(hosts);
        for host in hosts {
            let has_address = self.leases.addresses(host).next().is_some();
            let is_known = |service: &str| {
                meshes.iter().any(|(mesh, index)| {
                    let tables = index.tables();
                    tables.services.contains(service)
                        || tables.departed.all().contains_key(service)
                        || around.elsewhere(mesh, service).is_some()
                })
            };
            if !has_address && !validation::service(host).is_some_and(is_known) {
                self.spellings.remove(host);
            }
        }
        Some(alike)
    }

    /// Names of a mesh that have addresses, and where they lead; none when nobody needs them.
    pub(super) fn of(&self, mesh: &str) -> Option<&AllocatedHostnames> {
        self.by_mesh.get(mesh)
    }

    /// Why a proxy of a mesh does not know this name, which is in lower case; none: nobody wants it.
    pub(super) fn absence(
        &self,
        mesh: &str,
        name: &str,
        meshes: &BTreeMap<String, MeshIndex>,
        around: &CrossMeshContext,
    ) -> Option<UnresolvedReason> {
        let (sources, leases) = given(&self.leases, meshes, around, None);
        let directory = sources.directory(mesh);
        let known = directory.names().iter().find(|(own, known)| {
            let mut all = [*own].into_iter().chain(&known.aliases);
            all.any(|one| **one == *name)
        });
        if let Some((own, known)) = known {
            let provider = known.ports.values().next()?.provider.clone();
            let has_address = leases.addresses(own).next().is_some();
            return Some(match has_address {
                true => UnresolvedReason::NotReachable(provider),
                false => UnresolvedReason::NoAddress(provider),
            });
        }
        let mut losses = directory.losses().iter();
        let lost = losses.find(|loss| loss.name.eq_ignore_ascii_case(name));
        lost.cloned().map(UnresolvedReason::Lost)
    }
}

/// Whether names come from anything but what has them: VirtualOutbounds make them of all tags, and offline each has an address.
fn gives_any(meshes: &BTreeMap<String, MeshIndex>, around: &CrossMeshContext) -> bool {
    let mut tables = meshes.values().map(MeshIndex::tables);
    let has_rules = |tables: &Tables| tables.policies.of::<VirtualOutbound>().next().is_some();
    around.absent == MissingSecretPolicy::Placeholder || tables.any(has_rules)
}

/// Collects what gives names, and the addresses that they have. Offline nobody gives any away: each name has the one that it
/// would be tried with first. Of services only `some`, if there are any.
fn given<'a>(
    leases: &'a VipLeases,
    meshes: &BTreeMap<String, MeshIndex>,
    around: &CrossMeshContext,
    some: Option<&HostnameGroup>,
) -> (HostnameSources, Cow<'a, VipLeases>) {
    let mut sources = sources(meshes, around, some);
    let mut leases = Cow::Borrowed(leases);
    if around.absent == MissingSecretPolicy::Placeholder {
        let of = VipAllocator::Global;
        let missing = leases.settle(of, &sources.names(), Timestamp::UNIX_EPOCH);
        for (address, lease) in missing.changes {
            leases.to_mut().put(address, lease);
        }
    }
    match some {
        Some(some) => {
            let lingering = some.names.iter().filter(|name| leases.lingers(name));
            lingering.for_each(|name| sources.departed(name, &leases));
        }
        None => leases
            .lingering()
            .for_each(|name| sources.departed(name, &leases)),
    }
    for (mesh, index) in meshes {
        let tables = index.tables();
        let departed = tables.departed.all();
        let mut just_departed = |service: &Arc<str>| {
            let is_there = tables.services.contains(service) || tables.externals.has(service);
            if !is_there && around.elsewhere(mesh, service).is_none() {
                sources.just_departed(service, &leases);
            }
        };
        match some {
            Some(some) => {
                let services = some.services.iter();
                let departed = services.filter(|service| departed.contains_key(*service));
                departed.for_each(&mut just_departed);
            }
            None => departed.keys().for_each(&mut just_departed),
        }
    }
    sources.just_ungiven(&leases);
    (sources, leases)
}

/// The names of one mesh that have addresses.
#[derive(Debug, Default)]
pub(super) struct AllocatedHostnames {
    all: VipOutbounds,
    /// Each service with each name that leads to it.
    leading: BTreeSet<(Arc<str>, Arc<str>)>,
    /// Names that lead to gateways which are open to all meshes.
    crossing: BTreeSet<Arc<str>>,
}

impl AllocatedHostnames {
    /// Names that applications beside a proxy may ask for.
    pub(super) fn reachable(&self, proxy: &SidecarProxy) -> VipOutbounds {
        let Some(services) = proxy.reachable() else {
            return self.all.clone();
        };
        let names: BTreeSet<&Arc<str>> = services
            .iter()
            .flat_map(|service| self.leading_to(service))
            .collect();
        let left = names.into_iter().filter_map(|name| {
            let known = self.all.get(name)?;
            let may = |target: &VipTarget| {
                let named = target.named();
                named.is_some_and(|(service, _)| services.iter().any(|one| one == service))
            };
            if known.ports.iter().all(|(_, target)| may(target)) {
                return Some((name.clone(), known.clone()));
            }
            let mut part = VipOutbound::clone(known);
            part.ports.retain(|(_, target)| may(target));
            Some((name.clone(), Arc::new(part)))
        });
        left.collect()
    }

    /// Names that lead to gateways which are open to all meshes.
    pub(super) fn crossing(&self) -> impl Iterator<Item = &Arc<str>> {
        self.crossing.iter()
    }

    fn leading_to(&self, service: &str) -> impl Iterator<Item = &Arc<str>> {
        let first = (Arc::from(service), Arc::from(""));
        let names = self.leading.range(first..);
        let names = names.take_while(move |(other, _)| **other == *service);
        names.map(|(_, name)| name)
    }

    /// Takes these for all, or for all of `some`; the services to which other names lead than before. What is the same stays the same
    /// `Arc`.
    fn settle(
        &mut self,
        now: impl Iterator<Item = (Arc<str>, VipOutbound)>,
        some: Option<&BTreeSet<Arc<str>>>,
    ) -> BTreeSet<Arc<str>> {
        let mut gone: BTreeSet<Arc<str>> = match some {
            Some(some) => some.clone(),
            None => self.all.keys().cloned().collect(),
        };
        let mut services = BTreeSet::new();
        for (name, outbound) in now.filter(|(name, _)| some.is_none_or(|some| some.contains(name)))
        {
            gone.remove(&name);
            if self.all.get(&name).is_none_or(|known| **known != outbound) {
                self.put(name, Some(outbound), &mut services);
            }
        }
        for name in gone {
            self.put(name, None, &mut services);
        }
        services
    }

    fn put(
        &mut self,
        name: Arc<str>,
        outbound: Option<VipOutbound>,
        services: &mut BTreeSet<Arc<str>>,
    ) {
        let before = self.all.remove(&name);
        self.crossing.remove(&name);
        for (service, _) in before.iter().flat_map(|before| before.leads()) {
            let service = Arc::from(service);
            self.leading.remove(&(Arc::clone(&service), name.clone()));
            services.insert(service);
        }
        let Some(outbound) = outbound else { return };
        for (service, _) in outbound.leads() {
            let service = Arc::from(service);
            self.leading.insert((Arc::clone(&service), name.clone()));
            services.insert(service);
        }
        if outbound.leads().any(|(_, mesh)| mesh.is_some()) {
            self.crossing.insert(name.clone());
        }
        self.all.insert(name, Arc::new(outbound));
    }
}

/// Collects all that gives names, of all meshes; of services only `some`, if there are any.
fn sources(
    meshes: &BTreeMap<String, MeshIndex>,
    around: &CrossMeshContext,
    some: Option<&HostnameGroup>,
) -> HostnameSources {
    let mut sources = HostnameSources::default();
    for (mesh, index) in meshes {
        let tables = index.tables();
        let mut instance =
            |(tags, port): (&CompactMap, u32)| sources.instance(mesh, &tags.into(), port);
        match some {
            Some(some) => {
                let services = some.services.iter();
                let instances = services.flat_map(|one| tables.services.instances_of(one));
                instances.for_each(&mut instance);
            }
            None => tables.services.instances().for_each(&mut instance),
        }
        for external in tables.externals.iter() {
            if let Some((host, port)) = external.host_and_port() {
                let host = external.is_named.then_some(host);
                sources.external(mesh, &external.key.name, &external.service, port, host);
            }
        }
        for gateway in tables.gateways.iter() {
            let listeners = gateway.listeners.iter().map(|listener| &**listener);
            let tags = (&gateway.tags, gateway.selectors.first());
            sources.gateway(mesh, &gateway.key.name, tags, listeners);
        }
        for policy in tables.policies.of::<VirtualOutbound>() {
            sources.virtual_outbound(policy);
        }
    }
    for (mesh, services) in &around.ways.remotes {
        let mut elsewhere = |elsewhere: &Arc<RemoteService>| {
            let remotes = elsewhere.remotes.iter();
            remotes.for_each(|remote| sources.elsewhere(mesh, &(&remote.tags).into()));
        };
        match some {
            Some(some) => {
                let known = some.services.iter().filter_map(|one| services.get(one));
                known.for_each(&mut elsewhere);
            }
            None => services.values().for_each(&mut elsewhere),
        }
    }
    sources
}

/// The names that have addresses, and where they lead.
fn outbounds(
    directory: &HostnameTable,
    leases: &VipLeases,
) -> impl Iterator<Item = (Arc<str>, VipOutbound)> {
    let names = directory.names().iter().map(|(name, known)| {
        let ports = known.ports.iter();
        let mut outbound = VipOutbound {
            names: [name].into_iter().chain(&known.aliases).cloned().collect(),
            addresses: leases.addresses(name).collect(),
            ports: ports
                .map(|(port, lead)| (*port, VipTarget::from(&lead.tags)))
                .collect(),
        };
        // There may be thousands, most with one of each.
        outbound.names.shrink_to_fit();
        outbound.addresses.shrink_to_fit();
        outbound.ports.shrink_to_fit();
        (name.clone(), outbound)
    });
    names.filter(|(_, outbound)| !outbound.addresses.is_empty())
}

#[cfg(test)]
mod tests;
