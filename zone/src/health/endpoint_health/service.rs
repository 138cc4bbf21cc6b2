//! Aggregates unhealthy endpoints by service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use torii_mesh::{Index, Instance, ProxyId};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::{Kind as _, ResourceKey, kinds};

use super::endpoint::UnhealthyReason;
use super::tracker::UnhealthyEndpoint;
use crate::engine::problems::problem;

/// A service with at least one unhealthy endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DegradedService {
    service: Arc<str>,
    /// Reason, address and owning resource of the endpoint that has been unhealthy the longest.
    oldest: (UnhealthyReason, SocketAddr, ResourceKey),
    /// Number of unhealthy endpoints.
    unhealthy: usize,
    total: usize,
    /// Proxies that report an unhealthy endpoint.
    proxies: BTreeSet<ProxyId>,
    /// Whether some proxy has no healthy endpoint left.
    outage: bool,
}

/// Returns the services with unhealthy endpoints, sorted, and the reported endpoints that no longer
/// exist.
pub(crate) fn degraded_services(
    unhealthy: Vec<UnhealthyEndpoint>,
    index: &Index,
) -> (Vec<DegradedService>, Vec<UnhealthyEndpoint>) {
    let mut services: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut stale = Vec::new();
    for endpoint in unhealthy {
        match find_instance(&endpoint, index) {
            Some(instance) => {
                let mesh = mesh_and_service(&endpoint)
                    .map_or("", |(mesh, _)| mesh)
                    .to_owned();
                let service = (mesh, instance.service.clone());
                services
                    .entry(service)
                    .or_default()
                    .push((endpoint, instance));
            }
            None => stale.push(endpoint),
        }
    }
    let services = services.into_iter();
    let degraded =
        services.filter_map(|((_, service), unhealthy)| summarize_service(service, &unhealthy));
    (degraded.collect(), stale)
}

fn find_instance(unhealthy: &UnhealthyEndpoint, index: &Index) -> Option<Instance> {
    let UnhealthyEndpoint { proxy, key, .. } = unhealthy;
    let (mesh, service) = mesh_and_service(unhealthy)?;
    if key.service.starts_with("localhost:") {
        return index.application_instance(proxy, key.address.port().into());
    }
    index.instance(mesh, service, key.address)
}

/// An ingress or egress serves all meshes, so its cluster names include the mesh.
fn mesh_and_service(unhealthy: &UnhealthyEndpoint) -> Option<(&str, &str)> {
    let UnhealthyEndpoint { proxy, key, .. } = unhealthy;
    if proxy.is_zone_proxy() {
        key.service.split_once(':')
    } else {
        Some((&proxy.mesh, &key.service))
    }
}

fn summarize_service(
    service: Arc<str>,
    all: &[(UnhealthyEndpoint, Instance)],
) -> Option<DegradedService> {
    let mut by_proxy: BTreeMap<&ProxyId, BTreeSet<(&ResourceKey, u32)>> = BTreeMap::new();
    for (unhealthy, instance) in all {
        let endpoints = by_proxy.entry(&unhealthy.proxy).or_default();
        endpoints.insert((&instance.resource, instance.port));
    }
    let unhealthy: BTreeSet<_> = by_proxy.values().flatten().collect();
    // An endpoint is down for all proxies only if its own sidecar cannot reach it.
    let down_for_all = all
        .iter()
        .filter(|(unhealthy, instance)| unhealthy.proxy.name == instance.resource.name)
        .map(|(_, instance)| (&instance.resource, instance.port));
    let down_for_all: BTreeSet<_> = down_for_all.collect();
    let (oldest, instance) = all
        .iter()
        .min_by_key(|(unhealthy, _)| (unhealthy.reason, unhealthy.key.address))?;
    Some(DegradedService {
        service,
        oldest: (oldest.reason, oldest.key.address, instance.resource.clone()),
        unhealthy: unhealthy.len(),
        total: instance.endpoint_count,
        outage: by_proxy
            .values()
            .any(|unhealthy| unhealthy.union(&down_for_all).count() >= instance.endpoint_count),
        proxies: by_proxy.into_keys().cloned().collect(),
    })
}

impl DegradedService {
    /// Returns the number of unhealthy endpoints.
    pub(crate) fn unhealthy_count(&self) -> usize {
        self.unhealthy
    }

    /// Returns the problem to show in status, including the fix.
    pub(crate) fn problem(&self) -> Problem {
        let Self {
            service,
            oldest: (unhealthy_reason, address, resource),
            unhealthy,
            total,
            ..
        } = self;
        let fix = if resource.kind.as_str() == kinds::Dataplane::DESCRIPTOR.name {
            "check that the application is running and listens on that address, set serviceAddress if it listens on another one, or delete its Dataplane if it was removed permanently"
        } else {
            "check that it is running and that the proxy is allowed to connect to it"
        };
        let share = match total {
            1 => "its only endpoint".to_owned(),
            _ => format!("{unhealthy} of {total} endpoints"),
        };
        let reason =
            format!("{address} of service {service} is {unhealthy_reason} ({share}): {fix}");
        let severity = if self.outage {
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
            other_proxies: u32::try_from(others).unwrap_or(u32::MAX),
            ..problem(resource, severity, "", reason)
        }
    }
}
