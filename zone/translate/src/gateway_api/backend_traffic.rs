//! Gives the clusters of a Gateway the defaults in which they differ from Kuma's (`docs/reference/defaults.md`).

use torii_ir::{self as ir, Duration, Sourced, Upstream};
use torii_resource::defaults;

/// Shorter than the keep-alive time of common servers, such as gunicorn's 2 s. A POST that meets a
/// closing connection cannot be repeated.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_000);
/// The endpoints that are compared for one request. With Envoy's 2, an endpoint of two that hangs still
/// gets a quarter of the requests.
const CHOICE_COUNT: u32 = 6;
/// The minimum lets the requests of a quiet backend wait for its restart.
const RETRY_BUDGET: ir::RetryBudget = ir::RetryBudget {
    percent: 20,
    minimum: 100,
};

/// Replaces the values that no policy has chosen.
pub(super) fn add_defaults(cluster: &mut ir::Cluster) {
    let is_http = matches!(cluster.protocol, ir::Protocol::Http1 | ir::Protocol::Http2);
    cluster.detects_dead_peers = true;
    cluster.passes_trailers = cluster.protocol == ir::Protocol::Http1;
    let limits = &mut cluster.circuit_breaker.limits;
    if is_http && Some(limits.max_retries) == defaults::DEFAULT_THRESHOLDS.max_retries {
        limits.retry_budget = Some(RETRY_BUDGET);
    }
    // Envoy would wait a minute between checks until the first request, and after it too.
    if let Some(probe) = cluster
        .health_check
        .as_mut()
        .and_then(|check| check.probe.as_mut())
    {
        probe.no_traffic_interval.get_or_insert(probe.interval);
    }
    // The endpoints of a mesh service are proxies, some of which stand for many instances.
    if matches!(cluster.upstream, Upstream::Mesh { .. }) {
        return;
    }
    if is_http && cluster.balancer.is_none() && cluster.balancer_sources.is_empty() {
        cluster.balancer = Some(ir::Balancer::LeastRequest {
            choice_count: Some(CHOICE_COUNT),
            active_request_bias: None,
        });
    }
    // An HTTP/2 server announces that it closes a connection.
    if cluster.protocol == ir::Protocol::Http1 && is_default(&cluster.timeouts.idle) {
        cluster.timeouts.idle = Sourced {
            value: IDLE_TIMEOUT,
            source: None,
        };
    }
}

/// Returns whether an idle timeout is the built-in one, or the unchanged one of a new mesh.
fn is_default(idle: &Sourced<Duration>) -> bool {
    let http = defaults::DEFAULT_TIMEOUTS.http;
    let built_in = http.and_then(|http| crate::policy::duration(http.idle_timeout?));
    idle.source.as_ref().is_none_or(|source| {
        source.resource.kind == "Timeout"
            && defaults::is_default_timeout_name(&source.resource.key())
            && Some(idle.value) == built_in
    })
}
