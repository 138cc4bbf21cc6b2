//! Describes backends, their traffic shares and their endpoints.

use torii_api_types::explain::{BackendProblem, BackendTrace, EndpointTrace};
use torii_ir::name::service_of_cluster;
use torii_ir::{self as ir, Target, Upstream};
use torii_resource::Kind as _;
use torii_resource::kinds::MeshGatewayRoute;

/// Why a backend cannot serve traffic.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BackendFailure {
    /// Envoy has no such cluster.
    NoCluster(&'static str),
    /// The cluster has no endpoints, and Envoy responds with 503.
    NoEndpoints(&'static str),
}

/// Describes the backends of a gateway's route. `problem` describes the response of one that fails.
pub(crate) fn traces(
    gateway: &ir::Gateway,
    backends: &[ir::Backend],
    problem: impl Fn(BackendFailure) -> BackendProblem,
) -> Vec<BackendTrace> {
    let total: f64 = backends
        .iter()
        .map(|backend| f64::from(backend.weight))
        .sum();
    let traces = backends.iter().map(|backend| {
        let name = backend.target.cluster();
        let trace = share(name, backend.weight, total);
        let Some(cluster) = gateway.clusters.get(name) else {
            let (service, reason) = match backend.target {
                Target::Invalid
                    if backend.source.resource.kind == MeshGatewayRoute::DESCRIPTOR.name =>
                {
                    (
                        "",
                        "the backend cannot be resolved because it has no service tag",
                    )
                }
                Target::Invalid => (
                    "",
                    "the backend reference is invalid; see the status of the route",
                ),
                _ => (
                    service_of_cluster(name),
                    "the cluster is not served because of an error; see the notes",
                ),
            };
            return BackendTrace {
                service: service.to_owned(),
                problem: Some(problem(BackendFailure::NoCluster(reason))),
                ..trace
            };
        };
        let in_mesh = gateway.endpoints.get(name).map(|endpoints| &**endpoints);
        let addresses: Vec<_> = endpoints(cluster, in_mesh)
            .map(|endpoint| endpoint_trace(endpoint, &gateway.zone))
            .collect();
        let no_endpoints = in_mesh.and_then(|endpoints| endpoints.no_endpoints);
        BackendTrace {
            service: cluster.service.clone(),
            tags: cluster
                .tags
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect(),
            endpoints: addresses.len(),
            addresses,
            zone: failover_zone(cluster, in_mesh, |_| false),
            problem: no_endpoints.map(|reason| problem(BackendFailure::NoEndpoints(reason.reason))),
            ..trace
        }
    });
    traces.collect()
}

/// Returns [`BackendTrace::zone`]. `fails` returns whether the traffic to an endpoint is known to fail.
pub fn failover_zone(
    cluster: &ir::Cluster,
    endpoints: Option<&ir::Endpoints>,
    fails: impl Fn(&ir::Endpoint) -> bool,
) -> String {
    let zone = match &cluster.upstream {
        Upstream::External { endpoints, .. } => endpoints
            .iter()
            .filter(|external| !fails(&external.endpoint))
            .min_by_key(|external| external.failover_order)
            .filter(|external| external.endpoint.is_failover())
            .and_then(|external| external.endpoint.zone()),
        _ => endpoints.and_then(|endpoints| endpoints.failover_zone(fails)),
    };
    zone.unwrap_or_default().to_owned()
}

/// Describes the failure of a TCP backend, for which the connection is closed.
pub(crate) fn closed_connection(failure: BackendFailure) -> BackendProblem {
    let (BackendFailure::NoCluster(reason) | BackendFailure::NoEndpoints(reason)) = failure;
    BackendProblem::new(reason)
}

/// Creates a trace with only the cluster and its share of the total weight.
pub(crate) fn share(cluster: &str, weight: u32, total: f64) -> BackendTrace {
    BackendTrace {
        cluster: cluster.to_owned(),
        weight,
        percentage: 100.0 * f64::from(weight) / total,
        ..BackendTrace::default()
    }
}

/// Returns the endpoints of a cluster. `in_mesh` holds them if the cluster is in the mesh.
pub(crate) fn endpoints<'a>(
    cluster: &'a ir::Cluster,
    in_mesh: Option<&'a ir::Endpoints>,
) -> impl Iterator<Item = &'a ir::Endpoint> {
    let external = match &cluster.upstream {
        Upstream::External { endpoints, .. } => &endpoints[..],
        Upstream::Mesh { .. } | Upstream::Service { .. } => &[],
    };
    let in_mesh = in_mesh
        .into_iter()
        .flat_map(|endpoints| &endpoints.endpoints);
    in_mesh.chain(external.iter().map(|external| &external.endpoint))
}

/// Creates a trace without Envoy's health information. The zone is set only if it differs from `own_zone`.
pub(crate) fn endpoint_trace(endpoint: &ir::Endpoint, own_zone: &str) -> EndpointTrace {
    let zone = endpoint
        .zone()
        .filter(|zone| *zone != own_zone && !own_zone.is_empty());
    let health = endpoint
        .is_disconnected()
        .then_some("disconnected from its control plane");
    EndpointTrace {
        address: endpoint.to_string(),
        health: health.unwrap_or_default().to_owned(),
        zone: zone.unwrap_or_default().to_owned(),
        ..EndpointTrace::default()
    }
}
