//! Describes what MeshTimeouts, MeshRetries, MeshCircuitBreakers, MeshHealthChecks and
//! MeshLoadBalancingStrategies contribute to a request, and which of their fields do.

use std::collections::{BTreeMap, BTreeSet};

use torii_ir::{self as ir, Balancer, Detection, HashInput, ProbeRequest, Source};

use crate::limits::format_duration;

/// A cluster that a route sends requests to, and its endpoints if it is in the mesh.
pub(crate) type RouteCluster<'a> = (&'a ir::Cluster, Option<&'a ir::Endpoints>);

/// Returns whether the source is in a targetRef policy, whose fields are all below `spec`.
fn is_target_ref(source: &Source) -> bool {
    source.field.starts_with("spec.")
}

/// Returns one line per edge policy or item of a targetRef policy, with the fields of it that apply.
pub(crate) fn set_by(traffic: &ir::TrafficPolicy, clusters: &[RouteCluster<'_>]) -> Vec<String> {
    let timeouts = [&traffic.request_timeout, &traffic.stream_idle_timeout];
    let mut sources: Vec<&Source> = timeouts
        .into_iter()
        .filter_map(|time| time.as_ref()?.source.as_ref())
        .collect();
    sources.extend(traffic.retry.iter().flat_map(|retry| &retry.sources));
    sources.extend(traffic.hash.iter().map(|hash| &hash.source));
    for (cluster, endpoints) in clusters {
        let timeouts = &cluster.timeouts;
        let timeouts = [&timeouts.connect, &timeouts.idle, &timeouts.max_stream]
            .into_iter()
            .chain(&timeouts.max_connection);
        sources.extend(timeouts.filter_map(|time| time.source.as_ref()));
        sources.extend(&cluster.circuit_breaker.sources);
        sources.extend(cluster.health_check.iter().flat_map(|check| &check.sources));
        sources.extend(&cluster.balancer_sources);
        let localities = endpoints.and_then(|endpoints| endpoints.localities.as_ref());
        sources.extend(
            localities
                .into_iter()
                .flat_map(|localities| &localities.sources),
        );
    }
    let mut by_item: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for source in sources.into_iter().filter(|source| is_target_ref(source)) {
        let separator = match source.resource.kind {
            "BackendTrafficPolicy" | "ClientTrafficPolicy" => ".",
            _ => ".default.",
        };
        if let Some((item, field)) = source.field.split_once(separator) {
            by_item
                .entry((&source.resource, item))
                .or_default()
                .insert(field);
        }
    }
    let lines = by_item.into_iter().map(|((policy, item), fields)| {
        format!("{policy}, {item}: {}", Vec::from_iter(fields).join(", "))
    });
    lines.collect()
}

/// Describes the hash, and the settings that targetRef policies give each cluster.
pub(crate) fn upstream(traffic: &ir::TrafficPolicy, clusters: &[RouteCluster<'_>]) -> Vec<String> {
    let mut lines: Vec<_> = traffic.hash.iter().map(describe_hash).collect();
    for (cluster, endpoints) in clusters {
        let mut parts = Vec::new();
        let breaker = &cluster.circuit_breaker;
        if breaker.sources.iter().any(is_target_ref) {
            parts.push(describe_circuit_breaker(breaker));
        }
        let check = cluster.health_check.as_deref();
        parts.extend(
            check
                .filter(|check| check.sources.iter().any(is_target_ref))
                .map(describe_health_check),
        );
        if !cluster.balancer_sources.is_empty() {
            parts.push(format!(
                "load balancer {}",
                algorithm(cluster.balancer.as_ref())
            ));
        }
        parts.extend(
            endpoints
                .and_then(|endpoints| endpoints.localities.as_ref())
                .map(describe_localities),
        );
        if endpoints.is_some_and(|endpoints| !endpoints.nearby.is_empty()) {
            parts.push("each proxy prefers the endpoints near its node, by the Service's trafficDistribution".to_owned());
        }
        lines.extend(
            parts
                .iter()
                .map(|part| format!("{}: {part}", cluster.service)),
        );
    }
    lines
}

fn describe_hash(hash: &ir::RequestHash) -> String {
    let keys = hash.keys.iter().map(|key| match &key.input {
        HashInput::Header(name) => format!("header {name}"),
        HashInput::Cookie { name, .. } => format!("cookie {name}"),
        HashInput::SourceIp => "the client's address".to_owned(),
        HashInput::QueryParameter(name) => format!("query parameter {name}"),
        HashInput::FilterState(key) => format!("filter state {key}"),
    });
    format!("hash of {}", Vec::from_iter(keys).join(", "))
}

fn describe_circuit_breaker(breaker: &ir::CircuitBreaker) -> String {
    let limits = breaker.limits;
    let outliers = breaker.outlier_detection;
    let ejection = match outliers.detection {
        Detection::Detectors(detectors) if detectors != ir::Detectors::default() => {
            let errors = detectors.total_errors.and_then(|errors| errors.consecutive);
            match errors.zip(outliers.base_ejection_time) {
                Some((count, time)) => {
                    format!("; {count} errors in a row eject an endpoint for {time}")
                }
                None => "; outliers are ejected".to_owned(),
            }
        }
        _ => String::new(),
    };
    let retries = match limits.retry_budget {
        Some(budget) => format!(
            "retries for {}% of those, or {}",
            budget.percent, budget.minimum
        ),
        None => format!("{} retries", limits.max_retries),
    };
    format!(
        "at most {} connections, {} requests, {} pending requests and {retries}{ejection}",
        limits.max_connections, limits.max_requests, limits.max_pending_requests
    )
}

fn describe_health_check(check: &ir::HealthCheck) -> String {
    let Some(probe) = &check.probe else {
        return "no health check, because the policy has none for this protocol".to_owned();
    };
    let request = match &probe.request {
        ProbeRequest::Tcp { .. } => "TCP".to_owned(),
        ProbeRequest::Http { path, .. } => format!("GET {path}"),
        ProbeRequest::Response { .. } => ProbeRequest::RESPONSE_PATH.to_owned(),
        ProbeRequest::Grpc { .. } => "gRPC".to_owned(),
    };
    format!(
        "health check {request} every {}",
        format_duration(probe.interval)
    )
}

fn algorithm(balancer: Option<&Balancer>) -> &'static str {
    match balancer {
        None => "RoundRobin",
        Some(Balancer::Random) => "Random",
        Some(Balancer::Maglev { .. }) => "Maglev",
        Some(Balancer::LeastRequest { .. }) => "LeastRequest",
        Some(Balancer::RingHash { .. }) => "RingHash",
    }
}

fn describe_localities(localities: &ir::Localities) -> String {
    let affinities = localities
        .affinities
        .iter()
        .map(|tag| format!("weight {} for {}={}", tag.weight, tag.key, tag.value));
    let mut zones: Vec<_> = localities.priorities.iter().collect();
    zones.sort_by_key(|(_, priority)| **priority);
    let zones: Vec<_> = zones.into_iter().map(|(zone, _)| zone.as_str()).collect();
    let failover = match &zones[..] {
        [] => "no failover to other zones".to_owned(),
        zones => format!("failover to {}", zones.join(", ")),
    };
    affinities.chain([failover]).collect::<Vec<_>>().join("; ")
}
