//! Renders the network filters of an inbound or of an external service at a zone egress, with inline
//! routes (mesh-traffic §2.1, policies §4.3, §4.6).

use torii_ir::{self as ir, Duration, InboundChain, Sourced, SpiffeIdPattern};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{HeaderMatcher, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost};
use torii_proto::envoy::extensions::filters::http::fault::v3::HttpFault;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    ForwardClientCertDetails, RouteSpecifier, SetCurrentClientCertDetails,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::{TcpProxy, tcp_proxy};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use super::{HTTP_FILTER, TCP_FILTER, network_filter, rbac, source};
use crate::filters::{enabled_filter, fault_injection, permission, rate_limit};
use crate::policy::{access_log, load_balancer};
use crate::{stats, unsent, wire};

/// The header in which Envoy lists the URI names of the client's certificate before it selects a
/// route, each as `;URI=NAME`. Envoy removes a value that the client sent.
const CLIENT_CERTIFICATE_HEADER: &str = "x-forwarded-client-cert";

/// Applies unless a MeshTimeout sets the timeout of the routes (policies §7.2).
const STREAM_IDLE_TIMEOUT_MILLIS: u32 = 3_600_000;

/// Builds the filters that close the connections of denied clients. `name` is that of their statistics.
pub(super) fn permission_filters(chain: &InboundChain, name: &str) -> Vec<Filter> {
    let permissions = chain.connection_permissions.iter();
    let mut filters: Vec<_> = permissions
        .filter_map(|permission| rbac::filter(&chain.mesh, name, permission))
        .collect();
    filters.dedup();
    filters
}

/// Builds the filters that follow those, for a listener at `address`. `permissive` exempts the
/// requests without mTLS from the permission.
pub(super) fn filters(chain: &InboundChain, address: &str, permissive: bool) -> Vec<Filter> {
    let last = if chain.is_http() {
        network_filter(HTTP_FILTER, &manager(chain, address, permissive))
    } else {
        let proxy = TcpProxy {
            stat_prefix: stats::name(&chain.cluster),
            cluster_specifier: Some(tcp_proxy::ClusterSpecifier::Cluster(chain.cluster.clone())),
            access_log: chain.logs.iter().map(access_log::logger).collect(),
            idle_timeout: Some(wire::duration(chain.tcp_idle_timeout.value)),
            ..TcpProxy::default()
        };
        network_filter(TCP_FILTER, &proxy)
    };
    let limit = chain
        .connection_rate
        .iter()
        .map(rate_limit::connection_filter);
    limit.chain([last]).collect()
}

fn manager(chain: &InboundChain, address: &str, permissive: bool) -> HttpConnectionManager {
    let client_cert_mode = if chain.external {
        ForwardClientCertDetails::Sanitize
    } else {
        ForwardClientCertDetails::SanitizeSet
    };
    HttpConnectionManager {
        stat_prefix: stats::name(&chain.cluster),
        stream_idle_timeout: wire::millis(STREAM_IDLE_TIMEOUT_MILLIS),
        forward_client_cert_details: client_cert_mode as i32,
        set_current_client_cert_details: (!chain.external).then_some(SetCurrentClientCertDetails {
            uri: true,
            ..SetCurrentClientCertDetails::default()
        }),
        local_reply_config: Some(unsent::local_reply()),
        http_filters: http_filters(chain),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(chain, permissive))),
        ..super::manager(
            address,
            InboundChain::IDLE_TIMEOUT,
            chain.request_headers_timeout.as_ref(),
            &chain.logs,
            chain.tracing.as_ref(),
        )
    }
}

/// Returns the HTTP filters. The list stays the same when a policy is added or removed, because
/// changing it would drain the listener's connections. The exception is a second or later
/// FaultInjection, which needs its own filter because a virtual host can hold only one fault
/// configuration, and the first MeshTrafficPermission, which replaces a network filter.
fn http_filters(chain: &InboundChain) -> Vec<HttpFilter> {
    let mut filters = Vec::new();
    // First, so that denied requests do not count against a rate limit.
    if chain.authorizes_requests {
        filters.push(enabled_filter(
            permission::FILTER,
            rbac::http_filter_config(),
        ));
    }
    filters.extend(chain.grpc.then(super::grpc_stats));
    filters.push(fault_injection::filter());
    let extra_faults = chain.faults.iter().enumerate().skip(1);
    filters.extend(
        extra_faults
            .map(|(n, entry)| enabled_filter(&fault_injection::filter_name(n), faults(entry))),
    );
    filters.extend([rate_limit::filter(), super::router()]);
    filters
}

