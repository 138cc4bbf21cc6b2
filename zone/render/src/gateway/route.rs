//! Route configurations, virtual hosts and routes as Envoy's messages (gateway-xds §3.1, §3.2, §3.5-§3.7).
//!
//! Each route is encoded once and appended to its virtual host. What matches and in which order was decided before.

use prost::Message as _;

use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{DataSource, HeaderValue, HeaderValueOption, Metadata};
use torii_proto::envoy::config::route::v3::route::Action as EnvoyAction;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::virtual_host::TlsRequirementType;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, RetryPolicy, Route, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{BoolValue, Struct, UInt64Value, Value};
use torii_resource::tags::Tags;

use crate::gateway::action::{self, RouteContext, RouteHost};
use crate::gateway::entry::{RouteEntry, RuleAction};
use crate::gateway::filter::HeaderMutations;
use crate::gateway::{redirect, route_match, tags};
use crate::policy::{rate_limit, retry};
use crate::wire;

/// `RouteConfiguration.virtual_hosts`
pub(crate) const VIRTUAL_HOSTS: u32 = 2;
/// `VirtualHost.routes`
pub(crate) const ROUTES: u32 = 3;
/// `Route.typed_per_filter_config`
pub(crate) const TYPED_PER_FILTER_CONFIG: u32 = 13;

/// Bytes of a request that are kept for a retry. With those that a connection buffers (32 KiB), an upload fails where the first
/// endpoint is dead.
const BODY_LIMIT: u64 = 1_048_576;

/// The status after which a client connects again for the host that it asked for (RFC 9110 §15.5.20).
pub(crate) const MISDIRECTED: u32 = 421;
/// Answer of a host without any route, with status 404.
const NO_ROUTES: &str = "This is a Kuma MeshGateway. No routes match this MeshGateway!\n";

/// A route configuration without its virtual hosts.
pub(crate) fn head(name: &str, tags: &Tags) -> Vec<u8> {
    RouteConfiguration {
        name: name.to_owned(),
        ignore_port_in_host_matching: true,
        // What a route says of a header wins over what its host says.
        most_specific_header_mutations_wins: true,
        request_headers_to_add: vec![tags::header(tags), retry::by_method()],
        // Routes may name a cluster that does not exist: 500 for its share, not a refused table.
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
    .encode_to_vec()
}

/// A virtual host without its routes. `secure`: clients speak TLS with the listener (gateway-xds §3.2).
pub(crate) fn host_head(hostname: &str, secure: bool, retry: Option<&RetryPolicy>) -> Vec<u8> {
    let mut host = VirtualHost {
        name: hostname.to_owned(),
        domains: vec![hostname.to_owned()],
        retry_policy: retry.cloned(),
        request_body_buffer_limit: Some(UInt64Value { value: BODY_LIMIT }),
        ..VirtualHost::default()
    };
    if secure {
        host.require_tls = TlsRequirementType::All as i32;
        // A year in browsers: never for names that nobody spoke of, and never against the service's own word.
        host.response_headers_to_add = vec![header(
            "Strict-Transport-Security",
            "max-age=31536000",
            HeaderAppendAction::AddIfAbsent,
        )];
    }
    host.encode_to_vec()
}

/// Appends an entry to the virtual host of a listener. What is written depends on the entry, the scene, the facts of its
/// destinations and what `forwarding` was made of, and on nothing else: it can be kept.
pub(crate) fn write<'a>(
    entry: &RouteEntry<'a>,
    scene: RouteHost<'_>,
    forwarding: &mut RouteContext<'a>,
    virtual_host: &mut Vec<u8>,
) {
    let mut route = route(entry, scene, forwarding);
    let mut filters = Vec::new();
    if let RuleAction::Forward(forward) = &entry.rule.action {
        let effects = forwarding.effects(entry, forward, scene);
        let retries = effects.retries.as_ref();
        if retries.is_none_or(|retries| !retries.by_method) {
            route.request_headers_to_add.push(retry::as_written());
        }
        let own = effects.filters.iter();
        let own = own.map(|(name, any)| (*name, any.encode_to_vec()));
        filters = wire::map(TYPED_PER_FILTER_CONFIG, own);
        route.metadata = effects.limited_by.as_deref().map(limited_by);
    }
    for (path, rewrite) in route_match::paths(entry) {
        route.r#match = Some(route_match::route_match(entry, path));
        match &mut route.action {
            Some(EnvoyAction::Route(action)) => action::rewrite(rewrite.as_ref(), action),
            Some(EnvoyAction::Redirect(action)) => redirect::rewrite(rewrite.as_ref(), action),
            _ => {}
        }
        let mut route = route.encode_to_vec();
        route.extend_from_slice(&filters);
        wire::append(virtual_host, ROUTES, &route);
    }
}

