//! From dead endpoints to what their services are worth. PURE.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use torii_mesh::{Index, Instance, ProxyId};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::{Kind as _, ResourceKey, kinds};

use super::endpoint::UnhealthyReason;
use super::tracker::UnhealthyEndpoint;
use crate::engine::problems::problem;

/// A service some of whose endpoints take no connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DegradedService {
    service: Arc<str>,
    /// The endpoint that is dead for longest, whose it is, and why.
    first: (UnhealthyReason, SocketAddr, ResourceKey),
    /// Number of its endpoints that are dead, and of all that it has.
    dead: usize,
    of: usize,
    /// Proxies that say so.
    proxies: BTreeSet<ProxyId>,
    /// Whether a proxy has none left that takes connections.
    whole: bool,
}

/// The services with dead endpoints, in order, and what is no endpoint any more.
pub(crate) fn unreached(
    dead: Vec<UnhealthyEndpoint>,
    index: &Index,
) -> (Vec<DegradedService>, Vec<UnhealthyEndpoint>) {
    let mut services: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut gone = Vec::new();
    for one in dead {
        match whose(&one, index) {
            Some(instance) => {
                let mesh = mesh_and_service(&one)
                    .map_or("", |(mesh, _)| mesh)
                    .to_owned();
                let service = (mesh, instance.service.clone());
                services.entry(service).or_default().push((one, instance));
            }
            None => gone.push(one),
        }
    }
    let services = services.into_iter();
    let unreached = services.filter_map(|((_, service), dead)| of_service(service, &dead));
    (unreached.collect(), gone)
}

fn whose(dead: &UnhealthyEndpoint, index: &Index) -> Option<Instance> {
    let UnhealthyEndpoint { proxy, place, .. } = dead;
    let (mesh, service) = mesh_and_service(dead)?;
    if place.service.starts_with("localhost:") {
        return index.application(proxy, place.address.port().into());
    }
    index.instance(mesh, service, place.address)
}

/// An ingress or egress sends to services of all meshes: the names of its clusters have them.
fn mesh_and_service(dead: &UnhealthyEndpoint) -> Option<(&str, &str)> {
    let UnhealthyEndpoint { proxy, place, .. } = dead;
    if proxy.is_of_zone() {
        place.service.split_once(':')
    } else {
        Some((&proxy.mesh, &place.service))
    }
}

fn of_service(service: Arc<str>, all: &[(UnhealthyEndpoint, Instance)]) -> Option<DegradedService> {
    let mut by_proxy: BTreeMap<&ProxyId, BTreeSet<(&ResourceKey, u32)>> = BTreeMap::new();
    for (dead, instance) in all {
        let of_proxy = by_proxy.entry(&dead.proxy).or_default();
        of_proxy.insert((&instance.resource, instance.port));
    }
    let dead: BTreeSet<_> = by_proxy.values().flatten().collect();
    // What only a part of the proxies cannot reach is there for the others.
    let for_all = all
        .iter()
        .filter(|(dead, instance)| dead.proxy.name == instance.resource.name)
        .map(|(_, instance)| (&instance.resource, instance.port));
    let for_all: BTreeSet<_> = for_all.collect();
    let (first, instance) = all
        .iter()
        .min_by_key(|(dead, _)| (dead.death, dead.place.address))?;
    Some(DegradedService {
        service,
        first: (first.death, first.place.address, instance.resource.clone()),
        dead: dead.len(),
        of: instance.of,
        whole: by_proxy
            .values()
            .any(|dead| dead.union(&for_all).count() >= instance.of),
        proxies: by_proxy.into_keys().cloned().collect(),
    })
}

impl DegradedService {
    /// Number of its endpoints that are dead.
    pub(crate) fn dead(&self) -> usize {
        self.dead
    }

    /// Problem as status shows it, with the remedy.
    pub(crate) fn problem(&self) -> Problem {
        let Self {
            service,
            first: (death, address, resource),
            dead,
            of,
            ..
        } = self;
        let remedy = if resource.kind.as_str() == kinds::Dataplane::DESCRIPTOR.name {
            "start it again, or delete its Dataplane if it is gone for good"
        } else {
            "see whether it runs, and whether the gateway may connect to it"
        };
        let share = match of {
            1 => "its only endpoint".to_owned(),
            _ => format!("{dead} of {of} endpoints"),
        };
        let reason = format!("{address} of service {service} {death} ({share}): {remedy}");
        let severity = if self.whole {
            Severity::Outage
        } else {
            Severity::Degraded
        };
        let others = self.proxies.len().saturating_sub(1);
        Problem {
            proxy: self
                .proxies
                .first()
                .map(ToString::to_string)
                .unwrap_or_default(),
            others: u32::try_from(others).unwrap_or(u32::MAX),
            ..problem(resource, severity, "", reason)
        }
    }
}
