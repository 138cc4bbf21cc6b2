//! Attributes unhealthy endpoints to the backends of gateway routes. A backend can fail completely
//! while its service does not, because it may select a subset of the endpoints.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::status::ProblemCode;
use torii_index::{FaultScope, ProxyId};
use torii_ir::{self as ir, Source};
use torii_status_proto::status::v1::{Problem, Severity};

use super::service::{DegradedService, traffic_problem};
use crate::problem::problem;

/// Returns an error for each backend whose endpoints all fail for one of these gateways.
pub(crate) fn failing_backends<'a>(
    degraded: &[DegradedService],
    gateways: impl Iterator<Item = (&'a ProxyId, &'a ir::Gateway)>,
) -> Vec<Problem> {
    let services: BTreeMap<(&str, &str), &DegradedService> = degraded
        .iter()
        .map(|service| ((&*service.mesh, &*service.service), service))
        .collect();
    let mut backends: BTreeMap<&Source, (&DegradedService, BTreeSet<&ProxyId>)> = BTreeMap::new();
    for (proxy, gateway) in gateways {
        let failing: BTreeMap<&str, &DegradedService> = gateway
            .clusters
            .iter()
            .filter_map(|(name, cluster)| {
                let service = *services.get(&(&*gateway.mesh, &*cluster.service))?;
                let endpoints = gateway.endpoints_of(name);
                let all_fail = endpoints
                    .iter()
                    .all(|endpoint| service.fails(proxy, endpoint));
                (all_fail && !endpoints.is_empty()).then_some((&**name, service))
            })
            .collect();
        if failing.is_empty() {
            continue;
        }
        for backend in gateway.backends() {
            if let Some(service) = failing.get(backend.target.cluster()) {
                let entry = backends.entry(&backend.source);
                let (_, proxies) = entry.or_insert_with(|| (service, BTreeSet::new()));
                proxies.insert(proxy);
            }
        }
    }
    let problems = backends.into_iter().map(|(source, (service, proxies))| {
        let reason = format!(
            "all endpoints of this backend fail: see the problem of {} (service {})",
            service.resource(),
            service.service
        );
        let route = source.resource.key();
        let error = problem(
            ProblemCode::EndpointsFailing,
            &route,
            Severity::Error,
            &source.field,
            reason,
        );
        traffic_problem(proxies.into_iter(), error)
    });
    problems.collect()
}

/// Returns whether the proxies avoid all local endpoints of a cluster, or it has none. Failed requests
/// alone do not make them.
pub(crate) fn avoids_local_endpoints(
    degraded: &[DegradedService],
    gateway: &ir::Gateway,
    cluster: &str,
) -> bool {
    let service = find_service(degraded, gateway, cluster);
    gateway.endpoints_of(cluster).into_iter().all(|endpoint| {
        endpoint.is_failover() || service.is_some_and(|service| service.is_avoided(endpoint))
    })
}

/// Returns whether the proxies avoid an endpoint of a cluster.
pub(crate) fn is_avoided(
    degraded: &[DegradedService],
    gateway: &ir::Gateway,
    cluster: &str,
    endpoint: &ir::Endpoint,
) -> bool {
    find_service(degraded, gateway, cluster).is_some_and(|service| service.is_avoided(endpoint))
}

/// Returns where a cluster is unhealthy. `None` if a local endpoint works, or it has no other zone.
pub(crate) fn fault_scope(
    degraded: &[DegradedService],
    gateway: &ir::Gateway,
    cluster: &str,
) -> Option<FaultScope> {
    let service = find_service(degraded, gateway, cluster)?;
    if !avoids_local_endpoints(degraded, gateway, cluster) {
        return None;
    }
    let mut scope = None;
    for endpoint in gateway.endpoints_of(cluster) {
        if !service.is_avoided(endpoint) {
            return Some(FaultScope::ThisZone);
        }
        if endpoint.is_failover() {
            scope = Some(FaultScope::AllZones);
        }
    }
    scope
}

fn find_service<'a>(
    degraded: &'a [DegradedService],
    gateway: &ir::Gateway,
    cluster: &str,
) -> Option<&'a DegradedService> {
    let name = gateway.clusters.get(cluster)?.service.as_str();
    let position = degraded
        .binary_search_by(|item| (&*item.mesh, &*item.service).cmp(&(&*gateway.mesh, name)));
    degraded.get(position.ok()?)
}
