//! Renders the timeouts, hash policies and circuit breaker of an inbound.

use torii_ir::{self as ir, Duration, Sourced};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::{HeaderMatcher, Route};
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_resource::targetref::{MatchedPolicies, SpiffeIdMatch, SpiffeIdMatchType};
use torii_translate::policy::inbound::InboundTraffic;

use crate::default_circuit_breaker;
use crate::sidecar::inbound::model::ServedInbound;
use torii_render::policy::{circuit_breaker, load_balancer, panic_threshold};
use torii_render::wire;

/// Idle timeout of connections without a MeshTimeout (policies §7.2).
pub(crate) const IDLE_TIMEOUT_MILLIS: u32 = 7_200_000;

/// Timeouts without a MeshTimeout (policies §7.2).
const CONNECT_TIMEOUT: Duration = Duration::from_millis(10_000);
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_millis(IDLE_TIMEOUT_MILLIS);

/// The header in which Envoy lists the URI names of the client's certificate before it selects a
/// route, each as `;URI=NAME`. Envoy removes a value that the client sent.
const CLIENT_CERTIFICATE_HEADER: &str = "x-forwarded-client-cert";

/// Resolves the policies of a sidecar's inbound.
pub(crate) fn resolve(inbound: &ServedInbound<'_>, matched: &MatchedPolicies) -> InboundTraffic {
    InboundTraffic::for_sidecar(matched, inbound.workload.protocol, default_timeouts())
}

/// Returns the timeouts of the connections to the application.
pub(crate) fn upstream_timeouts(traffic: &InboundTraffic) -> ir::Timeouts {
    traffic.upstream.clone().unwrap_or_else(default_timeouts)
}

fn default_timeouts() -> ir::Timeouts {
    let default = |value| Sourced {
        value,
        source: None,
    };
    ir::Timeouts {
        connect: default(CONNECT_TIMEOUT),
        idle: default(IDLE_TIMEOUT),
        max_stream: default(Duration::ZERO),
        max_connection: None,
    }
}

/// Sets the limits and outlier detection of the application's cluster.
pub(crate) fn apply_circuit_breaker(traffic: &InboundTraffic, cluster: &mut Cluster) {
    let Some(breaker) = &traffic.circuit_breaker else {
        cluster.circuit_breakers =
            Some(circuit_breaker::breakers(default_circuit_breaker().limits));
        return;
    };
    circuit_breaker::apply(breaker, cluster);
    if let Some(percent) = breaker.panic_threshold {
        panic_threshold::set(percent, cluster);
    }
}

/// Sets the timeouts and hash policies of routes. Each route is preceded by a copy for the clients
/// that have their own timeouts.
pub(crate) fn apply_to_routes(traffic: &InboundTraffic, routes: Vec<Route>) -> Vec<Route> {
    let requests = &traffic.requests;
    let mut all = Vec::new();
    for mut route in routes {
        set_timeouts(
            &mut route,
            requests.request_timeout.as_ref(),
            requests.stream_idle_timeout.as_ref(),
        );
        if let Some(Action::Route(action)) = &mut route.action {
            action.hash_policy = load_balancer::hash_policies(requests.hash.as_ref());
        }
        for entry in &traffic.by_client {
            all.extend(client_matchers(&entry.client).map(|matcher| {
                let mut copy = route.clone();
                copy.r#match.get_or_insert_default().headers.push(matcher);
                set_timeouts(
                    &mut copy,
                    entry.request.as_ref(),
                    entry.stream_idle.as_ref(),
                );
                copy
            }));
        }
        all.push(route);
    }
    all
}

fn set_timeouts(
    route: &mut Route,
    request: Option<&Sourced<Duration>>,
    idle: Option<&Sourced<Duration>>,
) {
    if let Some(Action::Route(action)) = &mut route.action {
        action.timeout = wire::timeout(request).or(action.timeout);
        action.idle_timeout = wire::timeout(idle).or(action.idle_timeout);
    }
}

/// Returns matchers of which one holds for a client with this identity.
fn client_matchers(client: &SpiffeIdMatch) -> impl Iterator<Item = HeaderMatcher> {
    let name = format!(";URI={}", client.value);
    let patterns = match client.match_type {
        SpiffeIdMatchType::Prefix => vec![MatchPattern::Contains(name)],
        SpiffeIdMatchType::Exact => vec![
            MatchPattern::Contains(format!("{name};")),
            MatchPattern::Suffix(name),
        ],
    };
    patterns.into_iter().map(|pattern| HeaderMatcher {
        name: CLIENT_CERTIFICATE_HEADER.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(pattern),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    })
}
