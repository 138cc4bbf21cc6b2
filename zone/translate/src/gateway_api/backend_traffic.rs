//! Applies BackendTrafficPolicies to the clusters of a Gateway, and the defaults in which those differ from
//! Kuma's (`docs/reference/defaults.md`).

use torii_gateway_api::edge::{
    BackendCheck, BackendTraffic, CheckRequest, Ejection, PolicyContent, PolicyLevel,
};
use torii_gateway_api::{BackendTarget, ResolvedGateway, ResolvedRule};
use torii_ir::{self as ir, Diagnostics, Duration, Sourced, Upstream};
use torii_resource::defaults;
use torii_resource::edge::BackendBalancer;

use crate::edge::health::connection_probe;
use crate::edge::report_not_applied;

/// Shorter than the keep-alive time of common servers, such as gunicorn's 2 s. A POST that meets a
/// closing connection cannot be repeated.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_000);
/// The endpoints that are compared for one request. With Envoy's 2, an endpoint of two that hangs still
/// gets a quarter of the requests.
const CHOICE_COUNT: u32 = 6;
const DEFAULT_CONSECUTIVE_ERRORS: u32 = 5;
/// The minimum lets the requests of a quiet backend wait for its restart.
const RETRY_BUDGET: ir::RetryBudget = ir::RetryBudget {
    percent: 20,
    minimum: 100,
};

const LEAST_REQUEST: ir::Balancer = ir::Balancer::LeastRequest {
    choice_count: Some(CHOICE_COUNT),
    active_request_bias: None,
};

/// Returns the settings for all backends of a Gateway. Each of its listeners has their policies.
pub(super) fn of_gateway(gateway: &ResolvedGateway) -> BackendTraffic {
    let first = gateway.listeners.one_per_port().take(1);
    let policies = first.flat_map(|listener| listener.policies.iter());
    BackendTraffic::of(policies.filter(|policy| policy.level == PolicyLevel::Gateway))
        .unwrap_or_default()
}

/// Sets the values of a rule's policies and of the Gateway's, which override those of Kuma's policies.
pub(super) fn apply(
    gateway: &ResolvedGateway,
    of_rule: Option<&BackendTraffic>,
    name: &str,
    cluster: &mut ir::Cluster,
    report: &mut Diagnostics,
) {
    add_defaults(cluster);
    let traffic = of_rule.cloned().unwrap_or_default().or(of_gateway(gateway));
    if let Some(timeout) = traffic.connect_timeout {
        cluster.timeouts.connect = timeout;
    }
    if let Some(timeout) = traffic.idle_timeout {
        cluster.timeouts.idle = timeout;
    }
    let breaker = &mut cluster.circuit_breaker;
    for (limit, value) in [
        (traffic.max_connections, &mut breaker.limits.max_connections),
        (
            traffic.max_pending_requests,
            &mut breaker.limits.max_pending_requests,
        ),
        (traffic.max_requests, &mut breaker.limits.max_requests),
    ] {
        if let Some(limit) = limit {
            *value = limit.value;
            breaker.sources.splice(..0, limit.source);
        }
    }
    if let Some(Sourced { value, source }) = traffic.ejection {
        eject_for_errors(value, &mut breaker.outlier_detection);
        breaker.sources.splice(..0, source);
    }
    if let Some(Sourced { value, source }) = traffic.balancer {
        cluster.balancer = (value == BackendBalancer::LeastRequest).then_some(LEAST_REQUEST);
        cluster.balancer_sources.splice(..0, source);
    }
    if let Some(Sourced {
        value: check,
        source: Some(source),
    }) = traffic.health_check
    {
        if matches!(check.request, CheckRequest::Grpc(_)) && cluster.protocol != ir::Protocol::Http2
        {
            let cause = "grpcService does not apply to the backends without HTTP/2: target only GRPCRoutes, or use path";
            return report_not_applied(&source, cause, name, report);
        }
        let probe = probe(check, cluster);
        let settings = cluster.health_check.get_or_insert_default();
        settings.probe = Some(probe);
        settings.sources.insert(0, source);
    }
}

fn eject_for_errors(ejection: Ejection, outliers: &mut ir::OutlierDetection) {
    outliers.detection = ir::Detection::Detectors(ir::Detectors {
        outlasts_checks: true,
        total_errors: Some(ir::Detector {
            consecutive: ejection
                .consecutive_errors
                .or(Some(DEFAULT_CONSECUTIVE_ERRORS)),
        }),
        ..ir::Detectors::default()
    });
    if ejection.time.is_some() {
        outliers.base_ejection_time = ejection.time;
        // Envoy rejects a maximum below the base.
        outliers.max_ejection_time = outliers.max_ejection_time.max(ejection.time);
    }
}

