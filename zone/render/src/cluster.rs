//! Renders clusters (gateway-xds §4.1-§4.9).

use bytes::Bytes;
use prost::Message as _;

use torii_ir::{self as ir, Detection, ExternalEndpoint, Protocol, Upstream};
use torii_proto::envoy::config::cluster::v3::{Cluster, UpstreamConnectionOptions};
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, DnsLookupFamily, EdsClusterConfig, LbPolicy,
};
use torii_proto::envoy::config::core::v3::{
    BindConfig, Http1ProtocolOptions, Http2ProtocolOptions, SocketOption, TcpKeepalive,
};
use torii_proto::envoy::config::core::v3::socket_option;
use torii_proto::envoy::extensions::network::dns_resolver::getaddrinfo::v3::GetAddrInfoDnsResolverConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};

use crate::policy::{circuit_breaker, health_check, load_balancer, panic_threshold};
use crate::resource::XdsResource;
use crate::tls::{context, service};
use crate::wire::tag;
use crate::{endpoint, http, stats, unsent, wire};

/// Buffer limit of a downstream or upstream connection, in bytes.
pub const BUFFER_LIMIT: u32 = 32_768;
/// HTTP/2 flow control window of a downstream or upstream stream, in bytes. Allows 10 MB/s at a
/// round-trip time of 100 ms.
pub const STREAM_WINDOW: u32 = 1_048_576;
/// Maximum concurrent requests on one upstream HTTP/2 connection. Additional requests open another
/// connection.
const MAX_CONCURRENT_STREAMS: u32 = 100;
/// Flow control window of an upstream HTTP/2 connection, in bytes. Many clients share the
/// connection, and each one that stops reading its response holds a full stream window. The
/// connection window covers all streams so that slow clients cannot block the others.
const CONNECTION_WINDOW: u32 = MAX_CONCURRENT_STREAMS * STREAM_WINDOW;

/// Time after which an mTLS connection to another proxy gets no new requests. A zone ingress selects
/// an instance per connection, so a connection that lasted would send all requests to one instance.
const MAX_MESH_CONNECTION_MILLIS: u32 = 30_000;

/// Renders a cluster. One in the mesh or of a Service gets its endpoints over EDS, under the same name.
/// `system_ca` is the path of the trust store on the proxy's host.
pub fn render(name: &str, cluster: &ir::Cluster, system_ca: &str) -> XdsResource {
    let message = base_cluster(name, cluster);
    match &cluster.upstream {
        Upstream::Mesh { tls, .. } => with_mesh_tls(with_eds(message), tls.as_ref()),
        Upstream::Service {
            tls,
            sidecar_tls,
            failover_tls,
        } => {
            let tls = tls.as_ref().map(|tls| service::upstream(tls, system_ca));
            let (socket, secrets) = tls.map(|tls| (tls.socket, tls.secrets)).unzip();
            let sidecar = sidecar_tls.as_ref().map(service::sidecar_match);
            let failover = failover_tls.as_deref().map(service::failover_match);
            let (matches, mesh_secrets): (Vec<_>, Vec<_>) =
                sidecar.into_iter().chain(failover).unzip();
            let message = Cluster {
                transport_socket: socket,
                transport_socket_matches: matches,
                ..with_eds(message)
            };
            let secrets = secrets.into_iter().chain(mesh_secrets).flatten();
            XdsResource::new(name, &message).with_secrets(secrets)
        }
        Upstream::External {
            endpoints,
            ipv6,
            system_resolver,
            service_tls,
            failover_tls,
        } => {
            let tls = service_tls
                .as_ref()
                .map(|tls| service::upstream(tls, system_ca));
            let (transport_socket, secrets) = tls.map(|tls| (tls.socket, tls.secrets)).unzip();
            let (failover, mesh_secrets) =
                failover_tls.as_deref().map(service::failover_match).unzip();
            let mut message = Cluster {
                transport_socket,
                transport_socket_matches: failover.into_iter().collect(),
                ..message
            };
            set_discovery(&mut message, endpoints, *ipv6, *system_resolver);
            let body = encode_external(&message, &cluster.service, endpoints, system_ca);
            XdsResource::from_body(name, body)
                .with_secrets(secrets.into_iter().chain(mesh_secrets).flatten())
        }
    }
}

fn with_eds(cluster: Cluster) -> Cluster {
    Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32)),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(wire::ads()),
            ..EdsClusterConfig::default()
        }),
        ..cluster
    }
}

/// Renders a cluster in the mesh that connects to the address that the application connected to.
/// All pods of a service can therefore share it.
pub fn render_original_dst(name: &str, cluster: &ir::Cluster) -> XdsResource {
    let discovery = ClusterDiscoveryType::Type(DiscoveryType::OriginalDst as i32);
    let message = Cluster {
        cluster_discovery_type: Some(discovery),
        lb_policy: LbPolicy::ClusterProvided as i32,
        ..base_cluster(name, cluster)
    };
    let tls = match &cluster.upstream {
        Upstream::Mesh { tls, .. } => tls.as_ref(),
        Upstream::External { .. } | Upstream::Service { .. } => None,
    };
    with_mesh_tls(message, tls)
}

