//! Renders the IR of sidecars, zone ingresses and zone egresses (mesh-traffic §2, §4).

pub mod application;
mod chain;
pub mod inbound;
pub mod outbound;
mod rbac;
mod source;
pub mod zone_proxy;

use bytes::Bytes;
use prost::{Message, Name};

use torii_core::tags::Tags;
use torii_ir::{self as ir, Duration, Sourced};
use torii_proto::envoy::config::core::v3::HttpProtocolOptions;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, Listener};
use torii_proto::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::UpgradeConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, HttpFilter};
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::filters::enabled_filter;
use crate::http::{MAX_HEADER_COUNT, MAX_HEADERS_KIB, address_as_host, http1_options};
use crate::policy::{access_log, tracing};
use crate::wire::tag;
use crate::{XdsResource, wire};

const HTTP_FILTER: &str = "envoy.filters.network.http_connection_manager";
const TCP_FILTER: &str = "envoy.filters.network.tcp_proxy";

fn network_filter<M: Message + Name>(name: &str, config: &M) -> Filter {
    Filter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(config))),
    }
}

/// Encodes the listener of an inbound or outbound, with its tags as metadata.
fn encode_listener(listener: Listener, tags: &Tags) -> XdsResource {
    let tags = tags
        .iter()
        .map(|(key, value)| (key.as_str(), Kind::StringValue(value.clone())));
    let tags = [("io.kuma.tags", wire::encode_struct(&tags.collect()))];
    let mut body = listener.encode_to_vec();
    wire::append(
        &mut body,
        tag::listener::METADATA,
        &wire::encode_map(tag::metadata::FILTER_METADATA, tags),
    );
    XdsResource::from_body(listener.name, Bytes::from(body))
}

/// Builds what the HTTP connection managers of inbounds and outbounds have in common. Enables
/// WebSocket upgrades as gateways do (choices §1), because the proxy would otherwise reject them.
fn manager(
    address: &str,
    idle: Duration,
    request_headers: Option<&Sourced<Duration>>,
    logs: &[ir::AccessLog],
    spans: Option<&ir::Tracing>,
) -> HttpConnectionManager {
    HttpConnectionManager {
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(wire::duration(idle)),
            max_headers_count: wire::uint32(MAX_HEADER_COUNT),
            ..HttpProtocolOptions::default()
        }),
        request_headers_timeout: wire::timeout(request_headers),
        max_request_headers_kb: wire::uint32(MAX_HEADERS_KIB),
        http_protocol_options: Some(http1_options(address_as_host(address))),
        access_log: logs.iter().map(access_log::logger).collect(),
        tracing: spans.map(tracing::tracing),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

fn grpc_stats() -> HttpFilter {
    let stats = GrpcStats {
        emit_filter_state: true,
        ..GrpcStats::default()
    };
    enabled_filter("envoy.filters.http.grpc_stats", wire::any(&stats))
}

fn router() -> HttpFilter {
    enabled_filter("envoy.filters.http.router", wire::any(&Router::default()))
}
