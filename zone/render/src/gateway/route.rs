//! Encodes Envoy route configurations, virtual hosts and routes
//! (gateway-xds §3.1, §3.2, §3.5-§3.7).
//!
//! The parts are encoded separately, so that `route_table` can reuse the bytes of unchanged routes.

use prost::Message as _;

use torii_ir::edge::header_alias;
use torii_ir::{self as ir, Action, Fallback};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::route::Action as EnvoyAction;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::virtual_host::TlsRequirementType;
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{
    CookieMatcher, DirectResponseAction, Route, RouteAction, RouteConfiguration, RouteMatch,
    VirtualHost,
};
use torii_proto::envoy::google::protobuf::{BoolValue, UInt64Value};

use crate::filters::{self, rate_limit};
use crate::gateway::action::HostContext;
use crate::gateway::{action, own_routes, redirect, tags};
use crate::policy::retry::{self, MethodRetry};
use crate::route_match;
use crate::wire::tag;
use crate::{filter_config, header, slot, unsent, wire};

/// Maximum size of a request body that is buffered for retries, in bytes. With only the connection
/// buffer (32 KiB), a larger upload would fail if the first endpoint is unreachable.
const MAX_BUFFERED_BODY_BYTES: u64 = 1_048_576;

/// Body of the 404 response of a virtual host without routes.
const NO_ROUTES_BODY: &str = "This is a Kuma MeshGateway. No routes match this MeshGateway!\n";

