//! The filters of chains: the HTTP connection manager and the TCP proxy (gateway-xds §2.2, §5.2).
//!
//! Constants are those of 2.13.9 as recorded, without fields that Envoy 1.40 deprecates; every one has its reason in
//! the reference. Those that are our own have it in `docs/defaults.md`.

use std::sync::Arc;

use torii_proto::envoy::config::core::v3::http_protocol_options::HeadersWithUnderscoresAction;
use torii_proto::envoy::config::core::v3::{
    CidrRange, Http2ProtocolOptions, HttpProtocolOptions, TypedExtensionConfig,
};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::extensions::compression::gzip::compressor::v3::Gzip;
use torii_proto::envoy::extensions::filters::http::compressor::v3::Compressor;
use torii_proto::envoy::extensions::filters::http::compressor::v3::compressor::ResponseDirectionConfig;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    InternalAddressConfig, PathWithEscapedSlashesAction, RouteSpecifier, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, Rds,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::weighted_cluster::ClusterWeight;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::{
    ClusterSpecifier, WeightedCluster,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::kuma::mesh::v1alpha1::{LoggingBackend, TracingBackend};

use crate::gateway::plan::TcpTarget;
use crate::policy::{access_log, fault_injection, rate_limit, tracing};
use crate::upstream::cluster::STREAM_WINDOW;
use crate::upstream::name;
use crate::{http, wire};

/// Networks whose clients count as internal (choices §1: the list of 2.13, `ipam.knownInternalCIDRs`).
const INTERNAL_V4: [(&str, u32); 4] = [
    ("10.0.0.0", 8),
    ("192.168.0.0", 16),
    ("172.16.0.0", 12),
    ("127.0.0.1", 32),
];
/// Entries of IPv6: only where the listener is IPv6, for an Envoy on a host without IPv6 refuses them.
const INTERNAL_V6: [(&str, u32); 3] = [("fc00::", 7), ("fd00::", 8), ("::1", 128)];

/// Clients that speak HTTP to a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DownstreamKind {
    /// Browsers among them.
    Any,
    /// The Envoys of other proxies alone.
    Envoys,
}

/// From the first byte of a request to the last of its headers. One lost packet on a bad line takes a second or more.
const HEADERS_TIMEOUT_MILLIS: u32 = 10_000;
/// A client's connection without requests. Balancers in front use theirs again for up to 15 minutes (Google's 10, Cloudflare's
/// 15): whoever closes first answers some of their requests with a reset.
const IDLE_TIMEOUT_MILLIS: u32 = 960_000;
/// Bytes of one client's HTTP/2 connection that may be on their way: an upload that stands still leaves room for others.
const CONNECTION_WINDOW: u32 = 4 * STREAM_WINDOW;

/// Facts that a filter has from around its chain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChainContext<'a> {
    pub(crate) mesh: &'a str,
    /// The proxy's own service.
    pub(crate) service: &'a str,
    /// Address that is listened on.
    pub(crate) address: &'a str,
    /// Whether it, or another one that is, is of IPv6.
    pub(crate) has_v6: bool,
    pub(crate) log: Option<&'a LoggingBackend>,
    /// Path of the pipe from which the data plane reads access logs.
    pub(crate) log_pipe: Option<&'a str>,
    pub(crate) trace: Option<&'a TracingBackend>,
}

impl<'a> ChainContext<'a> {
    /// Origin of the traffic, as access logs have it.
    pub(crate) fn log_origin(&self) -> access_log::LogOrigin<'a> {
        access_log::LogOrigin {
            mesh: self.mesh,
            service: self.service,
            address: self.address,
            destination: "*",
            direction: "INBOUND",
            pipe: self.log_pipe,
        }
    }
}

/// The filter that serves HTTP by a route configuration, to clients that asked for this hostname (`*`: any) by server name.
pub(crate) fn http(
    routes: &str,
    hostname: &str,
    clients: DownstreamKind,
    around: ChainContext<'_>,
) -> Filter {
    let manager = manager(routes, hostname, clients, around);
    Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(FilterConfig::TypedConfig(wire::any(&manager))),
    }
}

/// The filter that sends bytes on.
pub(crate) fn tcp(target: &TcpTarget, around: ChainContext<'_>) -> Filter {
    let log = around
        .log
        .and_then(|backend| access_log::tcp(backend, &around.log_origin()).ok());
    let proxy = TcpProxy {
        stat_prefix: name::statistics(around.service),
        cluster_specifier: Some(clusters(&target.weights)),
        max_connect_attempts: target.connections.attempts.and_then(wire::number),
        idle_timeout: Some(target.connections.idle),
        access_log: log.into_iter().collect(),
        ..TcpProxy::default()
    };
    Filter {
        name: "envoy.filters.network.tcp_proxy".to_owned(),
        config_type: Some(FilterConfig::TypedConfig(wire::any(&proxy))),
    }
}

