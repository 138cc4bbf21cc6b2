//! Selects the policies that apply to a gateway's routes and destinations (policies §3.3-§3.5).
//!
//! Connection policies are selected from a listener's candidates by backend. Logging, tracing and
//! proxy templates apply to the gateway as a whole.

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

/// The route settings that result from policies.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutePolicies {
    pub(crate) retries: Option<Retries>,
    /// `None` if the route has no backends.
    pub(crate) timeouts: Option<Timeouts>,
    /// Per-route filter configuration, sorted by filter name.
    pub(crate) filters: Vec<(&'static str, Any)>,
    /// Name of the RateLimit policy that is included in `filters`.
    pub(crate) rate_limit_name: Option<String>,
    /// Policies that could not be applied, each with the reason.
    pub(crate) errors: Vec<(ResourceKey, String)>,
}

/// A route backend in the form used for policy matching.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyTarget<'a> {
    pub(crate) destination: &'a Tags,
    pub(crate) protocol: Protocol,
}

/// Applies a listener's policies to an HTTP route. `backends` does not include mirrors.
pub(crate) fn route(policies: &ListenerPolicies, backends: &[PolicyTarget<'_>]) -> RoutePolicies {
    let mut applied = RoutePolicies::default();
    if backends.is_empty() {
        return applied;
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
    applied.timeouts = Some(Timeouts::for_gateway(&timeouts, protocol));
    applied.retries = retry_protocol(backends).and_then(|protocol| {
        let retries = layers::<Retry>(policies, backends);
        retry::for_route(&retries, protocol)
    });
    if let Some(policy) = rate_limit(policies, backends) {
        match limiting::per_route(&policy.spec) {
            Ok(Some(config)) => {
                applied.filters.push((limiting::FILTER, config));
                applied.rate_limit_name = Some(policy.key.name.clone());
            }
            Ok(None) => {}
            Err(reason) => applied.errors.push((policy.key.clone(), reason)),
        }
    }
    if let Some(policy) = fault_injection_policy(policies, backends) {
        match fault_injection::per_route(&policy.spec) {
            Ok(config) => applied
                .filters
                .extend(config.map(|config| (fault_injection::FILTER, config))),
            Err(reason) => applied.errors.push((policy.key.clone(), reason)),
        }
    }
    applied.filters.sort_unstable_by_key(|(name, _)| *name);
    applied
}

/// Returns the retry policy of a virtual host. This is the policy for services that no policy names
/// explicitly, so it covers most routes.
pub(crate) fn host_retry_policy(policies: &ListenerPolicies) -> Option<RetryPolicy> {
    let any = Tags::from([(SERVICE.to_owned(), ANY.to_owned())]);
    let layers = policy::layers_for_destination(&policies.of_kind::<Retry>(), &any);
    let specs: Vec<_> = layers.into_iter().map(|policy| &policy.spec).collect();
    retry::for_route(&specs, Protocol::Http).map(|retries| retries.policy)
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

/// The connection settings of a TCP or TLS listener that result from policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TcpPolicies {
    /// Maximum number of connection attempts.
    pub(crate) max_connect_attempts: Option<u32>,
    /// Idle timeout of a connection.
    pub(crate) idle_timeout: Duration,
}

/// Returns the settings shared by all connections to these destinations. Each destination is paired
/// with the policies of the listener that routes to it.
pub(crate) fn tcp_policies<'a>(
    backends: impl Iterator<Item = (&'a Tags, &'a ListenerPolicies)> + Clone,
) -> TcpPolicies {
    let retries = layers_for_backends::<Retry>(backends.clone());
    let timeouts = layers_for_backends::<Timeout>(backends);
    TcpPolicies {
        max_connect_attempts: retry::max_connect_attempts(&retries),
        idle_timeout: Timeouts::for_gateway(&timeouts, Protocol::Tcp).tcp_idle,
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
) -> Vec<&'a K::Spec> {
    layers_for_backends::<K>(
        backends
            .iter()
            .map(|backend| (backend.destination, policies)),
    )
}

fn layers_for_backends<'a, 'b, K: ConnectionPolicy>(
    backends: impl Iterator<Item = (&'b Tags, &'a ListenerPolicies)>,
) -> Vec<&'a K::Spec> {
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
    let winner_layers = winner_layers.into_iter().flatten();
    winner_layers.map(|policy| &policy.spec).collect()
}

/// Returns the RateLimit that applies to a route.
pub(crate) fn rate_limit<'a>(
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
pub(crate) fn fault_injection_policy<'a>(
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
