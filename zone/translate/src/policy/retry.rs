//! Decides the retries of requests and the attempts to open a TCP connection. Without a policy, only
//! the rules of Gateway API have retries.

pub mod legacy;
mod mesh;

use torii_index::{ListenerPolicies, Protocol};
use torii_ir::{self as ir, Diagnostics, Sourced};
use torii_resource::defaults;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::mesh_retry::MeshRetryConf;
use torii_resource::kinds::{MeshRetry, Retry};
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, PROTOCOL, SERVICE, Tags};
use torii_resource::targetref::{Destination, Merged};

use crate::policy::context::{
    PolicyContext, PolicyScope, PolicyTarget, RuleValues, layers_for_backends,
};
use crate::policy::load_balancer;

/// Returns the retries of a route. Those of the rule replace the policies as a whole. Unlike in Kuma,
/// zero retries also override what is less specific.
pub(super) fn for_route(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<ir::Retry> {
    let of_rule = context.rule.and_then(|rule| rule.retry.clone());
    let mut retry = of_rule
        .or_else(|| from_policies(context, report))
        .filter(|retry| retry.retries != Some(0))?;
    retry.zone_failover = load_balancer::needs_zone_failover(context);
    if let Some(rule) = context.rule {
        // In Gateway API, a response is retried only if the rule or a policy lists its status.
        retry.safe_methods = false;
        if let Some(timeout) = rule.attempt_timeout {
            // Without retries of the rule, the timeout of the request is that of its only attempt.
            retry.per_try_timeout = if rule.retry.is_some() {
                timeout.nonzero()
            } else {
                None
            };
        }
    }
    Some(retry)
}

fn from_policies(context: &PolicyContext<'_>, report: &mut Diagnostics) -> Option<ir::Retry> {
    let mut layers = context.own_layers::<MeshRetry>();
    let has_own_grpc =
        context.protocol() == Protocol::Grpc && layers.any(|layer| layer.sets("grpc"));
    let (legacy_protocol, mesh_protocol) = match context.scope {
        PolicyScope::Listener { .. } if has_own_grpc => (Some(Protocol::Grpc), Protocol::Grpc),
        // As in Kuma, a gateway uses the `http` section of a MeshRetry for all requests.
        PolicyScope::Listener { .. } => (retry_protocol(context.backends), Protocol::Http),
        PolicyScope::Outbound { .. } => (Some(context.protocol()), context.protocol()),
    };
    let layers: Vec<&Policy<Retry>> = context.legacy_layers();
    let is_default =
        |policy: &&Policy<Retry>| defaults::is_default_retry(&policy.key, &policy.spec);
    let legacy = if context.rule.is_some() && layers.iter().all(is_default) {
        Some(ir::Retry::gateway_default())
    } else {
        legacy_protocol.and_then(|protocol| legacy::for_route(&layers, protocol, false))
    };
    context
        .merged::<MeshRetry>(report)
        .and_then(|merged| mesh::for_route(&merged, mesh_protocol, legacy.as_ref()))
        .or_else(|| context.defaults()?.retry.clone())
        .or(legacy)
}

/// Returns the retries of a gateway's virtual host. These are the retries for services that no policy
/// names explicitly, so they cover most routes. `rule` is as in [`PolicyContext`].
pub(crate) fn for_host(scope: PolicyScope<'_>, rule: Option<&RuleValues>) -> Option<ir::Retry> {
    let any = PolicyTarget {
        destination: &Tags::from([(SERVICE.to_owned(), ANY.to_owned())]),
        protocol: Protocol::Http,
        service: Destination::Any,
    };
    let context = PolicyContext {
        scope,
        backends: &[any],
        routes: &[],
        rule,
        xds_name: "",
    };
    // The routes report any problem.
    for_route(&context, &mut Diagnostics::default())
}

/// Returns the maximum number of connection attempts of a gateway's TCP route. Each backend is
/// paired with the policies of the listener that routes to it.
pub(crate) fn for_tcp_route(backends: &[(&Tags, &ListenerPolicies)]) -> Option<Sourced<u32>> {
    let (_, policies) = backends.first()?;
    let services = backends.iter().map(|(tags, _)| Destination::Tagged {
        service: tags.get(SERVICE).map_or("", String::as_str),
        // Only a reference to a stored service depends on the zone.
        zone: "",
    });
    let (layers, _) = policies
        .matched
        .rule_layers(MeshRetry::DESCRIPTOR.name, services, &[]);
    let merged = Merged::new(layers);
    max_connect_attempts(merged, &layers_for_backends(backends.iter().copied()))
}

/// Returns the maximum number of connection attempts of a sidecar's outbound.
pub(super) fn for_outbound(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<Sourced<u32>> {
    max_connect_attempts(
        context.merged::<MeshRetry>(report),
        &context.legacy_layers(),
    )
}

fn max_connect_attempts(
    merged: Option<Merged<'_, MeshRetryConf>>,
    layers: &[&Policy<Retry>],
) -> Option<Sourced<u32>> {
    merged
        .and_then(|merged| mesh::max_connect_attempts(&merged))
        .or_else(|| legacy::max_connect_attempts(layers))
}

/// Returns the protocol whose section of a Retry applies to a gateway's HTTP route.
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