/// Destination of bytes: clusters by weight, none of which is zero.
pub(crate) fn clusters(weights: &[(Arc<str>, u32)]) -> ClusterSpecifier {
    match weights {
        [(only, _)] => ClusterSpecifier::Cluster(only.to_string()),
        several => ClusterSpecifier::WeightedClusters(WeightedCluster {
            clusters: several
                .iter()
                .map(|(cluster, weight)| ClusterWeight {
                    name: cluster.to_string(),
                    weight: *weight,
                    ..ClusterWeight::default()
                })
                .collect(),
        }),
    }
}

fn manager(
    routes: &str,
    hostname: &str,
    clients: DownstreamKind,
    around: ChainContext<'_>,
) -> HttpConnectionManager {
    let on = || Some(BoolValue { value: true });
    let log = around
        .log
        .and_then(|backend| access_log::http(backend, &around.log_origin()).ok());
    HttpConnectionManager {
        stat_prefix: name::statistics(around.service),
        access_log: log.into_iter().collect(),
        tracing: around
            .trace
            .and_then(|backend| tracing::tracing(backend, around.service).ok()),
        server_name: "Kuma Gateway".to_owned(),
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(wire::ads()),
            route_config_name: routes.to_owned(),
        })),
        http_filters: filters(),
        normalize_path: on(),
        merge_slashes: true,
        path_with_escaped_slashes_action: PathWithEscapedSlashesAction::UnescapeAndRedirect as i32,
        use_remote_address: on(),
        request_headers_timeout: wire::millis(HEADERS_TIMEOUT_MILLIS),
        strip_trailing_host_dot: true,
        http_protocol_options: Some(http::of_every_age(spoken_to(hostname, around.address))),
        stream_idle_timeout: wire::millis(5_000),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
            headers_with_underscores_action: HeadersWithUnderscoresAction::RejectRequest as i32,
            ..HttpProtocolOptions::default()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            max_concurrent_streams: wire::number(100),
            initial_stream_window_size: wire::number(STREAM_WINDOW),
            initial_connection_window_size: wire::number(CONNECTION_WINDOW),
            // Announces WebSockets over HTTP/2. Browsers then open them without a key, as RFC 8441 has it, which services
            // that speak HTTP/1.1 refuse (envoyproxy/envoy#8547). Envoys send one.
            allow_connect: clients == DownstreamKind::Envoys,
            ..Http2ProtocolOptions::default()
        }),
        internal_address_config: Some(internal(around.has_v6)),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

/// The host of a request of HTTP/1.0 that names none, as probes of balancers are: the server name that the client gave, else
/// the address, as for any client that knows no name.
fn spoken_to(hostname: &str, address: &str) -> String {
    if hostname.starts_with('*') {
        http::address_as_host(address)
    } else {
        hostname.to_owned()
    }
}

fn internal(has_v6: bool) -> InternalAddressConfig {
    let v6: &[_] = if has_v6 { &INTERNAL_V6 } else { &[] };
    let ranges = INTERNAL_V4
        .iter()
        .chain(v6)
        .map(|(prefix, length)| CidrRange {
            address_prefix: (*prefix).to_owned(),
            prefix_len: wire::number(*length),
        });
    InternalAddressConfig {
        cidr_ranges: ranges.collect(),
        ..InternalAddressConfig::default()
    }
}

/// The HTTP filters, in their order: policies put theirs before the router. They are the same whatever policies there are:
/// one that comes or goes would end the connections of the whole port.
fn filters() -> Vec<HttpFilter> {
    let filter = |name: &str, config: Any| HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    };
    // Inert unless a route has a bucket of its own.
    let rate_limit = LocalRateLimit {
        stat_prefix: "rate_limit".to_owned(),
        ..LocalRateLimit::default()
    };
    let compressor = Compressor {
        compressor_library: Some(TypedExtensionConfig {
            name: "gzip".to_owned(),
            typed_config: Some(wire::any(&Gzip::default())),
        }),
        response_direction_config: Some(ResponseDirectionConfig {
            disable_on_etag_header: true,
            // A part of a file: its Content-Range counts the bytes before compression.
            uncompressible_response_codes: vec![206],
            ..ResponseDirectionConfig::default()
        }),
        ..Compressor::default()
    };
    vec![
        filter(rate_limit::FILTER, wire::any(&rate_limit)),
        filter("gzip-compress", wire::any(&compressor)),
        fault_injection::filter(),
        filter("envoy.filters.http.router", wire::any(&Router::default())),
    ]
}
