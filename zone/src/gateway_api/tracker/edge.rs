//! Completes the ancestors of edge policies and ACMECertificates with `Programmed`.

use torii_api_types::gateway_api::{reason, unknown};
use torii_gateway_api::edge::AttachedPolicy;
use torii_gateway_api::{ResolvedGateway, ResolvedListener};
use torii_ir::ResourceRef;
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, PROGRAMMED, ParentStatus, find,
};
use torii_resource::{Resource, ResourceKey, edge};
use torii_translate::{listener_uses, route_uses};

use crate::engine::problems::Unapplied;

/// Returns `Programmed` for an ancestor that has not accepted the object.
pub(super) fn not_accepted(ancestor: &ParentStatus) -> ApiCondition {
    let accepted = find(&ancestor.conditions, ACCEPTED);
    match accepted.filter(|condition| condition.status == ApiConditionStatus::Unknown) {
        Some(pending) => unknown(PROGRAMMED, reason::PENDING, &pending.message),
        None => ApiCondition::new(PROGRAMMED, false, reason::INVALID, "it is not accepted"),
    }
}

/// Returns whether a policy can yield to that of a gateway which is not `overridable`.
pub(super) fn can_be_overridden(policy: &Resource) -> bool {
    policy.key.kind.as_str() == "AuthenticationPolicy"
        && !edge::targets(policy)
            .iter()
            .any(|target| ["Gateway", "MeshGateway"].contains(&&*target.reference.kind))
}

/// Returns `Programmed` for an acknowledged policy that is not applied somewhere.
pub(super) fn not_applied(can_be_overridden: bool, why: &Unapplied) -> ApiCondition {
    match why {
        Unapplied::Unenforceable(cause) => {
            ApiCondition::new(PROGRAMMED, false, reason::UNENFORCEABLE, cause)
        }
        Unapplied::NoEffect(cause) if can_be_overridden => {
            ApiCondition::new(PROGRAMMED, false, reason::OVERRIDDEN, cause)
        }
        Unapplied::NoEffect(cause) => {
            ApiCondition::new(PROGRAMMED, true, reason::PARTIALLY_PROGRAMMED, cause)
        }
    }
}

/// Returns whether a policy or certificate depends on an xDS resource of `gateway`. Clusters that no route
/// uses count, because they can be those of an authorization service or an issuer.
pub(super) fn uses(gateway: &ResolvedGateway, key: &ResourceKey, xds: &str) -> bool {
    let all = gateway.listeners.iter();
    let mut users = all
        .clone()
        .filter(|listener| listener_uses(gateway, listener, xds))
        .peekable();
    if users.peek().is_none() {
        let mut routes = all.flat_map(|listener| listener.routes.values());
        return !routes.any(|route| route_uses(route, xds));
    }
    edge::policy_kind(key.kind.as_str()).is_none()
        || users.flat_map(attached).any(|attached| {
            let policy = &attached.policy.source.resource;
            policy.kind == key.kind.as_str() && *policy.name == *key.name
        })
}

fn attached(listener: &ResolvedListener) -> impl Iterator<Item = &AttachedPolicy> {
    let rules = listener.routes.values().flat_map(|route| &route.rules);
    let of_rules = rules.flat_map(|rule| rule.policies.iter());
    listener.policies.iter().chain(of_rules)
}

/// Returns whether a policy applies to a route on one of `listeners`.
pub(super) fn has_policy(listeners: &[&ResolvedListener], route: &ResourceRef) -> bool {
    listeners.iter().any(|listener| {
        listener.routes.get(route).is_some_and(|route| {
            !listener.policies.is_empty()
                || route.rules.iter().any(|rule| !rule.policies.is_empty())
        })
    })
}
