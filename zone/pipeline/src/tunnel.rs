//! Renders reverse tunnels (names §9). An ingress without inbound connectivity (the initiator)
//! connects to an ingress in another zone (the acceptor), which forwards the initiator's traffic
//! through those connections.
//!
//! A tunnel is an HTTP/2 connection that carries each client connection as a CONNECT stream. The
//! bytes are not modified, so mesh mTLS stays end to end.

mod acceptor;
mod initiator;
mod message;

use torii_index::{IngressTunnels, ZoneProxy};
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_proto::envoy::config::core::v3::{
    Address, Http2ProtocolOptions, HttpProtocolOptions, KeepaliveSettings,
};
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::google::protobuf::Duration;

use torii_render::ProxyIdentity;
use torii_render::cluster::{BUFFER_LIMIT, STREAM_WINDOW};
use torii_render::policy::circuit_breaker;
use torii_render::tls::secret;
use torii_render::wire;
use torii_render::{TypeUrl, XdsSnapshot};
use torii_translate::policy::circuit_breaker::legacy;

/// Interval and timeout of the keepalive pings that both ends send. A firewall can drop a
/// connection's state without notifying either end.
const PING_INTERVAL_MILLIS: u32 = 2_000;
const PING_TIMEOUT_MILLIS: u32 = 2_000;
/// Maximum number of concurrent streams in one tunnel, high enough for all connections that clients
/// may open.
const MAX_CONCURRENT_STREAMS: u32 = 100_000;
/// Connection flow control window of a tunnel in bytes, shared by all its streams.
const TUNNEL_WINDOW: u32 = 64 * STREAM_WINDOW;
const CONNECT_TIMEOUT_MILLIS: u32 = 5_000;

/// Adds the tunnel resources of an ingress to `snapshot`. `internal_listener` is the name of the
/// ingress's own listener.
pub(crate) fn add(
    proxy: &ZoneProxy,
    tunnels: &IngressTunnels,
    identity: Option<&ProxyIdentity>,
    internal_listener: &str,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let Some(identity) = identity else { return };
    match tunnels {
        IngressTunnels::Acceptor { port, initiators } => {
            if initiators.is_empty() {
                return;
            }
            acceptor::add(proxy, *port, initiators, snapshot);
        }
        IngressTunnels::Initiator {
            acceptor: Some(peer),
            id,
            ..
        } => initiator::add(id, peer, internal_listener, snapshot),
        IngressTunnels::Initiator {
            acceptor: None,
            target_zone,
            ..
        } => {
            let location = DiagnosticLocation {
                xds_name: internal_listener,
                resource: &proxy.id.key(),
            };
            let reason = format!(
                "this ingress is unreachable because no ingress in zone '{target_zone}' accepts tunnels: set the label torii.io/tunnel-port and an advertisedAddress on an ingress there"
            );
            report.error(location, "labels[\"torii.io/tunnel-target-zone\"]", reason);
            return;
        }
    }
    let certificate = secret::tunnel(&identity.chain, &identity.key);
    snapshot.insert(TypeUrl::Secret, certificate);
}

/// Returns the HTTP/2 options of both tunnel ends.
fn http2_options() -> Http2ProtocolOptions {
    Http2ProtocolOptions {
        max_concurrent_streams: wire::uint32(MAX_CONCURRENT_STREAMS),
        initial_stream_window_size: wire::uint32(STREAM_WINDOW),
        initial_connection_window_size: wire::uint32(TUNNEL_WINDOW),
        allow_connect: true,
        connection_keepalive: Some(KeepaliveSettings {
            interval: wire::millis(PING_INTERVAL_MILLIS),
            timeout: wire::millis(PING_TIMEOUT_MILLIS),
            ..KeepaliveSettings::default()
        }),
        ..Http2ProtocolOptions::default()
    }
}

/// Disables the idle timeout, because the next client would otherwise have to wait for a new
/// tunnel.
fn no_idle_timeout() -> Option<HttpProtocolOptions> {
    Some(HttpProtocolOptions {
        idle_timeout: Some(Duration::default()),
        ..HttpProtocolOptions::default()
    })
}

/// Returns a cluster with the settings that both tunnel ends share.
fn base_cluster(name: &str) -> Cluster {
    let mut cluster = Cluster {
        name: name.to_owned(),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        ..Cluster::default()
    };
    circuit_breaker::apply(&legacy::translate(&[]), &mut cluster);
    cluster
}

/// Returns a cluster with a single inline endpoint.
fn single_endpoint_cluster(name: &str, discovery_type: DiscoveryType, address: Address) -> Cluster {
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(address),
            ..Endpoint::default()
        })),
        ..LbEndpoint::default()
    };
    Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery_type as i32)),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            endpoints: vec![LocalityLbEndpoints {
                lb_endpoints: vec![endpoint],
                ..LocalityLbEndpoints::default()
            }],
            ..ClusterLoadAssignment::default()
        }),
        ..base_cluster(name)
    }
}
