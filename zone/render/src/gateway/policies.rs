//! Policies that govern a destination and a route (policies §3.3-§3.5): the candidates of a listener, asked for
//! backends; and which a gateway as a whole.

use torii_mesh::{GatewayGroupView, ListenerPolicies, Protocol};
use torii_proto::envoy::config::route::v3::RetryPolicy;
use torii_proto::envoy::google::protobuf::{Any, Duration};
use torii_resource::ResourceKey;
use torii_resource::kinds::{
    FaultInjection, ProxyTemplate, RateLimit, Retry, Timeout, TrafficLog, TrafficTrace,
};
use torii_resource::policy::{self, ConnectionPolicy, PASS_THROUGH, Policy};
use torii_resource::tags::{ANY, PROTOCOL, SERVICE, Tags};

use crate::policy::retry::{self, Retries};
use crate::policy::timeout::Timeouts;
use crate::policy::{fault_injection, rate_limit as limiting};

/// Effects of policies on a route.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutePolicies {
    pub(crate) retries: Option<Retries>,
    /// None without backends.
    pub(crate) times: Option<Timeouts>,
    /// By name of the filter, in order.
    pub(crate) filters: Vec<(&'static str, Any)>,
    /// Name of the RateLimit among them.
    pub(crate) limited_by: Option<String>,
    /// Policies that cannot be served, and why.
    pub(crate) faults: Vec<(ResourceKey, String)>,
}

/// A backend of a route, as policies look at it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyTarget<'a> {
    pub(crate) destination: &'a Tags,
    pub(crate) protocol: Protocol,
}

/// Works out the effects of a listener's policies on an HTTP route with these backends, mirrors not among them.
pub(crate) fn route(policies: &ListenerPolicies, backends: &[PolicyTarget<'_>]) -> RoutePolicies {
    let mut effects = RoutePolicies::default();
    if backends.is_empty() {
        return effects;
    }
    let some_grpc = backends.iter().any(|one| one.protocol == Protocol::Grpc);
    let protocol = if some_grpc {
        Protocol::Grpc
    } else {
        Protocol::Http
    };
    let timeouts = layers::<Timeout>(policies, backends);
    effects.times = Some(Timeouts::at_gateway(&timeouts, protocol));
    effects.retries = retried(backends).and_then(|protocol| {
        let retries = layers::<Retry>(policies, backends);
        retry::of_route(&retries, protocol)
    });
    if let Some(policy) = rate_limit(policies, backends) {
        match limiting::per_route(&policy.spec) {
            Ok(Some(config)) => {
                effects.filters.push((limiting::FILTER, config));
                effects.limited_by = Some(policy.key.name.clone());
            }
            Ok(None) => {}
            Err(reason) => effects.faults.push((policy.key.clone(), reason)),
        }
    }
    if let Some(policy) = faults(policies, backends) {
        match fault_injection::per_route(&policy.spec) {
            Ok(config) => effects
                .filters
                .extend(config.map(|config| (fault_injection::FILTER, config))),
            Err(reason) => effects.faults.push((policy.key.clone(), reason)),
        }
    }
    effects.filters.sort_unstable_by_key(|(name, _)| *name);
    effects
}

/// Retry policy of a host: the one that holds for a service that no policy names, and so for most routes.
pub(crate) fn retries_of_host(policies: &ListenerPolicies) -> Option<RetryPolicy> {
    let any = Tags::from([(SERVICE.to_owned(), ANY.to_owned())]);
    let layers = policy::layers_for_destination(&policies.of::<Retry>(), &any);
    let specs: Vec<_> = layers.into_iter().map(|policy| &policy.spec).collect();
    retry::of_route(&specs, Protocol::Http).map(|retries| retries.policy)
}

/// Protocol whose retries an HTTP route has: gRPC where all backends speak it, else HTTP, for that is what comes in, whatever
/// else their services speak. None when the route itself says of all backends that they speak something else.
fn retried(backends: &[PolicyTarget<'_>]) -> Option<Protocol> {
    let of_route = |backend: &PolicyTarget<'_>| Protocol::parse(backend.destination.get(PROTOCOL)?);
    let no_http = |protocol| matches!(protocol, Some(Protocol::Tcp | Protocol::Kafka));
    if backends.iter().all(|one| one.protocol == Protocol::Grpc) {
        Some(Protocol::Grpc)
    } else if backends.iter().all(|one| no_http(of_route(one))) {
        None
    } else {
        Some(Protocol::Http)
    }
}

/// Effects of policies on the connections of a TCP or TLS listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TcpPolicies {
    /// Number of times that a connection is tried.
    pub(crate) attempts: Option<u32>,
    /// Time that a connection may be silent.
    pub(crate) idle: Duration,
}

/// The same for all connections to these destinations, each with the policies of the listener that sends to it.
pub(crate) fn connections<'a>(
    backends: impl Iterator<Item = (&'a Tags, &'a ListenerPolicies)> + Clone,
) -> TcpPolicies {
    let retries = layers_of::<Retry>(backends.clone());
    let timeouts = layers_of::<Timeout>(backends);
    TcpPolicies {
        attempts: retry::max_connect_attempts(&retries),
        idle: Timeouts::at_gateway(&timeouts, Protocol::Tcp).tcp_idle,
    }
}