fn faults(entry: &ir::ForClients<ir::FaultInjection>) -> Any {
    let mut headers = source::matchers(&entry.clients);
    if matches!(entry.clients, ir::Clients::Selectors(_)) {
        headers.push(source::lacks(entry.value.applied_tag()));
    }
    wire::any(&HttpFault {
        headers,
        ..fault_injection::config(&entry.value)
    })
}

/// Builds one route per rate limit, followed by a catch-all route. Each is preceded by a copy for the
/// clients that have their own timeouts. The tags header is removed after route matching, so the
/// application does not see it.
fn routes(chain: &InboundChain, permissive: bool) -> RouteConfiguration {
    let mut host = VirtualHost {
        name: chain.service.clone(),
        domains: vec!["*".to_owned()],
        ..VirtualHost::default()
    };
    let limited = chain.rate_limits.iter().map(|limit| {
        let mut route = route(chain, source::matchers(&limit.clients));
        let bucket = limit
            .value
            .as_ref()
            .map(rate_limit::config)
            .map(|bucket| (rate_limit::FILTER.to_owned(), wire::any(&bucket)));
        route.typed_per_filter_config.extend(bucket);
        route
    });
    for route in limited.chain([route(chain, Vec::new())]) {
        for entry in &chain.client_timeouts {
            host.routes
                .extend(client_matchers(&entry.client).map(|matcher| {
                    let mut copy = route.clone();
                    copy.r#match.get_or_insert_default().headers.push(matcher);
                    set_timeouts(
                        &mut copy,
                        entry.request.as_ref(),
                        entry.stream_idle.as_ref(),
                    );
                    copy
                }));
        }
        host.routes.push(route);
    }
    let first = chain.faults.first().map(faults);
    host.typed_per_filter_config
        .extend(first.map(|faults| (fault_injection::FILTER.to_owned(), faults)));
    let access = chain.request_permission.iter().map(|access| {
        let config = rbac::route_config(&chain.mesh, access, permissive);
        (permission::FILTER.to_owned(), config)
    });
    RouteConfiguration {
        name: format!("inbound:{}", chain.service),
        virtual_hosts: vec![host],
        typed_per_filter_config: access.collect(),
        request_headers_to_remove: vec![ir::header::TAGS.to_owned()],
        response_headers_to_remove: vec![unsent::HEADER.to_owned()],
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
}

fn route(chain: &InboundChain, headers: Vec<HeaderMatcher>) -> Route {
    let requests = &chain.requests;
    let auto_rewrite = HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true });
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            headers,
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(chain.cluster.clone())),
            host_rewrite_specifier: chain.external.then_some(auto_rewrite),
            // No default timeout, because the client's proxy sets one.
            timeout: wire::timeout(requests.request_timeout.as_ref()).or_else(|| wire::millis(0)),
            idle_timeout: wire::timeout(requests.stream_idle_timeout.as_ref()),
            hash_policy: load_balancer::hash_policies(requests.hash.as_ref()),
            ..RouteAction::default()
        })),
        ..Route::default()
    }
}

fn set_timeouts(
    route: &mut Route,
    request: Option<&Sourced<Duration>>,
    idle: Option<&Sourced<Duration>>,
) {
    if let Some(Action::Route(action)) = &mut route.action {
        action.timeout = wire::timeout(request).or(action.timeout);
        action.idle_timeout = wire::timeout(idle).or(action.idle_timeout);
    }
}

/// Returns matchers of which one holds for a client with this identity.
fn client_matchers(client: &SpiffeIdPattern) -> impl Iterator<Item = HeaderMatcher> {
    let patterns = match client {
        SpiffeIdPattern::Prefix(prefix) => vec![MatchPattern::Contains(format!(";URI={prefix}"))],
        SpiffeIdPattern::Exact(id) => vec![
            MatchPattern::Contains(format!(";URI={id};")),
            MatchPattern::Suffix(format!(";URI={id}")),
        ],
    };
    patterns.into_iter().map(|pattern| HeaderMatcher {
        name: CLIENT_CERTIFICATE_HEADER.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(pattern),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    })
}