fn with_mesh_tls(mut cluster: Cluster, tls: Option<&ir::MeshTls>) -> XdsResource {
    let tls = tls.map(context::upstream_mesh);
    let (socket, secrets) = tls.map(|tls| (tls.socket, tls.secrets)).unzip();
    cluster.transport_socket = socket;
    XdsResource::new(&cluster.name, &cluster).with_secrets(secrets.unwrap_or_default())
}

/// Sets how Envoy finds the addresses of inline endpoints.
fn set_discovery(
    cluster: &mut Cluster,
    endpoints: &[ExternalEndpoint],
    ipv6: bool,
    system_resolver: bool,
) {
    let discovery_type = |kind: DiscoveryType| Some(ClusterDiscoveryType::Type(kind as i32));
    if !endpoints
        .iter()
        .any(|external| external.endpoint.has_hostname())
    {
        cluster.cluster_discovery_type = discovery_type(DiscoveryType::Static);
        return;
    }
    // With LOGICAL_DNS, a connection tries each address of the name, but a health check only the first.
    // STRICT_DNS also accepts IP addresses, so it covers a mix of hostnames and addresses.
    // It makes each address an endpoint, so only health checks can skip an IP family that is not served.
    let is_checked = !cluster.health_checks.is_empty();
    let (discovery, family) = match (system_resolver, ipv6) {
        (true, _) if is_checked => (DiscoveryType::StrictDns, DnsLookupFamily::All),
        (true, _) if endpoints.len() == 1 => (DiscoveryType::LogicalDns, DnsLookupFamily::All),
        (_, true) => (DiscoveryType::StrictDns, DnsLookupFamily::Auto),
        (true, false) => (DiscoveryType::StrictDns, DnsLookupFamily::V4Preferred),
        (false, false) => (DiscoveryType::StrictDns, DnsLookupFamily::V4Only),
    };
    cluster.cluster_discovery_type = discovery_type(discovery);
    cluster.set_dns_lookup_family(family);
    if system_resolver {
        let config = GetAddrInfoDnsResolverConfig {
            // The next refresh repeats a lookup that has failed.
            num_retries: wire::uint32(1),
            ..GetAddrInfoDnsResolverConfig::default()
        };
        cluster.typed_dns_resolver_config = Some(wire::extension(
            "envoy.network.dns_resolver.getaddrinfo",
            &config,
        ));
    }
}

/// Encodes a cluster with inline endpoints, each with its own TLS settings.
fn encode_external(
    cluster: &Cluster,
    service: &str,
    endpoints: &[ExternalEndpoint],
    system_ca: &str,
) -> Bytes {
    let mut body = cluster.encode_to_vec();
    wire::append(
        &mut body,
        tag::cluster::LOAD_ASSIGNMENT,
        &endpoint::encode_inline(service, endpoints),
    );
    for ExternalEndpoint { endpoint, tls, .. } in endpoints {
        if let Some(tls) = tls {
            let socket = context::upstream_external(tls, system_ca);
            let metadata = endpoint::encode_metadata(endpoint);
            let socket_match = context::socket_match(&endpoint.host, &metadata, &socket);
            wire::append(
                &mut body,
                tag::cluster::TRANSPORT_SOCKET_MATCHES,
                &socket_match,
            );
        }
    }
    Bytes::from(body)
}

/// Builds the settings that all clusters share: stats name, protocol options and policies.
fn base_cluster(name: &str, cluster: &ir::Cluster) -> Cluster {
    let stats_name = Some(stats::name(&cluster.service)).filter(|name| *name != cluster.service);
    let mut message = Cluster {
        name: name.to_owned(),
        connect_timeout: Some(wire::duration(cluster.timeouts.connect.value)),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        upstream_connection_options: (cluster.protocol != Protocol::Udp).then(tcp_keepalive),
        alt_stat_name: stats_name.unwrap_or_default(),
        ..Cluster::default()
    };
    if cluster.detects_dead_peers {
        detect_dead_peers(cluster, &mut message);
    }
    if cluster.can_fail_over() {
        message.upstream_connection_options = Some(failover_keepalive());
        // By default, Envoy's workers learn of a change in health up to 1 s late.
        let balancing = message.common_lb_config.get_or_insert_default();
        balancing.update_merge_window = wire::millis(0);
    }
    circuit_breaker::apply(&cluster.circuit_breaker, &mut message);
    if cluster.weighs_localities {
        load_balancer::weigh_localities(&mut message);
    }
    if let Some(mut options) = protocol_options(cluster) {
        // A policy's own detectors keep their meaning.
        if let (Upstream::Mesh { .. }, Detection::ConnectionFailures(count)) = (
            &cluster.upstream,
            cluster.circuit_breaker.outlier_detection.detection,
        ) {
            options.outlier_detection = Some(unsent::outlier_errors());
            circuit_breaker::eject_on_errors(count, &mut message);
        }
        // This map must have only one key. With more, `wire` would have to encode it to keep the
        // order deterministic.
        message.typed_extension_protocol_options.insert(
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
            wire::any(&options),
        );
    }
    if let Some(check) = &cluster.health_check {
        health_check::apply(check, cluster.protocol, &mut message);
    }
    if let Some(percent) = cluster.circuit_breaker.panic_threshold {
        panic_threshold::set(percent, &mut message);
    }
    if let Some(balancer) = &cluster.balancer {
        load_balancer::apply(balancer, &mut message);
    }
    message
}

