//! Selects the policies that apply to a gateway's routes and destinations (policies §3.3-§3.5).
//!
//! Connection policies are selected from a listener's candidates by backend. Logging, tracing and
//! proxy templates apply to the gateway as a whole.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Sourced};
use torii_mesh::{GatewayGroupView, ListenerPolicies, Protocol};
use torii_resource::ResourceKey;
use torii_resource::kinds::{
    FaultInjection, ProxyTemplate, RateLimit, Retry, Timeout, TrafficLog, TrafficTrace,
};
use torii_resource::policy::{self, ConnectionPolicy, PASS_THROUGH, Policy};
use torii_resource::tags::{ANY, PROTOCOL, SERVICE, Tags};
use torii_resource::targetref::{Destination, TargetRefPolicy};

use crate::policy::timeout::legacy::Timeouts;
use crate::policy::{fault_injection, mesh, rate_limit, retry, timeout};

/// A route backend in the form used for policy matching.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyTarget<'a> {
    pub(crate) destination: &'a Tags,
    pub(crate) protocol: Protocol,
    /// What the items of targetRef policies are compared with.
    pub(crate) service: Destination<'a>,
}

/// Applies a listener's policies to an HTTP route. `backends` does not include mirrors. A policy
/// that Envoy would reject is reported for the route table `table` and omitted. `routes` are the
/// MeshHTTPRoutes that the rule was merged from, if any.
pub(crate) fn route(
    policies: &ListenerPolicies,
    routes: &[Arc<TargetRefPolicy>],
    backends: &[PolicyTarget<'_>],
    zone_failover: bool,
    table: &str,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    if backends.is_empty() {
        return ir::TrafficPolicy::default();
    }
    let any_grpc = backends
        .iter()
        .any(|backend| backend.protocol == Protocol::Grpc);
    let protocol = if any_grpc {
        Protocol::Grpc
    } else {
        Protocol::Http
    };
    let timeouts = layers::<Timeout>(policies, backends);
    if !any_grpc {
        report_unused_grpc_section(&timeouts, table, report);
    }
    let timeouts = Timeouts::for_gateway(&timeouts, protocol);
    let mut applied = ir::TrafficPolicy {
        hash: None,
        request_timeout: Some(timeouts.request),
        stream_idle_timeout: Some(timeouts.stream_idle),
        retry: retry_protocol(backends).and_then(|protocol| {
            retry::legacy::for_route(
                &layers::<Retry>(policies, backends),
                protocol,
                zone_failover,
            )
        }),
        // As in Kuma, a RateLimit overrides MeshRateLimits, and a MeshFaultInjection overrides
        // FaultInjections.
        rate_limit: rate_limit_policy(policies, backends)
            .and_then(|policy| {
                valid(
                    rate_limit::legacy::translate(policy),
                    &policy.key,
                    table,
                    report,
                )
            })
            .or_else(|| rate_limit::mesh::route(&policies.matched, routes, table, report)),
        fault: fault_injection_policy(policies, backends)
            .filter(|_| fault_injection::mesh::listener(&policies.matched, table, report).is_none())
            .and_then(|policy| {
                valid(
                    fault_injection::legacy::translate(policy),
                    &policy.key,
                    table,
                    report,
                )
            }),
    };
    let services = backends.iter().map(|backend| backend.service);
    mesh::apply_to_gateway_route(
        &mut applied,
        &policies.matched,
        routes,
        services,
        zone_failover,
    );
    timeout::report_shorter_idle_timeout(&applied, table, report);
    applied
}

/// Reports a Timeout that has only a `grpc` section, for named services that do not use gRPC.
fn report_unused_grpc_section(
    timeouts: &[&Policy<Timeout>],
    table: &str,
    report: &mut Diagnostics,
) {
    let unused = timeouts.iter().filter(|policy| {
        let mut destinations = policy.spec.destinations.iter();
        let conf = policy.spec.conf.unwrap_or_default();
        conf.grpc.is_some()
            && conf.http.is_none()
            && destinations.all(|selector| {
                selector
                    .r#match
                    .get(SERVICE)
                    .is_some_and(|name| name != ANY)
            })
    });
    for policy in unused {
        let location = DiagnosticLocation {
            xds_name: table,
            resource: &policy.key,
        };
        let reason = "has no effect on a destination whose protocol is not grpc: tag the service with kuma.io/protocol: grpc, or use conf.http";
        report.note(location, "conf.grpc", reason);
    }
}

/// Returns the result of translating a policy, or reports its error.
fn valid<T>(
    translated: Result<Option<T>, String>,
    resource: &ResourceKey,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<T> {
    translated.unwrap_or_else(|reason| {
        report.error(DiagnosticLocation { xds_name, resource }, "conf", reason);
        None
    })
}

/// Returns every valid RateLimit that selects a listener of the gateway, oldest first, followed by
/// the MeshRateLimits. Each name occurs once.
pub(crate) fn rate_limits(view: &GatewayGroupView) -> Vec<ir::RateLimit> {
    let listeners = view.listeners.iter().map(|listener| &listener.policies);
    let all = listeners.chain(view.api.iter().map(|api| &api.policies));
    let candidates = all.clone().flat_map(|own| own.of_kind::<RateLimit>());
    let by_age: BTreeMap<_, _> = candidates
        .map(|candidate| candidate.policy)
        .map(|policy| ((policy.created, &policy.key.name), policy))
        .collect();
    let policies = by_age.into_values();
    let merged = all.flat_map(|own| rate_limit::mesh::candidates(&own.matched));
    let mut names = BTreeSet::new();
    policies
        .filter_map(|policy| rate_limit::legacy::translate(policy).ok()?)
        .chain(merged)
        .filter(|limit| names.insert(limit.source.resource.name.clone()))
        .collect()
}

/// Returns the maximum number of connection attempts and the idle timeout that all connections to
/// these destinations share (policies §3.4). Each destination is paired with the policies of the
/// listener that routes to it.
pub(crate) fn tcp<'a>(
    backends: impl Iterator<Item = (&'a Tags, &'a ListenerPolicies)> + Clone,
) -> (Option<Sourced<u32>>, Sourced<ir::Duration>) {
    let retries = layers_for_backends::<Retry>(backends.clone());
    let timeouts = layers_for_backends::<Timeout>(backends.clone());
    let mut applied = (
        retry::legacy::max_connect_attempts(&retries),
        Timeouts::for_gateway(&timeouts, Protocol::Tcp).tcp_idle,
    );
    for (_, policies) in backends.take(1) {
        mesh::apply_to_gateway_tcp(&mut applied, &policies.matched);
    }
    applied
}

/// Returns the retry policy of a virtual host. This is the policy for services that no policy names
/// explicitly, so it covers most routes.
pub(crate) fn common_retry(policies: &ListenerPolicies, zone_failover: bool) -> Option<ir::Retry> {
    let any = Tags::from([(SERVICE.to_owned(), ANY.to_owned())]);
    let layers = policy::layers_for_destination(&policies.of_kind::<Retry>(), &any);
    let retry = retry::legacy::for_route(&layers, Protocol::Http, zone_failover);
    mesh::common_retry(retry, &policies.matched, zone_failover)
}

/// Returns the protocol whose retry settings apply to an HTTP route.
///
/// This is gRPC if all backends use gRPC. Otherwise it is HTTP, regardless of the services'
/// protocols, because the incoming traffic is HTTP. Returns `None` if the route itself tags all
/// backends as TCP or Kafka.
fn retry_protocol(backends: &[PolicyTarget<'_>]) -> Option<Protocol> {
    let tagged_protocol =
        |backend: &PolicyTarget<'_>| Protocol::parse(backend.destination.get(PROTOCOL)?);
    let is_non_http = |protocol| matches!(protocol, Some(Protocol::Tcp | Protocol::Kafka));
    if backends
        .iter()
        .all(|backend| backend.protocol == Protocol::Grpc)
    {
        Some(Protocol::Grpc)
    } else if backends
        .iter()
        .all(|backend| is_non_http(tagged_protocol(backend)))
    {
        None
    } else {
        Some(Protocol::Http)
    }
}

/// Returns the TrafficLog that selects the gateway's access log backend (policies §4.10).
pub(crate) fn log(view: &GatewayGroupView) -> Option<&Policy<TrafficLog>> {
    policy::for_outbound(view.policies(), &[&view.tags], PASS_THROUGH)
}

/// Returns the TrafficTrace that selects the gateway's tracing backend (policies §4.11).
pub(crate) fn trace(view: &GatewayGroupView) -> Option<&Policy<TrafficTrace>> {
    policy::for_proxy(view.policies(), &[&view.tags])
}

/// Returns the ProxyTemplate that modifies the gateway's resources (policies §4.5).
pub(crate) fn template(view: &GatewayGroupView) -> Option<&Policy<ProxyTemplate>> {
    policy::for_proxy(view.policies(), &[&view.tags])
}

/// Returns the policy that applies to a route, followed by the less specific policies for the same
/// backend. A field that one layer leaves unset is taken from the next.
fn layers<'a, K: ConnectionPolicy>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Vec<&'a Policy<K>> {
    layers_for_backends::<K>(
        backends
            .iter()
            .map(|backend| (backend.destination, policies)),
    )
}

fn layers_for_backends<'a, 'b, K: ConnectionPolicy>(
    backends: impl Iterator<Item = (&'b Tags, &'a ListenerPolicies)>,
) -> Vec<&'a Policy<K>> {
    let layers: Vec<_> = backends
        .map(|(destination, policies)| {
            let layers = policy::layers_for_destination(&policies.of_kind::<K>(), destination);
            (destination, layers)
        })
        .collect();
    let top_layers = layers
        .iter()
        .map(|(destination, layers)| (*destination, layers.first().copied()));
    let Some(winner) = policy::for_route(top_layers) else {
        return Vec::new();
    };
    let winner_layers = layers.into_iter().map(|(_, layers)| layers).find(|layers| {
        let first = layers.first();
        first.is_some_and(|first| first.key == winner.key)
    });
    winner_layers.unwrap_or_default()
}

/// Returns the RateLimit that applies to a route.
fn rate_limit_policy<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<RateLimit>> {
    let candidates = policies.of_kind::<RateLimit>();
    policy::for_route(backends.iter().map(|backend| {
        let policy = policy::for_destination(&candidates, backend.destination);
        (backend.destination, policy)
    }))
}

/// Returns the FaultInjection that applies to a route.
///
/// Its destination selector must include the protocol tag, which routes rarely set, so the
/// backend's protocol is added before matching (policies §4.3).
fn fault_injection_policy<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<FaultInjection>> {
    let candidates = policies.of_kind::<FaultInjection>();
    if candidates.is_empty() {
        return None;
    }
    let destinations: Vec<Tags> = backends
        .iter()
        .map(|backend| {
            let mut tags = backend.destination.clone();
            tags.entry(PROTOCOL.to_owned())
                .or_insert_with(|| backend.protocol.as_str().to_owned());
            tags
        })
        .collect();
    policy::for_route(
        destinations
            .iter()
            .map(|tags| (tags, policy::for_destination(&candidates, tags))),
    )
}