/// Names the RateLimit of a route, for those who read the table and for `lasting`.
fn limited_by(policy: &str) -> Metadata {
    let name = Value {
        kind: Some(Kind::StringValue(policy.to_owned())),
    };
    let policy = Struct {
        fields: [(rate_limit::POLICY.to_owned(), name)].into(),
    };
    Metadata {
        filter_metadata: [(rate_limit::FILTER.to_owned(), policy)].into(),
        ..Metadata::default()
    }
}

/// Appends what a host without routes has instead of them.
pub(crate) fn write_no_routes(virtual_host: &mut Vec<u8>) {
    let page = DataSource {
        specifier: Some(Specifier::InlineString(NO_ROUTES.to_owned())),
        ..DataSource::default()
    };
    write_answer(404, Some(page), virtual_host);
}

/// A virtual host whose clients belong to another listener of the port.
pub(crate) fn misdirected(hostname: &str) -> Vec<u8> {
    let mut host = host_head(hostname, false, None);
    write_answer(MISDIRECTED, None, &mut host);
    host
}

/// Appends a route that answers everything by itself.
fn write_answer(status: u32, body: Option<DataSource>, virtual_host: &mut Vec<u8>) {
    let route = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(EnvoyAction::DirectResponse(DirectResponseAction {
            status,
            body,
            ..DirectResponseAction::default()
        })),
        ..Route::default()
    };
    wire::append(virtual_host, ROUTES, &route.encode_to_vec());
}

/// The route of an entry but for its match and what becomes of the path.
fn route<'a>(
    entry: &RouteEntry<'a>,
    scene: RouteHost<'_>,
    forwarding: &mut RouteContext<'a>,
) -> Route {
    let mut route = Route {
        request_headers_to_add: edits(&entry.rule.request),
        request_headers_to_remove: entry.rule.request.remove.clone(),
        response_headers_to_add: edits(&entry.rule.response),
        response_headers_to_remove: entry.rule.response.remove.clone(),
        ..Route::default()
    };
    match &entry.rule.action {
        RuleAction::Forward(forward) => {
            let forwarded = forwarding.forward(entry, forward, scene);
            forwarding.hide_tags(&forwarded, &mut route);
            route.action = Some(EnvoyAction::Route(forwarded.action));
        }
        RuleAction::Redirect(spec) => {
            let location = redirect::RedirectTarget::of(spec.spec, scene.secure).header();
            route.response_headers_to_add.splice(..0, location);
            let action = redirect::action(spec, scene.secure);
            route.action = Some(EnvoyAction::Redirect(action));
        }
    }
    route
}

fn edits(edits: &HeaderMutations) -> Vec<HeaderValueOption> {
    let values = edits
        .values()
        .map(|edit| header(&edit.name, &edit.value, edit.action));
    values.collect()
}

/// A header to set or add.
pub(crate) fn header(key: &str, value: &str, action: HeaderAppendAction) -> HeaderValueOption {
    HeaderValueOption {
        header: Some(HeaderValue {
            key: key.to_owned(),
            value: value.to_owned(),
            ..HeaderValue::default()
        }),
        append_action: action as i32,
        ..HeaderValueOption::default()
    }
}
