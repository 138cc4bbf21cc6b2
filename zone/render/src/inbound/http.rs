//! The HTTP connection manager of an inbound, with its routes inside (mesh-traffic §2.1).

use torii_mesh::Protocol;
use torii_proto::envoy::config::core::v3::HttpProtocolOptions;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    ForwardClientCertDetails, RouteSpecifier, SetCurrentClientCertDetails, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};

use crate::http::{HEADER_LINES, HEADERS_KIB, address_as_host, of_every_age};
use crate::inbound::cluster::IDLE_TIMEOUT_MILLIS;
use crate::inbound::model::ServedInbound;
use crate::inbound::rules::Rules;
use crate::inbound::source;
use crate::policy::{fault_injection, rate_limit};
use crate::upstream::name;
use crate::wire;

/// Built in (policies §7.2).
const STREAM_IDLE_TIMEOUT_MILLIS: u32 = 3_600_000;

/// The manager. WebSocket is let through, as by gateways (choices §1): it would end here otherwise.
pub(crate) fn manager(inbound: &ServedInbound<'_>, rules: &Rules) -> HttpConnectionManager {
    let client = if inbound.outside {
        ForwardClientCertDetails::Sanitize
    } else {
        ForwardClientCertDetails::SanitizeSet
    };
    HttpConnectionManager {
        stat_prefix: name::statistics(&inbound.cluster),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
            max_headers_count: wire::number(HEADER_LINES),
            ..HttpProtocolOptions::default()
        }),
        max_request_headers_kb: wire::number(HEADERS_KIB),
        http_protocol_options: Some(of_every_age(address_as_host(inbound.address))),
        stream_idle_timeout: wire::millis(STREAM_IDLE_TIMEOUT_MILLIS),
        forward_client_cert_details: client as i32,
        set_current_client_cert_details: (!inbound.outside).then_some(
            SetCurrentClientCertDetails {
                uri: true,
                ..SetCurrentClientCertDetails::default()
            },
        ),
        tracing: rules.traced.as_ref().map(|traced| traced.tracing.clone()),
        http_filters: filters(inbound.workload.protocol, rules),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(inbound, rules))),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

/// A policy that comes or goes leaves them as they are, for other filters would end the connections of the listener. Only of
/// several FaultInjections all but the first have one of their own: a host has room for one.
fn filters(protocol: Protocol, rules: &Rules) -> Vec<HttpFilter> {
    let mut filters = Vec::new();
    if protocol == Protocol::Grpc {
        let stats = GrpcStats {
            emit_filter_state: true,
            ..GrpcStats::default()
        };
        filters.push(filter("envoy.filters.http.grpc_stats", wire::any(&stats)));
    }
    filters.push(fault_injection::filter());
    let others = rules.faults.iter().skip(1).enumerate();
    filters.extend(others.map(|(n, faults)| {
        let name = format!("{}.{}", fault_injection::FILTER, n + 2);
        filter(&name, wire::any(faults))
    }));
    // Inert but for the routes that have a bucket.
    let limit = LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        ..LocalRateLimit::default()
    };
    filters.push(filter(rate_limit::FILTER, wire::any(&limit)));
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

/// A route for each limit, then one for everything. The workload does not see the header: it is removed after routes
/// are matched.
fn routes(inbound: &ServedInbound<'_>, rules: &Rules) -> RouteConfiguration {
    let limited = rules.limits.iter().map(|limit| {
        let mut route = route(inbound);
        if let Some(matched) = &mut route.r#match {
            matched.headers = vec![limit.sources.clone()];
        }
        // One key only: with a second one the map has to be written by `wire`.
        route
            .typed_per_filter_config
            .insert(rate_limit::FILTER.to_owned(), limit.bucket.clone());
        route
    });
    let mut host = VirtualHost {
        name: inbound.service.to_owned(),
        domains: vec!["*".to_owned()],
        routes: limited.chain([route(inbound)]).collect(),
        ..VirtualHost::default()
    };
    // One key only, as above.
    let faults = rules.faults.first().map(wire::any);
    let faults = faults.map(|faults| (fault_injection::FILTER.to_owned(), faults));
    host.typed_per_filter_config.extend(faults);
    RouteConfiguration {
        name: format!("inbound:{}", inbound.service),
        virtual_hosts: vec![host],
        request_headers_to_remove: vec![source::HEADER.to_owned()],
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
}

fn route(inbound: &ServedInbound<'_>) -> Route {
    let by_name = HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true });
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(inbound.cluster.clone())),
            host_rewrite_specifier: inbound.outside.then_some(by_name),
            // None: the client's proxy has one.
            timeout: wire::millis(0),
            ..RouteAction::default()
        })),
        ..Route::default()
    }
}