/// Sets the values of a rule's policies that apply to its routes. They override those of Kuma's policies, except for a
/// lower rate limit, which may be that of the Gateway's owner.
pub(super) fn apply_to_route(
    rule: &ResolvedRule,
    route: &mut ir::TrafficPolicy,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    let Some(traffic) = BackendTraffic::of(&rule.policies) else {
        return;
    };
    if let Some(Sourced {
        value,
        source: Some(source),
    }) = traffic.requests_per_second
    {
        let is_lower = |limit: &&ir::RateLimit| {
            let (seconds, nanos) = limit.interval.seconds_and_nanos();
            f64::from(limit.requests) < f64::from(value) * (seconds as f64 + f64::from(nanos) / 1e9)
        };
        if let Some(lower) = route.rate_limit.as_ref().filter(is_lower) {
            let cause = format!(
                "is not applied, because {} has a lower limit: lower it, or ask that policy's owner",
                lower.source.resource
            );
            report_not_applied(&source, &cause, xds_name, report);
        } else {
            route.rate_limit = Some(ir::RateLimit {
                source,
                requests: value,
                interval: Duration::from_millis(1_000),
                status: None,
                headers: Vec::new(),
            });
        }
    }
    if let Some(Sourced {
        value: faults,
        source: Some(source),
    }) = traffic.faults
    {
        let share = ir::Percentage::new(f64::from(faults.per_million) / 10_000.0);
        route.fault = share.map(|percentage| ir::FaultInjection {
            source,
            delay: faults.delay.map(|value| ir::Fault { value, percentage }),
            abort: faults.status.map(|value| ir::Fault { value, percentage }),
            bandwidth_kbps: None,
        });
    }
}

fn probe(check: BackendCheck, cluster: &ir::Cluster) -> ir::Probe {
    let defaults = connection_probe();
    let host = check
        .hostname
        .unwrap_or_else(|| checked_hostname(cluster).to_owned());
    let interval = check.interval.unwrap_or(defaults.interval);
    ir::Probe {
        request: match check.request {
            CheckRequest::Connection => defaults.request.clone(),
            CheckRequest::Http(path, expected_statuses) => ir::ProbeRequest::Http {
                host: Some(host),
                path,
                headers: Vec::new(),
                expected_statuses,
            },
            CheckRequest::Grpc(service) => ir::ProbeRequest::Grpc {
                service,
                authority: host,
            },
        },
        interval,
        no_traffic_interval: Some(interval),
        timeout: check.timeout.unwrap_or(defaults.timeout),
        unhealthy_threshold: check
            .unhealthy_threshold
            .unwrap_or(defaults.unhealthy_threshold),
        healthy_threshold: check
            .healthy_threshold
            .unwrap_or(defaults.healthy_threshold),
        // The interval is often a server's keep-alive time, and a check that meets a closing connection fails.
        reuse_connection: Some(false),
        ..defaults
    }
}

/// Returns the Host header of a check. Servers reject the name of the cluster, which has underscores.
pub(super) fn checked_hostname(cluster: &ir::Cluster) -> &str {
    match &cluster.upstream {
        Upstream::Service { tls: Some(tls), .. }
        | Upstream::External {
            service_tls: Some(tls),
            ..
        } => &tls.sni,
        Upstream::External { endpoints, .. } if endpoints[0].endpoint.has_hostname() => {
            ir::name::trim_trailing_dot(&endpoints[0].endpoint.host)
        }
        _ => "localhost",
    }
}

/// Reports the policies of a rule that has a mesh service, whose cluster all rules share.
pub(super) fn report_mesh_services(rule: &ResolvedRule, xds_name: &str, report: &mut Diagnostics) {
    let mut targets = rule.backends.iter().map(|backend| &backend.target);
    if !targets.any(|target| matches!(target, BackendTarget::Mesh(..))) {
        return;
    }
    for policy in rule.policies.iter().map(|attached| &attached.policy) {
        if let Ok(PolicyContent::BackendTraffic(traffic)) = &policy.content
            && traffic.clone().for_clusters().is_some()
        {
            let cause = "does not apply to the mesh services of a route: target the Gateway, or use a Service or Host";
            report_not_applied(&policy.source, cause, xds_name, report);
        }
    }
}

/// Reports the check or ejection of a rule whose Hosts each have their own cluster, which then has no other endpoint.
pub(super) fn report_separate_hosts(rule: &ResolvedRule, xds_name: &str, report: &mut Diagnostics) {
    let is_host =
        |target: &&BackendTarget| matches!(target, BackendTarget::Service(used) if used.is_host());
    let targets = rule.backends.iter().map(|backend| &backend.target);
    if targets.filter(is_host).count() < 2 {
        return;
    }
    let traffic = BackendTraffic::of(&rule.policies).unwrap_or_default();
    let check = traffic.health_check.and_then(|check| check.source);
    let ejection = traffic.ejection.and_then(|ejection| ejection.source);
    for source in check.iter().chain(&ejection) {
        let cause = "does not move requests between Hosts that differ in weight, filters or TLS: make them alike";
        report_not_applied(source, cause, xds_name, report);
    }
}

/// Replaces the values that none of Kuma's policies has chosen.
fn add_defaults(cluster: &mut ir::Cluster) {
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
        cluster.balancer = Some(LEAST_REQUEST);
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
