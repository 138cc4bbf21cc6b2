//! Warns about TrafficLogs and TrafficPermissions that select a builtin gateway without effect
//! (policies §4.8, §4.10).

use torii_proto::kuma::mesh::v1alpha1::Selector;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::{GatewayBinding, GatewayWarning, ListenerBinding};
use crate::kinds::{TrafficLog, TrafficPermission};
use crate::policy::{self, PASS_THROUGH, Policy};
use crate::tags::{ANY, SERVICE, Tags, match_rank};

pub(super) fn check(gateway: &GatewayBinding<'_>) -> Vec<GatewayWarning> {
    let mut warnings = Vec::new();
    for log in &gateway.logs {
        warnings.extend(check_log(gateway, log));
    }
    for permission in &gateway.permissions {
        warnings.extend(check_permission(gateway, permission));
    }
    warnings
}

/// Warns about a TrafficLog for part of a gateway's traffic. A gateway has one access log, which is
/// selected by the tags of its proxies and applies to all destinations.
fn check_log(gateway: &GatewayBinding<'_>, log: &Policy<TrafficLog>) -> Option<GatewayWarning> {
    let warning = |field: &str, fix: &str| GatewayWarning {
        resource: log.key.clone(),
        field: field.to_owned(),
        reason: format!(
            "has no effect on {}, because a builtin gateway logs either all of its traffic or none: {fix}",
            gateway.key
        ),
    };
    let mut selected_listeners = gateway
        .listeners
        .iter()
        .filter(|listener| policy::has_source(log, &[listener.tags]));

    if logs_all_destinations(log) {
        let selects_listener = selected_listeners.next().is_some();
        let selects_proxies = policy::has_source(log, &[gateway.proxy_tags]);
        return (selects_listener && !selects_proxies)
            .then(|| warning("sources", "select only tags that its Dataplanes have"));
    }

    // A policy for the clients of some other service does not concern the gateway.
    let has_backend = gateway
        .backends
        .iter()
        .any(|backend| policy::has_destination(log, backend));
    let concerns_gateway = selected_listeners.any(|listener| {
        has_backend
            || matches_explicitly(&log.spec.sources, listener.tags)
            || routes_to_destination(listener, log)
    });
    concerns_gateway.then(|| warning("destinations", "use the destination kuma.io/service: '*'"))
}

fn logs_all_destinations(log: &Policy<TrafficLog>) -> bool {
    let any_service = Tags::from([(SERVICE.to_owned(), PASS_THROUGH.to_owned())]);
    policy::has_destination(log, &any_service)
}

/// Returns whether a route of `listener` has a backend among the destinations of `log`.
fn routes_to_destination(listener: &ListenerBinding<'_>, log: &Policy<TrafficLog>) -> bool {
    listener.routes.iter().any(|(_, route)| match route {
        Route::Http(http) => http
            .rules
            .iter()
            .flat_map(|rule| &rule.backends)
            .any(|backend| policy::has_destination(log, &backend.destination)),
        Route::Tcp(tcp) => tcp
            .rules
            .iter()
            .flat_map(|rule| &rule.backends)
            .any(|backend| policy::has_destination(log, &backend.destination)),
    })
}

/// Warns about a permission that appears to restrict the clients of a listener and does not.
fn check_permission(
    gateway: &GatewayBinding<'_>,
    permission: &Policy<TrafficPermission>,
) -> Option<GatewayWarning> {
    let spec = &permission.spec;
    // A permission for all clients does not appear to restrict them.
    if spec.sources.iter().any(is_wildcard) {
        return None;
    }
    let warning = |field: &str, reason: &str| GatewayWarning {
        resource: permission.key.clone(),
        field: field.to_owned(),
        reason: format!(
            "has no effect on the listeners of {}, {reason}",
            gateway.key
        ),
    };
    let is_named =
        |listener: &ListenerBinding<'_>| matches_explicitly(&spec.destinations, listener.tags);
    let (cross_mesh, unauthenticated): (Vec<_>, Vec<_>) = gateway
        .listeners
        .iter()
        .filter(|listener| policy::has_destination(permission, listener.tags))
        .partition(|listener| listener.spec.cross_mesh);

    if cross_mesh.is_empty() && unauthenticated.into_iter().any(is_named) {
        return Some(warning(
            "destinations",
            "which accept any client: only listeners with crossMesh: true authenticate their clients",
        ));
    }
    if TrafficPermission::restricts_cross_mesh(spec) {
        return None;
    }

    // A permission for all services is reported only if nothing more specific replaces it.
    let appears_to_apply = cross_mesh
        .into_iter()
        .any(|listener| is_named(listener) || is_best_match(gateway, permission, listener));
    appears_to_apply.then(|| {
        warning(
            "sources",
            "because no source names a mesh: to restrict the clients of a crossMesh listener, add the tag kuma.io/mesh to the sources",
        )
    })
}

/// Returns whether no permission restricts the cross-mesh `listener`, and `permission` is the one
/// that an inbound with the same tags would get.
fn is_best_match(
    gateway: &GatewayBinding<'_>,
    permission: &Policy<TrafficPermission>,
    listener: &ListenerBinding<'_>,
) -> bool {
    let permissions = || gateway.permissions.iter().copied();
    TrafficPermission::for_cross_mesh_listener(permissions(), listener.tags).is_none()
        && policy::for_inbound(permissions(), listener.tags)
            .is_some_and(|best| best.key == permission.key)
}

/// Returns whether a selector with at least one exact value matches `tags`.
fn matches_explicitly(selectors: &[Selector], tags: &Tags) -> bool {
    selectors
        .iter()
        .filter(|selector| !is_wildcard(selector))
        .any(|selector| match_rank(&selector.r#match, tags).is_some())
}

fn is_wildcard(selector: &Selector) -> bool {
    selector.r#match.values().all(|value| value == ANY)
}
