//! Encodes Envoy route configurations, virtual hosts and routes
//! (gateway-xds §3.1, §3.2, §3.5-§3.7).
//!
//! Each route is encoded once and appended to its encoded virtual host. The caller decides which
//! routes exist and in which order.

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

/// Field number of `RouteConfiguration.virtual_hosts`.
pub(crate) const VIRTUAL_HOSTS: u32 = 2;
/// Field number of `VirtualHost.routes`.
pub(crate) const ROUTES: u32 = 3;
/// Field number of `Route.typed_per_filter_config`.
pub(crate) const TYPED_PER_FILTER_CONFIG: u32 = 13;

/// Maximum size of a request body that is buffered for retries, in bytes. With only the connection
/// buffer (32 KiB), a larger upload would fail if the first endpoint is unreachable.
const MAX_BUFFERED_BODY_BYTES: u64 = 1_048_576;

/// Misdirected Request: makes the client retry on a new connection (RFC 9110 §15.5.20).
pub(crate) const MISDIRECTED: u32 = 421;
/// Body of the 404 response of a virtual host without routes.
const NO_ROUTES_BODY: &str = "This is a Kuma MeshGateway. No routes match this MeshGateway!\n";

/// Encodes a route configuration without its virtual hosts.
pub(crate) fn encode_config_head(name: &str, tags: &Tags) -> Vec<u8> {
    RouteConfiguration {
        name: name.to_owned(),
        ignore_port_in_host_matching: true,
        // Header mutations of a route take precedence over those of its virtual host.
        most_specific_header_mutations_wins: true,
        request_headers_to_add: vec![tags::header(tags), retry::safe_method_header()],
        // A route may reference a missing cluster. Its requests then fail with 500, instead of
        // Envoy rejecting the whole route configuration.
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
    .encode_to_vec()
}

/// Encodes a virtual host without its routes. `secure` is whether the listener terminates TLS
/// (gateway-xds §3.2).
pub(crate) fn encode_host_head(
    hostname: &str,
    secure: bool,
    retry: Option<&RetryPolicy>,
) -> Vec<u8> {
    let mut host = VirtualHost {
        name: hostname.to_owned(),
        domains: vec![hostname.to_owned()],
        retry_policy: retry.cloned(),
        request_body_buffer_limit: Some(UInt64Value {
            value: MAX_BUFFERED_BODY_BYTES,
        }),
        ..VirtualHost::default()
    };
    if secure {
        host.require_tls = TlsRequirementType::All as i32;
        // Browsers cache this for a year, so it does not include subdomains and does not override
        // the service's own header.
        host.response_headers_to_add = vec![header(
            "Strict-Transport-Security",
            "max-age=31536000",
            HeaderAppendAction::AddIfAbsent,
        )];
    }
    host.encode_to_vec()
}

/// Encodes an entry and appends it to a virtual host.
///
/// The output depends only on the entry, `route_host`, the properties of the entry's destinations
/// and the view in `context`, so it can be cached.
pub(crate) fn write<'a>(
    entry: &RouteEntry<'a>,
    route_host: RouteHost<'_>,
    context: &mut RouteContext<'a>,
    virtual_host: &mut Vec<u8>,
) {
    let mut route = build_route(entry, route_host, context);
    let mut filters = Vec::new();
    if let RuleAction::Forward(forward) = &entry.rule.action {
        let policies = context.route_policies(entry, forward, route_host);
        let retries = policies.retries.as_ref();
        if retries.is_none_or(|retries| !retries.by_method) {
            route.request_headers_to_add.push(retry::override_header());
        }
        let configs = policies.filters.iter();
        let configs = configs.map(|(name, any)| (*name, any.encode_to_vec()));
        filters = wire::encode_map(TYPED_PER_FILTER_CONFIG, configs);
        route.metadata = policies.rate_limit_name.as_deref().map(rate_limit_metadata);
    }
    for (path, rewrite) in route_match::paths(entry) {
        route.r#match = Some(route_match::route_match(entry, path));
        match &mut route.action {
            Some(EnvoyAction::Route(action)) => action::set_path_rewrite(rewrite.as_ref(), action),
            Some(EnvoyAction::Redirect(action)) => {
                redirect::set_path_rewrite(rewrite.as_ref(), action)
            }
            _ => {}
        }
        let mut route = route.encode_to_vec();
        route.extend_from_slice(&filters);
        wire::append(virtual_host, ROUTES, &route);
    }
}

/// Returns route metadata with the name of the RateLimit policy, for the `ecds` module and for
/// readers of a config dump.
fn rate_limit_metadata(policy: &str) -> Metadata {
    let name = Value {
        kind: Some(Kind::StringValue(policy.to_owned())),
    };
    let policy = Struct {
        fields: [(rate_limit::POLICY_KEY.to_owned(), name)].into(),
    };
    Metadata {
        filter_metadata: [(rate_limit::FILTER.to_owned(), policy)].into(),
        ..Metadata::default()
    }
}

/// Appends the 404 route of a virtual host that has no routes.
pub(crate) fn write_no_routes(virtual_host: &mut Vec<u8>) {
    let page = DataSource {
        specifier: Some(Specifier::InlineString(NO_ROUTES_BODY.to_owned())),
        ..DataSource::default()
    };
    write_direct_response(404, Some(page), virtual_host);
}

/// Encodes a virtual host that responds with 421 because its hostname belongs to another listener
/// on the port.
pub(crate) fn encode_misdirected_host(hostname: &str) -> Vec<u8> {
    let mut host = encode_host_head(hostname, false, None);
    write_direct_response(MISDIRECTED, None, &mut host);
    host
}

/// Appends a catch-all route with a direct response.
fn write_direct_response(status: u32, body: Option<DataSource>, virtual_host: &mut Vec<u8>) {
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

/// Builds the route of an entry, without its match and path rewrite.
fn build_route<'a>(
    entry: &RouteEntry<'a>,
    route_host: RouteHost<'_>,
    context: &mut RouteContext<'a>,
) -> Route {
    let mut route = Route {
        request_headers_to_add: header_options(&entry.rule.request),
        request_headers_to_remove: entry.rule.request.remove.clone(),
        response_headers_to_add: header_options(&entry.rule.response),
        response_headers_to_remove: entry.rule.response.remove.clone(),
        ..Route::default()
    };
    match &entry.rule.action {
        RuleAction::Forward(forward) => {
            let forwarded = context.forward(entry, forward, route_host);
            context.strip_tags_header(&forwarded, &mut route);
            route.action = Some(EnvoyAction::Route(forwarded.action));
        }
        RuleAction::Redirect(spec) => {
            let location =
                redirect::RedirectTarget::new(spec.spec, route_host.secure).location_header();
            route.response_headers_to_add.splice(..0, location);
            let action = redirect::action(spec, route_host.secure);
            route.action = Some(EnvoyAction::Redirect(action));
        }
    }
    route
}

fn header_options(mutations: &HeaderMutations) -> Vec<HeaderValueOption> {
    let values = mutations
        .values()
        .map(|edit| header(&edit.name, &edit.value, edit.action));
    values.collect()
}

/// Builds a header to set or add.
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
