//! Applies MeshTimeout, MeshRetry, MeshCircuitBreaker, MeshHealthCheck and
//! MeshLoadBalancingStrategy (targetref §4.1-§4.4, §4.10).
//!
//! Each function takes what the source/destination policies and Torii's defaults produced, and
//! overrides it where a targetRef policy has a configuration (targetref §2.9). A policy with a value
//! that Envoy would reject has no items, so these modules only reconcile values that conflict after
//! merging.

use std::sync::Arc;

use serde_json::Value;

use torii_ir::{self as ir, Duration, Source, Sourced};
use torii_mesh::{Protocol, UpstreamView};
use torii_resource::json_kind::{GoDuration, IntOrString};
use torii_resource::kinds::{
    MeshCircuitBreaker, MeshHealthCheck, MeshLoadBalancingStrategy, MeshRetry, MeshTimeout,
};
use torii_resource::targetref::{
    Destination, MatchedPolicies, Merged, TargetRefPolicy, merge_json,
};

use crate::policy::load_balancer::locality;
use crate::policy::{circuit_breaker, health_check, load_balancer, retry, timeout};
use crate::upstream::cluster::ClusterSpec;
use crate::upstream::policies::PolicySource;

/// Applies the policies to a cluster that is used with `protocol`. `hostname` is the name that all
/// of its endpoints share, if any.
pub(crate) fn apply_to_cluster(
    cluster: &mut ir::Cluster,
    view: &UpstreamView,
    spec: ClusterSpec<'_>,
    protocol: Protocol,
    hostname: Option<&str>,
) {
    let (source, destination) = (spec.policy_source, view.destination(spec.destination));
    let matched = source.matched();
    // A zone egress applies these policies only to MeshExternalServices, and has no MeshTimeouts.
    let is_egress = matches!(source, PolicySource::Egress(_));
    if is_egress && !matches!(destination, Destination::Resource { .. }) {
        return;
    }
    if let Some(merged) = matched
        .to::<MeshTimeout>(destination, &[])
        .filter(|_| !is_egress)
    {
        timeout::mesh::apply_to_cluster(&merged, protocol, &mut cluster.timeouts);
    }
    if let Some(merged) = matched.to::<MeshCircuitBreaker>(destination, &[]) {
        circuit_breaker::mesh::apply(&merged, &mut cluster.circuit_breaker);
    }
    if let Some(merged) = matched.to::<MeshHealthCheck>(destination, &[]) {
        let target = health_check::mesh::CheckTarget {
            protocol,
            spec,
            hostname,
        };
        let legacy = cluster.health_check.take().map(|check| *check);
        cluster.health_check = Some(Box::new(health_check::mesh::translate(
            &merged, target, legacy,
        )));
    }
    if let Some(merged) = matched.to::<MeshLoadBalancingStrategy>(destination, &[]) {
        load_balancer::mesh::apply(&merged, cluster);
    }
}

/// Applies a listener's policies to a gateway route, whose rule was merged from `routes`.
///
/// As in Kuma, timeouts and retries come only from the items for the whole mesh, because a route may
/// have several backends. The hash is that of the first backend that has one.
pub(crate) fn apply_to_gateway_route<'a>(
    traffic: &mut ir::TrafficPolicy,
    matched: &MatchedPolicies,
    routes: &[Arc<TargetRefPolicy>],
    backends: impl Iterator<Item = Destination<'a>>,
    mesh_prefers_local_zone: bool,
) {
    let mut zone_failover = false;
    for backend in backends {
        let strategy = matched.to::<MeshLoadBalancingStrategy>(backend, routes);
        let hash = || load_balancer::mesh::request_hash(strategy.as_ref()?);
        traffic.hash = traffic.hash.take().or_else(hash);
        zone_failover |=
            locality::needs_zone_failover(strategy.as_ref(), backend, mesh_prefers_local_zone);
    }
    if let Some(merged) = matched.to::<MeshTimeout>(Destination::Any, routes) {
        timeout::mesh::apply_to_route(&merged, traffic);
    }
    let merged = matched.to::<MeshRetry>(Destination::Any, routes);
    retry::mesh::apply(
        merged.as_ref(),
        Protocol::Http,
        zone_failover,
        &mut traffic.retry,
    );
}

/// Applies a listener's policies to the retries that most of its routes have.
pub(crate) fn common_retry(
    retry: Option<ir::Retry>,
    matched: &MatchedPolicies,
    zone_failover: bool,
) -> Option<ir::Retry> {
    let mut traffic = ir::TrafficPolicy {
        retry,
        ..ir::TrafficPolicy::default()
    };
    apply_to_gateway_route(
        &mut traffic,
        matched,
        &[],
        [Destination::Any].into_iter(),
        zone_failover,
    );
    traffic.retry
}

/// Applies a listener's policies to the connection attempts and the idle timeout of a TCP route.
pub(crate) fn apply_to_gateway_tcp(
    (attempts, idle): &mut (Option<Sourced<u32>>, Sourced<Duration>),
    matched: &MatchedPolicies,
) {
    let merged = matched.to::<MeshRetry>(Destination::Any, &[]);
    retry::mesh::apply_to_tcp(merged.as_ref(), attempts);
    if let Some(time) = timeout::mesh::client_timeouts(matched).and_then(|client| client.idle) {
        *idle = time;
    }
}

/// Returns the source of the value at `path`, such as `http.requestTimeout`.
pub(super) fn source<C>(merged: &Merged<'_, C>, path: &str) -> Source {
    merged.origin(path).into()
}

/// Returns the source of each value at or below `path`, which is empty for the whole configuration.
pub(super) fn sources<C>(merged: &Merged<'_, C>, path: &str) -> Vec<Source> {
    fn leaves(path: &str, value: &Value) -> Vec<String> {
        let Some(fields) = value.as_object().filter(|fields| !fields.is_empty()) else {
            return vec![path.to_owned()];
        };
        let dot = if path.is_empty() { "" } else { "." };
        let fields = fields.iter();
        fields
            .flat_map(|(name, value)| leaves(&format!("{path}{dot}{name}"), value))
            .collect()
    }
    let conf = merge_json(merged.layers().iter().map(|layer| &layer.item.default));
    let value = path
        .split_terminator('.')
        .try_fold(&conf, |value, name| value.get(name));
    let mut paths = value.map(|value| leaves(path, value)).unwrap_or_default();
    paths.sort_unstable();
    paths.iter().map(|path| source(merged, path)).collect()
}

/// Converts a duration, or returns `None` if it is negative or too long for Envoy. One below 1 ms
/// is rounded up, because Envoy would truncate it to zero.
pub(super) fn duration(value: Option<GoDuration>) -> Option<Duration> {
    let nanos = match value?.nanos {
        1..1_000_000 => 1_000_000,
        nanos => nanos,
    };
    Duration::new(
        nanos / 1_000_000_000,
        i32::try_from(nanos % 1_000_000_000).ok()?,
    )
}

/// Converts a duration for a field in which Envoy rejects zero.
pub(super) fn positive_duration(value: Option<GoDuration>) -> Option<Duration> {
    duration(value)?.nonzero()
}

/// Converts a percentage, or returns `None` if it is not from 0 to 100.
pub(super) fn percentage(value: Option<&IntOrString>) -> Option<f64> {
    value?
        .to_f64()
        .filter(|percent| (0.0..=100.0).contains(percent))
}
