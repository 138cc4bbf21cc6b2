//! Builds the network filters of a filter chain: the HTTP connection manager and the TCP proxy
//! (gateway-xds §2.2, §5.2).
//!
//! The constants match configuration recorded from Kuma 2.13.9, without the fields that Envoy 1.40
//! deprecates. The Kuma spec explains each of them. Torii's own values are explained in
//! `docs/reference/defaults.md`.

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::{
    Http2ProtocolOptions, Http3ProtocolOptions, HttpProtocolOptions,
};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    CodecType, RouteSpecifier, ServerHeaderTransformation,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, Rds,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::weighted_cluster::ClusterWeight;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::{
    ClusterSpecifier, WeightedCluster,
};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::tracing::v3::{CustomTag, custom_tag};

use crate::cluster::STREAM_WINDOW;
use crate::gateway::{client, request_rules};
use crate::policy::{access_log, tracing};
use crate::tls::on_demand;
use crate::{filters, http, stats, wire};

/// The kind of HTTP clients that connect to a filter chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DownstreamKind {
    /// Any client, including browsers.
    Any,
    /// Only proxies that may describe their clients, of which this many append to `X-Forwarded-For`.
    TrustedProxies(u32),
    /// Only other Envoy proxies.
    EnvoyOnly,
}

/// Maximum time from the first byte of a request to the end of its headers. On a poor network, one
/// lost packet adds a second or more.
const HEADERS_TIMEOUT_MILLIS: u32 = 10_000;
/// Idle timeout of a downstream connection. Load balancers in front of the gateway reuse idle
/// connections for up to 15 minutes (Google 10, Cloudflare 15). If the gateway closed first, some
/// of their requests would be reset.
const IDLE_TIMEOUT_MILLIS: u32 = 960_000;
/// Time for an HTTP/2 client to read the buffered end of a response, which is at most one stream
/// window. Progress does not extend it, and Envoy would use the listener's stream idle timeout.
const FLUSH_TIMEOUT_MILLIS: u32 = 300_000;
/// Maximum number of request headers. Over HTTP/2 each cookie is a header, and Chromium keeps up to
/// 180 per site. Half of a sidecar's limit, which leaves room for the headers that proxies add.
const MAX_HEADER_COUNT: u32 = http::MAX_HEADER_COUNT / 2;
/// HTTP/2 flow control window of a downstream connection, in bytes. Larger than the stream window
/// so that a stalled upload does not block other streams.
const CONNECTION_WINDOW: u32 = 4 * STREAM_WINDOW;

/// Proxy-level settings needed to build the filters of a chain.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChainContext<'a> {
    pub(super) gateway: &'a ir::Gateway,
    pub(super) proxy: &'a ir::Proxy,
    /// The primary listen address.
    pub(super) address: &'a str,
    /// The access logs of the chain.
    pub(super) logs: &'a [ir::AccessLog],
    /// Whether the chain is that of the listener for HTTP/3.
    pub(super) is_quic: bool,
}

/// Builds the HTTP connection manager filter of a chain, for the route configuration `routes`.
pub(super) fn http(
    routes: &str,
    chain: &ir::Chain,
    downstream: DownstreamKind,
    context: ChainContext<'_>,
) -> Filter {
    let mut manager = connection_manager(routes, chain, downstream, context);
    match context.gateway.http.server_header {
        Some(name) => name.clone_into(&mut manager.server_name),
        None => manager.set_server_header_transformation(ServerHeaderTransformation::PassThrough),
    }
    client::apply(&chain.client, downstream, &mut manager);
    request_rules::apply(&chain.client, context.gateway.http, &mut manager);
    if context.gateway.http.is_transparent {
        manager.stream_flush_timeout = wire::millis(FLUSH_TIMEOUT_MILLIS);
        if let Some(tracing) = &mut manager.tracing {
            // Envoy would call every span `ingress`.
            "%REQ(:METHOD)% %ROUTE_NAME%".clone_into(&mut tracing.operation);
            // A query can have a token.
            tracing.custom_tags.push(CustomTag {
                tag: "http.url".to_owned(),
                r#type: Some(custom_tag::Type::Value(
                    "%REQ(:SCHEME)%://%REQ(:AUTHORITY)%%PATH(NQ)%".to_owned(),
                )),
            });
        }
        // Despite its name, this passes on all interim responses, such as Early Hints.
        manager.proxy_100_continue = true;
        let http1 = manager.http_protocol_options.get_or_insert_default();
        http1.allow_custom_methods = true;
        http1.enable_trailers = true;
    }
    if chain.is_on_demand() {
        manager
            .http_filters
            .insert(0, on_demand::server_name_filter());
    }
    if context.is_quic {
        manager.set_codec_type(CodecType::Http3);
        manager.http3_protocol_options = Some(Http3ProtocolOptions::default());
    }
    if let Some(timeouts) = &chain.timeouts {
        let options = manager.common_http_protocol_options.get_or_insert_default();
        options.idle_timeout = wire::timeout(timeouts.idle.as_ref()).or(options.idle_timeout);
        manager.request_headers_timeout =
            wire::timeout(timeouts.request_headers.as_ref()).or(manager.request_headers_timeout);
        manager.stream_idle_timeout =
            wire::timeout(timeouts.stream_idle.as_ref()).or(manager.stream_idle_timeout);
        let request = timeouts.request.as_ref();
        manager.request_timeout = request.and_then(|time| time.value.nonzero().map(wire::duration));
    }
    Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(FilterConfig::TypedConfig(wire::any(&manager))),
    }
}

