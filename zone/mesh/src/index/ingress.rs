//! The table of ZoneIngresses, and what of other zones can be reached through them (mesh-traffic §3.1, §3.2).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use torii_resource::CompactMap;
use torii_resource::tags::MESH;

use crate::index::tunnel::{Tunnels, tunnels};
use crate::model::{
    Ingress, IngressTunnels, ProxyId, RemoteEndpoint, RemoteService, ZoneProxy, ingress,
};

/// Instances in other zones, by mesh and service.
pub(super) type RemoteEndpoints = BTreeMap<String, OrdMap<Arc<str>, Arc<RemoteService>>>;

/// ZoneIngresses by name.
#[derive(Debug, Default)]
pub(super) struct Ingresses {
    by_name: BTreeMap<Arc<str>, Ingress>,
    /// Reverse tunnels of the own zone's ingresses.
    tunnels: Tunnels,
}

/// The ways into other zones.
#[derive(Debug, Default, PartialEq)]
pub(super) struct IngressRoutes {
    pub(super) remotes: RemoteEndpoints,
    /// ExternalServices to be reached from other zones alone: those have egresses that lead to them.
    pub(super) outside: RemoteEndpoints,
    /// Number of different addresses.
    pub(super) addresses: u32,
}

impl Ingresses {
    /// Puts one in, or takes it out; whether it is another one now.
    pub(super) fn put(&mut self, name: &str, ingress: Option<Ingress>) -> bool {
        let before = self.by_name.remove(name);
        let changed = before != ingress;
        self.by_name
            .extend(ingress.map(|ingress| (Arc::from(name), ingress)));
        changed
    }

    /// An ingress of the own zone.
    pub(super) fn own(&self, name: &str, zone: &str) -> Option<&Arc<ZoneProxy>> {
        let ingress = self.by_name.get(name)?;
        ingress.is_of(zone).then_some(&ingress.proxy)
    }

    /// All of the own zone.
    pub(super) fn all_own(&self, zone: &str) -> impl Iterator<Item = &Arc<ZoneProxy>> {
        let own = self.by_name.values().filter(move |one| one.is_of(zone));
        own.map(|ingress| &ingress.proxy)
    }

    /// Whether an ingress says where other zones reach it.
    pub(super) fn is_advertised(&self, name: &str) -> bool {
        let ingress = self.by_name.get(name);
        ingress.is_some_and(|ingress| !ingress.address.is_empty())
    }

    /// Reverse tunnels of an ingress of the own zone; none when it has no part in any.
    pub(super) fn tunnels(&self, name: &str) -> Option<&IngressTunnels> {
        self.tunnels.get(name)
    }

    /// Looks again which tunnels there are; the ingresses of the own zone for which something is different.
    pub(super) fn settle_tunnels(&mut self, zone: &str) -> Vec<ProxyId> {
        let before = std::mem::replace(&mut self.tunnels, tunnels(&self.by_name, zone));
        let own = self.all_own(zone).map(|proxy| &proxy.id);
        let differs = |id: &&ProxyId| before.get(&*id.name) != self.tunnels.get(&*id.name);
        own.filter(differs).cloned().collect()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// The ways out of this zone into others. What `known` has alike stays the same `Arc`.
    ///
    /// Ingresses behind one address are instances of one: each counts all that its zone has, so the first by name that
    /// has anything speaks for all of them.
    pub(super) fn ways(&self, zone: &str, known: &IngressRoutes) -> IngressRoutes {
        let mut claimed = BTreeSet::new();
        let (mut inside, mut outside) = (Found::new(), Found::new());
        for (name, one) in &self.by_name {
            let remote = !one.is_of(zone);
            let reachable = !one.address.is_empty() && one.port > 0 && !one.services.is_empty();
            if !remote || !reachable || !claimed.insert((&one.address, one.port)) {
                continue;
            }
            for available in &one.services {
                let Some(service) = ingress::service(available) else {
                    continue;
                };
                let found = if available.external_service {
                    &mut outside
                } else {
                    &mut inside
                };
                let of_mesh = found.entry(&available.mesh).or_default();
                of_mesh.entry(service).or_default().push(RemoteEndpoint {
                    address: one.address.clone(),
                    port: one.port,
                    tags: (&available.tags).into(),
                    instances: available.instances.max(1),
                    ingress: name.clone(),
                });
            }
        }
        IngressRoutes {
            remotes: shared(inside, &known.remotes),
            outside: shared(outside, &known.outside),
            addresses: u32::try_from(claimed.len()).unwrap_or(u32::MAX),
        }
    }
}

/// Instances by mesh and service.
type Found<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Vec<RemoteEndpoint>>>;

/// Collects what was found, by mesh and service. What `known` has alike stays the same `Arc`.
fn shared(found: Found<'_>, known: &RemoteEndpoints) -> RemoteEndpoints {
    let remotes = found.into_iter().map(|(mesh, services)| {
        let mut all = known.get(mesh).cloned().unwrap_or_default();
        let gone = all
            .keys()
            .filter(|service| !services.contains_key(&***service));
        let gone: Vec<Arc<str>> = gone.cloned().collect();
        for service in gone {
            all.remove(&service);
        }
        for (service, mut remotes) in services {
            remotes.sort_unstable();
            let elsewhere = RemoteService { remotes };
            if all.get(service).is_none_or(|known| **known != elsewhere) {
                all.insert(Arc::from(service), Arc::new(elsewhere));
            }
        }
        (mesh.to_owned(), all)
    });
    remotes.collect()
}

/// Whether instances elsewhere have tags that none had before, or the other way round.
pub(super) fn have_other_tags(before: Option<&RemoteService>, now: Option<&RemoteService>) -> bool {
    let tags = |one: Option<&RemoteService>| -> BTreeSet<CompactMap> {
        let remotes = one.into_iter().flat_map(|one| &one.remotes);
        remotes.map(|remote| remote.tags.clone()).collect()
    };
    tags(before) != tags(now)
}

/// Whether gateways that are open to all meshes are among these instances.
pub(super) fn has_open_gateways(elsewhere: &RemoteService) -> bool {
    let mut remotes = elsewhere.remotes.iter();
    remotes.any(|remote| remote.tags.contains_key(MESH))
}

/// The services of which two states of other zones differ, by mesh.
pub(super) fn difference<'a>(
    before: &'a RemoteEndpoints,
    after: &'a RemoteEndpoints,
) -> BTreeSet<(&'a str, &'a str)> {
    let differs = |one: &'a RemoteEndpoints, other: &'a RemoteEndpoints| {
        one.iter().flat_map(move |(mesh, services)| {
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
