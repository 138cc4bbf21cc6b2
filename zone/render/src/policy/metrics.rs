//! Renders the listeners on which Prometheus scrapes a proxy (targetref §4.9).
//!
//! Envoy forwards a scrape to its own admin interface. The only route matches the method and the
//! whole path with its query, so no part of a client's request selects what the admin interface does.

use std::sync::Arc;

use torii_ir::name::METRICS_PREFIX;
use torii_ir::{self as ir, AdminAddress};
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::transport_socket::ConfigType as SocketConfig;
use torii_proto::envoy::config::core::v3::{
    Address, HttpProtocolOptions, Pipe, TrafficDirection, TransportSocket,
};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    HeaderMatcher, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CommonTlsContext, DownstreamTlsContext, TlsCertificate,
};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::policy::collector;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::context::HANDSHAKE_TIMEOUT_MILLIS;
use crate::{stats, wire};

/// Longer than the usual scrape intervals, so that Prometheus keeps its connection.
const IDLE_TIMEOUT_MILLIS: u32 = 300_000;
const HEADERS_TIMEOUT_MILLIS: u32 = 10_000;

/// Adds the listeners and the cluster of the admin interface. `reuse_port` lets a proxy start while
/// the one that it replaces still runs.
pub fn add(listeners: &[ir::MetricsListener], reuse_port: bool, snapshot: &mut XdsSnapshot) {
    let cluster: Arc<str> = format!("{METRICS_PREFIX}admin").into();
    for node in listeners {
        let admin = collector::static_cluster(&cluster, admin_address(&node.admin));
        snapshot.insert(TypeUrl::Cluster, XdsResource::new(&*cluster, &admin));
        let resource = XdsResource::new(&node.name, &listener(node, &cluster, reuse_port));
        snapshot.insert(TypeUrl::Listener, resource.with_clusters([cluster.clone()]));
    }
}

fn admin_address(admin: &AdminAddress) -> Address {
    match admin {
        AdminAddress::Port(port) => wire::address("127.0.0.1", u32::from(*port)),
        AdminAddress::Socket(path) => Address {
            address: Some(AddressKind::Pipe(Pipe {
                path: path.to_string(),
                ..Pipe::default()
            })),
        },
    }
}

fn listener(node: &ir::MetricsListener, cluster: &str, reuse_port: bool) -> Listener {
    let routes = RouteConfiguration {
        name: node.name.clone(),
        virtual_hosts: vec![VirtualHost {
            name: node.name.clone(),
            domains: vec!["*".to_owned()],
            routes: vec![route(node, cluster)],
            ..VirtualHost::default()
        }],
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    };
    let manager = HttpConnectionManager {
        stat_prefix: stats::name(&node.name),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes)),
        http_filters: vec![HttpFilter {
            name: "envoy.filters.http.router".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&Router::default()))),
            ..HttpFilter::default()
        }],
        // Makes every client external, so that Envoy ignores its `x-envoy-*` headers.
        use_remote_address: Some(BoolValue { value: true }),
        request_headers_timeout: wire::millis(HEADERS_TIMEOUT_MILLIS),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
            ..HttpProtocolOptions::default()
        }),
        ..HttpConnectionManager::default()
    };
    let tls = node.tls.as_ref();
    Listener {
        name: node.name.clone(),
        address: Some(wire::address(&node.address.to_string(), node.port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        enable_reuse_port: Some(BoolValue { value: reuse_port }),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "envoy.filters.network.http_connection_manager".to_owned(),
                config_type: Some(FilterConfig::TypedConfig(wire::any(&manager))),
            }],
            transport_socket: tls.map(tls_socket),
            transport_socket_connect_timeout: tls
                .and_then(|_| wire::millis(HANDSHAKE_TIMEOUT_MILLIS)),
            ..FilterChain::default()
        }],
        ..Listener::default()
    }
}

fn route(node: &ir::MetricsListener, cluster: &str) -> Route {
    let header = |name: &str, value: &str| HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(value.to_owned())),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    };
    let query = if node.include_unused { "" } else { "?usedonly" };
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Path(node.path.clone())),
            headers: vec![header(":method", "GET"), header(":path", &node.path)],
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
            prefix_rewrite: format!("/stats/prometheus{query}"),
            // Prometheus has its own timeout.
            timeout: wire::millis(0),
            ..RouteAction::default()
        })),
        ..Route::default()
    }
}

fn tls_socket(files: &ir::CertificateFiles) -> TransportSocket {
    let context = DownstreamTlsContext {
        common_tls_context: Some(CommonTlsContext {
            tls_certificates: vec![TlsCertificate {
                certificate_chain: collector::file(&files.chain),
                private_key: collector::file(&files.key),
                ..TlsCertificate::default()
            }],
            ..CommonTlsContext::default()
        }),
        ..DownstreamTlsContext::default()
    };
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(SocketConfig::TypedConfig(wire::any(&context))),
    }
}
