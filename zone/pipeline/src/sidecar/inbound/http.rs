//! Renders the HTTP connection manager of an inbound, with inline routes (mesh-traffic §2.1).

use torii_index::Protocol;
use torii_proto::envoy::config::core::v3::HttpProtocolOptions;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    ForwardClientCertDetails, RouteSpecifier, SetCurrentClientCertDetails, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};

use crate::sidecar::inbound::model::ServedInbound;
use crate::sidecar::inbound::rules::InboundPolicies;
use crate::sidecar::inbound::traffic::{IDLE_TIMEOUT, apply_to_routes};
use crate::sidecar::inbound::{rbac, source};
use torii_render::filters::{fault_injection, permission, rate_limit};
use torii_render::http::{MAX_HEADER_COUNT, MAX_HEADERS_KIB, address_as_host, http1_options};
use torii_render::policy::{access_log, tracing};
use torii_render::{stats, unsent, wire};

/// Applies unless a MeshTimeout sets the timeout of the routes (policies §7.2).
const STREAM_IDLE_TIMEOUT_MILLIS: u32 = 3_600_000;

/// Builds the HTTP connection manager. Enables WebSocket upgrades as gateways do (choices §1),
/// because the sidecar would otherwise reject them.
pub(crate) fn manager(
    inbound: &ServedInbound<'_>,
    rules: &InboundPolicies,
) -> HttpConnectionManager {
    let client_cert_mode = if inbound.external {
        ForwardClientCertDetails::Sanitize
    } else {
        ForwardClientCertDetails::SanitizeSet
    };
    HttpConnectionManager {
        stat_prefix: stats::name(&inbound.cluster),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(wire::duration(IDLE_TIMEOUT)),
            max_headers_count: wire::uint32(MAX_HEADER_COUNT),
            ..HttpProtocolOptions::default()
        }),
        request_headers_timeout: wire::timeout(rules.traffic.request_headers.as_ref()),
        max_request_headers_kb: wire::uint32(MAX_HEADERS_KIB),
        http_protocol_options: Some(http1_options(address_as_host(inbound.address))),
        stream_idle_timeout: wire::millis(STREAM_IDLE_TIMEOUT_MILLIS),
        forward_client_cert_details: client_cert_mode as i32,
        set_current_client_cert_details: (!inbound.external).then_some(
            SetCurrentClientCertDetails {
                uri: true,
                ..SetCurrentClientCertDetails::default()
            },
        ),
        access_log: rules.logs.iter().map(access_log::logger).collect(),
        tracing: rules.tracing.as_ref().map(tracing::tracing),
        local_reply_config: Some(unsent::local_reply()),
        http_filters: filters(inbound.workload.protocol, rules),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(inbound, rules))),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

/// Returns the HTTP filters. The list stays the same when a policy is added or removed, because
/// changing it would drain the listener's connections. The exception is a second or later
/// FaultInjection, which needs its own filter because a virtual host can hold only one fault
/// configuration, and the first MeshTrafficPermission, which replaces a network filter.
fn filters(protocol: Protocol, rules: &InboundPolicies) -> Vec<HttpFilter> {
    let mut filters = Vec::new();
    // First, so that denied requests do not count against a rate limit.
    if rules.authorizes_requests {
        filters.push(filter(permission::FILTER, rbac::http_filter_config()));
    }
    if protocol == Protocol::Grpc {
        let stats = GrpcStats {
            emit_filter_state: true,
            ..GrpcStats::default()
        };
        filters.push(filter("envoy.filters.http.grpc_stats", wire::any(&stats)));
    }
    filters.push(fault_injection::filter());
    let extra_faults = rules.faults.iter().skip(1).enumerate();
    filters.extend(extra_faults.map(|(n, faults)| {
        let name = fault_injection::filter_name(n + 1);
        filter(&name, wire::any(faults))
    }));
    filters.push(rate_limit::filter());
    filters.push(filter(
        "envoy.filters.http.router",
        wire::any(&Router::default()),
    ));
    filters
}

fn filter(name: &str, config: Any) -> HttpFilter {
    HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    }
}

/// Builds one route per rate limit, followed by a catch-all route. The tags header is removed after
/// route matching, so the application does not see it.
fn routes(inbound: &ServedInbound<'_>, rules: &InboundPolicies) -> RouteConfiguration {
    let limited = rules.limits.iter().map(|limit| {
        let mut route = route(inbound);
        if let Some(matched) = &mut route.r#match {
            matched.headers = limit.sources.iter().cloned().collect();
        }
        let bucket = limit
            .bucket
            .clone()
            .map(|bucket| (rate_limit::FILTER.to_owned(), bucket));
        route.typed_per_filter_config.extend(bucket);
        route
    });
    let mut host = VirtualHost {
        name: inbound.service.to_owned(),
        domains: vec!["*".to_owned()],
        routes: apply_to_routes(&rules.traffic, limited.chain([route(inbound)]).collect()),
        ..VirtualHost::default()
    };
    let faults = rules.faults.first().map(wire::any);
    let faults = faults.map(|faults| (fault_injection::FILTER.to_owned(), faults));
    host.typed_per_filter_config.extend(faults);
    RouteConfiguration {
        name: format!("inbound:{}", inbound.service),
        virtual_hosts: vec![host],
        typed_per_filter_config: rules
            .access
            .iter()
            .map(|access| (permission::FILTER.to_owned(), access.clone()))
            .collect(),
        request_headers_to_remove: vec![source::HEADER.to_owned()],
        response_headers_to_remove: vec![unsent::HEADER.to_owned()],
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
}

fn route(inbound: &ServedInbound<'_>) -> Route {
    let auto_rewrite = HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true });
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(inbound.cluster.clone())),
            host_rewrite_specifier: inbound.external.then_some(auto_rewrite),
            // No default timeout, because the client's proxy sets one.
            timeout: wire::millis(0),
            ..RouteAction::default()
        })),
        ..Route::default()
    }
}