/// Builds the TCP proxy filter.
pub(super) fn tcp(route: &ir::TcpRoute, context: ChainContext<'_>) -> Filter {
    let weights: Vec<_> = route
        .backends
        .iter()
        .map(|backend| (backend.target.cluster(), backend.weight))
        .collect();
    let attempts = route.max_connect_attempts.as_ref();
    let proxy = TcpProxy {
        stat_prefix: stats::name(&context.gateway.service),
        cluster_specifier: Some(cluster_specifier(&weights)),
        max_connect_attempts: attempts.and_then(|attempts| wire::uint32(attempts.value)),
        idle_timeout: Some(wire::duration(route.idle_timeout.value)),
        access_log: context.logs.iter().map(access_log::logger).collect(),
        ..TcpProxy::default()
    };
    Filter {
        name: "envoy.filters.network.tcp_proxy".to_owned(),
        config_type: Some(FilterConfig::TypedConfig(wire::any(&proxy))),
    }
}

/// Returns the TCP proxy's cluster specifier. All weights must be nonzero.
pub(crate) fn cluster_specifier(weights: &[(&str, u32)]) -> ClusterSpecifier {
    match weights {
        [(only, _)] => ClusterSpecifier::Cluster((*only).to_owned()),
        several => ClusterSpecifier::WeightedClusters(WeightedCluster {
            clusters: several
                .iter()
                .map(|(cluster, weight)| ClusterWeight {
                    name: (*cluster).to_owned(),
                    weight: *weight,
                    ..ClusterWeight::default()
                })
                .collect(),
        }),
    }
}

fn connection_manager(
    routes: &str,
    chain: &ir::Chain,
    downstream: DownstreamKind,
    context: ChainContext<'_>,
) -> HttpConnectionManager {
    let enabled = || Some(BoolValue { value: true });
    HttpConnectionManager {
        stat_prefix: stats::name(&context.gateway.service),
        access_log: context.logs.iter().map(access_log::logger).collect(),
        tracing: context.proxy.tracing_of(chain).map(tracing::tracing),
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(wire::ads()),
            route_config_name: routes.to_owned(),
        })),
        http_filters: filters::for_chain(context.gateway, chain),
        normalize_path: enabled(),
        use_remote_address: enabled(),
        request_headers_timeout: wire::millis(HEADERS_TIMEOUT_MILLIS),
        strip_trailing_host_dot: true,
        http_protocol_options: Some(http::http1_options(default_host(
            &chain.server_name,
            context.address,
        ))),
        stream_idle_timeout: wire::millis(5_000),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
            max_headers_count: wire::uint32(MAX_HEADER_COUNT),
            ..HttpProtocolOptions::default()
        }),
        http2_protocol_options: Some(Http2ProtocolOptions {
            max_concurrent_streams: wire::uint32(100),
            initial_stream_window_size: wire::uint32(STREAM_WINDOW),
            initial_connection_window_size: wire::uint32(CONNECTION_WINDOW),
            // Advertises WebSockets over HTTP/2. Browsers then omit `Sec-WebSocket-Key`, as RFC
            // 8441 specifies, and HTTP/1.1 services reject the upgrade (envoyproxy/envoy#8547).
            // Envoy clients do send the key.
            allow_connect: downstream == DownstreamKind::EnvoyOnly,
            ..Http2ProtocolOptions::default()
        }),
        // Envoy obeys the `x-envoy-*` headers of internal clients, which can force retries. No client
        // is internal unless a ProxyTemplate lists its range.
        internal_address_config: None,
        // Envoy replaces the ID of an external request, which would split a trace across meshes.
        preserve_external_request_id: downstream == DownstreamKind::EnvoyOnly,
        ..HttpConnectionManager::default()
    }
}

/// Returns the host for HTTP/1.0 requests without a Host header, such as load balancer probes: the
/// SNI hostname if the chain has an exact one, and the listen address otherwise.
fn default_host(hostname: &str, address: &str) -> String {
    if hostname.starts_with('*') {
        http::address_as_host(address)
    } else {
        hostname.to_owned()
    }
}