/// TrafficLog that says where the access logs of a gateway go (policies §4.10).
pub(crate) fn log(shape: &GatewayGroupView) -> Option<&Policy<TrafficLog>> {
    policy::for_outbound(shape.policies(), &[&shape.tags], PASS_THROUGH)
}

/// TrafficTrace that says where the traces of a gateway go (policies §4.11).
pub(crate) fn trace(shape: &GatewayGroupView) -> Option<&Policy<TrafficTrace>> {
    policy::for_proxy(shape.policies(), &[&shape.tags])
}

/// ProxyTemplate that changes all that a gateway gets (policies §4.5).
pub(crate) fn template(shape: &GatewayGroupView) -> Option<&Policy<ProxyTemplate>> {
    policy::for_proxy(shape.policies(), &[&shape.tags])
}

/// The policy that governs a route, and below it those that are more general for the same backend: what one leaves out, the
/// next says.
fn layers<'a, K: ConnectionPolicy>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Vec<&'a K::Spec> {
    layers_of::<K>(backends.iter().map(|one| (one.destination, policies)))
}

fn layers_of<'a, 'b, K: ConnectionPolicy>(
    backends: impl Iterator<Item = (&'b Tags, &'a ListenerPolicies)>,
) -> Vec<&'a K::Spec> {
    let layers: Vec<_> = backends
        .map(|(destination, policies)| {
            let layers = policy::layers_for_destination(&policies.of::<K>(), destination);
            (destination, layers)
        })
        .collect();
    let firsts = layers
        .iter()
        .map(|(destination, layers)| (*destination, layers.first().copied()));
    let Some(winner) = policy::for_route(firsts) else {
        return Vec::new();
    };
    let governed = layers.into_iter().map(|(_, layers)| layers).find(|layers| {
        let first = layers.first();
        first.is_some_and(|first| first.key == winner.key)
    });
    let governed = governed.into_iter().flatten();
    governed.map(|policy| &policy.spec).collect()
}

/// The policy that limits how many requests go to a route.
pub(crate) fn rate_limit<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<RateLimit>> {
    let candidates = policies.of::<RateLimit>();
    policy::for_route(backends.iter().map(|backend| {
        let policy = policy::for_destination(&candidates, backend.destination);
        (backend.destination, policy)
    }))
}

/// The policy that injects faults into a route. It wants the protocol of what it injects into, which routes seldom name (policies §4.3).
pub(crate) fn faults<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<FaultInjection>> {
    let candidates = policies.of::<FaultInjection>();
    if candidates.is_empty() {
        return None;
    }
    let named: Vec<Tags> = backends
        .iter()
        .map(|backend| {
            let mut tags = backend.destination.clone();
            tags.entry(PROTOCOL.to_owned())
                .or_insert_with(|| backend.protocol.as_str().to_owned());
            tags
        })
        .collect();
    policy::for_route(
        named
            .iter()
            .map(|tags| (tags, policy::for_destination(&candidates, tags))),
    )
}