/// Returns the TCP keepalive options of upstream connections.
///
/// Firewalls and NAT gateways between zones silently drop idle connections, typically after 4 to 10
/// minutes, and the next request would hang. The same happens if the upstream host has disappeared.
pub fn tcp_keepalive() -> UpstreamConnectionOptions {
    UpstreamConnectionOptions {
        tcp_keepalive: Some(TcpKeepalive {
            keepalive_time: wire::uint32(60),
            keepalive_interval: wire::uint32(10),
            keepalive_probes: wire::uint32(3),
        }),
        ..UpstreamConnectionOptions::default()
    }
}

/// Closes a connection 25 s after its peer was lost. Keepalive probes do that only while no data is
/// unacknowledged.
fn detect_dead_peers(cluster: &ir::Cluster, message: &mut Cluster) {
    // Linux's numbers.
    const IPPROTO_TCP: i64 = 6;
    const TCP_USER_TIMEOUT: i64 = 18;
    message.upstream_connection_options = Some(UpstreamConnectionOptions {
        tcp_keepalive: Some(TcpKeepalive {
            keepalive_time: wire::uint32(10),
            keepalive_interval: wire::uint32(5),
            keepalive_probes: wire::uint32(3),
        }),
        ..UpstreamConnectionOptions::default()
    });
    // The option also ends a connection whose peer reads nothing, which other protocols may do for long.
    // It would also replace the shorter limit of `failover_keepalive`.
    if cluster.protocol == Protocol::Tcp || cluster.can_fail_over() {
        return;
    }

    let timeout = SocketOption {
        level: IPPROTO_TCP,
        name: TCP_USER_TIMEOUT,
        value: Some(socket_option::Value::IntValue(25_000)),
        ..SocketOption::default()
    };
    message.upstream_bind_config = Some(BindConfig {
        socket_options: vec![timeout],
        ..BindConfig::default()
    });
}

/// Closes an idle connection 9 s after its peer was lost, so that the clients of its streams reconnect.
/// HTTP/2 pings would not do: gRPC servers close a connection that sends them this often.
fn failover_keepalive() -> UpstreamConnectionOptions {
    UpstreamConnectionOptions {
        tcp_keepalive: Some(TcpKeepalive {
            keepalive_time: wire::uint32(4),
            keepalive_interval: wire::uint32(1),
            keepalive_probes: wire::uint32(5),
        }),
        ..UpstreamConnectionOptions::default()
    }
}

/// Returns the upstream HTTP options, or `None` if the protocol is not HTTP-based
/// (gateway-xds §4.5).
fn protocol_options(cluster: &ir::Cluster) -> Option<HttpProtocolOptions> {
    let timeouts = &cluster.timeouts;
    // Cross-zone traffic requires mTLS. The endpoints are not considered, because a change to the
    // cluster closes its connections.
    let may_cross_zones =
        cluster.can_fail_over() || matches!(cluster.upstream, Upstream::Mesh { tls: Some(_), .. });
    let config = match cluster.protocol {
        Protocol::Http1 => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions {
            enable_trailers: cluster.passes_trailers,
            ..Http1ProtocolOptions::default()
        }),
        Protocol::Http2 => ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions {
            max_concurrent_streams: wire::uint32(MAX_CONCURRENT_STREAMS),
            initial_stream_window_size: wire::uint32(STREAM_WINDOW),
            initial_connection_window_size: wire::uint32(CONNECTION_WINDOW),
            ..Http2ProtocolOptions::default()
        }),
        Protocol::Tcp | Protocol::Udp => return None,
    };
    Some(HttpProtocolOptions {
        common_http_protocol_options: Some(http::upstream_options(
            timeouts,
            if may_cross_zones {
                wire::millis(MAX_MESH_CONNECTION_MILLIS)
            } else {
                None
            },
        )),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(config),
            },
        )),
        ..HttpProtocolOptions::default()
    })
}