/// Encodes a route configuration without its virtual hosts. `tags` is the value of the tags header.
pub(super) fn encode_config_head(name: &str, tags: Option<&str>) -> Vec<u8> {
    RouteConfiguration {
        name: name.to_owned(),
        ignore_port_in_host_matching: true,
        // Header mutations of a route take precedence over those of its virtual host.
        most_specific_header_mutations_wins: true,
        request_headers_to_add: tags.map(tags::header).into_iter().collect(),
        response_headers_to_remove: vec![unsent::HEADER.to_owned()],
        // A route may reference a missing cluster. Its requests then fail with 500, instead of
        // Envoy rejecting the whole route configuration.
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
    .encode_to_vec()
}

/// Encodes a virtual host without its routes, but with its fallback route (gateway-xds §3.2).
/// `table` names its route configuration.
pub(super) fn encode_host_head(
    table: &str,
    host: &ir::VirtualHost,
    context: HostContext<'_>,
) -> Vec<u8> {
    // Only the routes of the health endpoint pay for its filter, unless it also selects credentials.
    let disables_slot = host.health.is_some()
        && !host.policies.selects_credential()
        && !host
            .routes
            .iter()
            .any(|route| route.rule.policies.selects_credential());
    let health = disables_slot.then(|| (slot::health::slot(table), filter_config::disabled()));
    let require_tls = if host.require_tls {
        TlsRequirementType::All
    } else {
        TlsRequirementType::None
    };
    let mut message = VirtualHost {
        typed_per_filter_config: filters::for_host(host).chain(health).collect(),
        name: host.domain.clone(),
        domains: vec![host.domain.clone()],
        routes: own_routes::for_host(table, host)
            .chain(host.fallback.map(fallback_route))
            .collect(),
        request_headers_to_add: header::options(&host.request.values),
        request_headers_to_remove: host.guards.removed_headers.iter().cloned().collect(),
        require_tls: require_tls as i32,
        response_headers_to_add: header::options(&host.response.values),
        response_headers_to_remove: host.response.remove.to_vec(),
        retry_policy: context.retry.cloned(),
        request_body_buffer_limit: Some(UInt64Value {
            value: MAX_BUFFERED_BODY_BYTES,
        }),
        ..VirtualHost::default()
    };
    context.shared.add_to(&mut message);
    if let Some(retry) = context.method_retry {
        retry.add_to(&mut message);
    }
    message.encode_to_vec()
}

/// Appends a route for the requests that match no other, if a filter needs one.
pub(super) fn write_host_tail(host: &ir::VirtualHost, virtual_host: &mut Vec<u8>) {
    if filters::needs_catch_all_route(host) && host.fallback.is_none() {
        let route = catch_all_route("no-match", 404, None);
        wire::append(virtual_host, tag::host::ROUTES, &route.encode_to_vec());
    }
}

/// Returns the condition that a virtual host adds. A route can add that of idempotent methods itself, so
/// that of safe methods comes first.
pub(super) fn method_retry(host: &ir::VirtualHost) -> Option<MethodRetry> {
    let routes = host.routes.iter();
    routes
        .filter_map(|route| MethodRetry::of(&route.rule.action))
        .max()
}

/// Encodes a route and appends it to an encoded virtual host. Some routes need several Envoy
/// routes, which then have the same name.
pub(super) fn write(route: &ir::Route, context: HostContext<'_>, virtual_host: &mut Vec<u8>) {
    let rule = &route.rule;
    let mut message = without_match(rule, |forward| action::forward(forward, context));
    message.name = route.id.to_string();
    if let Action::Forward(forward) = &rule.action {
        tags::adjust_for_route(context.tags, forward, &mut message);
        // Envoy removes a client's condition, so only the configuration can add one.
        let may_add_retries = context.may_add_retries
            || !rule.request.values.is_empty()
            || forward
                .backends
                .iter()
                .any(|backend| backend.edits.is_some())
            || *rule.policies != ir::HttpPolicies::default();
        let retries = forward.traffic.retry.as_ref();
        if context.method_retry.is_none() || MethodRetry::of(&rule.action) != context.method_retry {
            let conditions = retries.and_then(retry::idempotent_header);
            let header = conditions.or_else(|| may_add_retries.then(retry::override_header));
            message.request_headers_to_add.extend(header);
        }
        let limit = forward.traffic.rate_limit.as_ref();
        message.metadata =
            limit.map(|limit| rate_limit::route_metadata(&limit.source.resource.name));
    }
    if context.removes_aliases {
        message
            .request_headers_to_remove
            .extend(header_alias::of_rule(rule));
    }
    context.shared.mark(&rule.policies, &mut message);
    let filter_configs = encode_filter_configs(route, context);
    for (mut pinned, cookie) in pin_backends(rule, &mut message) {
        write_matches(
            route,
            &mut pinned,
            Some(&cookie),
            &filter_configs,
            virtual_host,
        );
    }
    write_matches(route, &mut message, None, &filter_configs, virtual_host);
}

/// Builds the header edits and the action of a route of a gateway or a sidecar.
pub(crate) fn without_match(
    rule: &ir::Rule,
    forward: impl FnOnce(&ir::Forward) -> RouteAction,
) -> Route {
    let mut message = Route {
        request_headers_to_add: header::options(&rule.request.values),
        request_headers_to_remove: rule.request.remove.to_vec(),
        response_headers_to_add: header::options(&rule.response.values),
        response_headers_to_remove: rule.response.remove.to_vec(),
        ..Route::default()
    };
    match &rule.action {
        Action::Forward(spec) => message.action = Some(EnvoyAction::Route(forward(spec))),
        Action::Redirect(spec) => {
            message
                .response_headers_to_add
                .splice(..0, redirect::location_header(spec));
            message.action = Some(EnvoyAction::Redirect(redirect::action(spec)));
        }
        Action::Respond(response) => {
            let body = if response.body.is_empty() {
                None
            } else {
                wire::inline(&response.body)
            };
            let content_type = ir::format::escape_literal(&response.content_type);
            let content_type = header::option(
                "content-type",
                &content_type,
                HeaderAppendAction::OverwriteIfExistsOrAdd,
            );
            message.response_headers_to_add.insert(0, content_type);
            message.action = Some(EnvoyAction::DirectResponse(DirectResponseAction {
                status: response.status.into(),
                body,
                ..DirectResponseAction::default()
            }));
        }
        Action::Fail(failed) => {
            message.action = Some(EnvoyAction::DirectResponse(DirectResponseAction {
                status: failed.status.into(),
                ..DirectResponseAction::default()
            }));
        }
    }
    message
}

/// Sets the match of a route, and the path rewrite of its action.
pub(crate) fn set_match(
    route_match: RouteMatch,
    rewrite: Option<&ir::PathRewrite>,
    message: &mut Route,
) {
    message.r#match = Some(route_match);
    match &mut message.action {
        Some(EnvoyAction::Route(action)) => action::set_path_rewrite(rewrite, action),
        Some(EnvoyAction::Redirect(action)) => redirect::set_path_rewrite(rewrite, action),
        _ => {}
    }
}

/// Makes each weighted backend of a rule with sessions set a cookie. Returns a route for each, which
/// takes the requests that have its cookie, and then one for each that takes the clients whose session
/// with it began under another split.
fn pin_backends(rule: &ir::Rule, message: &mut Route) -> Vec<(Route, CookieMatcher)> {
    let (Some(session), Action::Forward(forward)) =
        (&rule.policies.session_persistence, &rule.action)
    else {
        return Vec::new();
    };
    let original = message.clone();
    let Some(clusters) = weighted_clusters(message).filter(|clusters| clusters.len() > 1) else {
        return Vec::new();
    };
    let route_to = |cluster: &ClusterWeight| {
        let mut route = original.clone();
        if let Some(only) = weighted_clusters(&mut route) {
            *only = vec![cluster.clone()];
        }
        route
    };
    let mut pinned = Vec::new();
    let mut resumed = Vec::new();
    let backends = forward.backends.iter().zip(&session.endpoint_cookies);
    for (cluster, (backend, cookie)) in clusters.iter_mut().zip(backends) {
        let has_session = slot::set_endpoint_cookie(session, cookie, cluster);
        let (set_cookie, has_cookie) = slot::backend_cookie(session, backend);
        pinned.push((route_to(cluster), has_cookie));
        cluster.response_headers_to_add.push(set_cookie);
        resumed.push((route_to(cluster), has_session));
    }
    pinned.extend(resumed);
    pinned
}

fn weighted_clusters(route: &mut Route) -> Option<&mut Vec<ClusterWeight>> {
    match &mut route.action {
        Some(EnvoyAction::Route(action)) => match &mut action.cluster_specifier {
            Some(ClusterSpecifier::WeightedClusters(weighted)) => Some(&mut weighted.clusters),
            _ => None,
        },
        _ => None,
    }
}

/// Appends `message` once for each Envoy match that the route needs.
fn write_matches(
    route: &ir::Route,
    message: &mut Route,
    cookie: Option<&CookieMatcher>,
    filter_configs: &[u8],
    virtual_host: &mut Vec<u8>,
) {
    // The CORS filter answers the requests that the preflight match selects.
    let preflight = route.preflight_match();
    let matchers = preflight.iter().chain([&route.matcher]);
    let variants = matchers.flat_map(|matcher| {
        route_match::paths(route)
            .into_iter()
            .map(move |(path, rewrite)| (route_match::route_match(matcher, path), rewrite))
    });
    for (mut route_match, rewrite) in variants {
        route_match.cookies.extend(cookie.cloned());
        set_match(route_match, rewrite.as_ref(), message);
        let mut encoded = message.encode_to_vec();
        encoded.extend_from_slice(filter_configs);
        wire::append(virtual_host, tag::host::ROUTES, &encoded);
    }
}

/// Encodes the per-route configuration of the HTTP filters, as `Route.typed_per_filter_config`.
fn encode_filter_configs(route: &ir::Route, context: HostContext<'_>) -> Vec<u8> {
    let configs = filters::for_route(route, context.host);
    wire::encode_map(
        tag::route::TYPED_PER_FILTER_CONFIG,
        configs
            .iter()
            .map(|(name, any)| (name.as_str(), any.encode_to_vec())),
    )
}

/// Builds the catch-all route of a virtual host that has no routes.
fn fallback_route(fallback: Fallback) -> Route {
    let (name, status, body) = match fallback {
        Fallback::NotFound => ("no-routes", 404, Some(NO_ROUTES_BODY)),
        Fallback::Misdirected => ("misdirected", 421, None),
    };
    catch_all_route(name, status, body)
}

pub(crate) fn catch_all_route(name: &str, status: u32, body: Option<&str>) -> Route {
    Route {
        name: name.to_owned(),
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(EnvoyAction::DirectResponse(DirectResponseAction {
            status,
            body: body.and_then(wire::inline),
            ..DirectResponseAction::default()
        })),
        ..Route::default()
    }
}
