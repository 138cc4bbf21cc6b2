//! Warns about TrafficLogs and TrafficPermissions that select a builtin gateway without effect
//! (policies §4.8, §4.10).

use torii_proto::kuma::mesh::v1alpha1::Selector;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use super::{GatewayBinding, GatewayWarning, ListenerBinding};
use crate::kinds::{TrafficLog, TrafficPermission};
use crate::policy::{self, PASS_THROUGH, Policy};
use crate::tags::{ANY, SERVICE, Tags, match_rank};

pub(super) fn check(gateway: &GatewayBinding<'_>) -> Vec<GatewayWarning> {
    let logs = gateway.logs.iter();
    let permissions = gateway.permissions.iter();
    logs.filter_map(|log| check_log(gateway, log))
        .chain(permissions.filter_map(|permission| check_permission(gateway, permission)))
        .collect()
}

/// A gateway has one access log, which is selected by the tags of its proxies.
fn check_log(gateway: &GatewayBinding<'_>, log: &Policy<TrafficLog>) -> Option<GatewayWarning> {
    let mut selected = gateway
        .listeners
        .iter()
        .filter(|listener| policy::has_source(log, &[listener.tags]));
    let any_service = Tags::from([(SERVICE.to_owned(), PASS_THROUGH.to_owned())]);
    let (field, fix) = if policy::has_destination(log, &any_service) {
        selected
            .next()
            .filter(|_| !policy::has_source(log, &[gateway.proxy_tags]))?;
        ("sources", "select only tags that its Dataplanes have")
    } else {
        // A policy for the clients of some other service does not concern the gateway.
        let mut backends = gateway.backends.iter();
        let has_backend = backends.any(|backend| policy::has_destination(log, backend));
        selected.find(|listener| {
            has_backend || names(&log.spec.sources, listener.tags) || routes_to(listener, log)
        })?;
        ("destinations", "use the destination kuma.io/service: '*'")
    };
    Some(GatewayWarning {
        resource: log.key.clone(),
        field: field.to_owned(),
        reason: format!(
            "has no effect on {}, because a builtin gateway logs either all of its traffic or none: {fix}",
            gateway.key
        ),
    })
}

fn routes_to(listener: &ListenerBinding<'_>, log: &Policy<TrafficLog>) -> bool {
    listener.routes.iter().any(|(_, route)| match route {
        Route::Http(http) => {
            let mut backends = http.rules.iter().flat_map(|rule| &rule.backends);
            backends.any(|backend| policy::has_destination(log, &backend.destination))
        }
        Route::Tcp(tcp) => {
            let mut backends = tcp.rules.iter().flat_map(|rule| &rule.backends);
            backends.any(|backend| policy::has_destination(log, &backend.destination))
        }
    })
}

/// Warns about a permission that appears to restrict the clients of a listener and does not.
fn check_permission(
    gateway: &GatewayBinding<'_>,
    permission: &Policy<TrafficPermission>,
) -> Option<GatewayWarning> {
    let spec = &permission.spec;
    let listeners = gateway.listeners.iter();
    let (cross_mesh, others): (Vec<_>, Vec<_>) = listeners
        .filter(|listener| policy::has_destination(permission, listener.tags))
        .partition(|listener| listener.spec.cross_mesh);
    let is_named = |listener: &&ListenerBinding<'_>| names(&spec.destinations, listener.tags);
    // A permission for all services is reported only if nothing more specific replaces it.
    let seems_to_apply = |listener: &&ListenerBinding<'_>| {
        let all = || gateway.permissions.iter().copied();
        TrafficPermission::for_cross_mesh_listener(all(), listener.tags).is_none()
            && policy::for_inbound(all(), listener.tags)
                .is_some_and(|winner| winner.key == permission.key)
    };
    let (field, reason) = if spec.sources.iter().any(is_wildcard) {
        return None;
    } else if cross_mesh.is_empty() && others.iter().any(is_named) {
        (
            "destinations",
            "which accept any client: only listeners with crossMesh: true authenticate their clients",
        )
    } else if !TrafficPermission::restricts_cross_mesh(spec)
        && (cross_mesh.iter().any(is_named) || cross_mesh.iter().any(seems_to_apply))
    {
        (
            "sources",
            "because no source names a mesh: to restrict the clients of a crossMesh listener, add the tag kuma.io/mesh to the sources",
        )
    } else {
        return None;
    };
    Some(GatewayWarning {
        resource: permission.key.clone(),
        field: field.to_owned(),
        reason: format!(
            "has no effect on the listeners of {}, {reason}",
            gateway.key
        ),
    })
}

/// Returns whether a selector with at least one exact value matches `tags`.
fn names(selectors: &[Selector], tags: &Tags) -> bool {
    let mut exact = selectors.iter().filter(|selector| !is_wildcard(selector));
    exact.any(|selector| match_rank(&selector.r#match, tags).is_some())
}

fn is_wildcard(selector: &Selector) -> bool {
    selector.r#match.values().all(|value| value == ANY)
}
