//! Reverse tunnels (names §9): an ingress that nobody can connect to opens connections to the ingress of another zone, which sends
//! through them what comes for it.
//!
//! A tunnel is HTTP/2; each connection through it is a CONNECT stream, whose bytes are those of the clients: TLS between the
//! proxies of the mesh goes from end to end.

mod acceptor;
mod initiator;
mod message;

use torii_mesh::{IngressTunnels, ZoneProxy};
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

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::policy::circuit_breaker;
use crate::proxy::renderer::ProxyIdentity;
use crate::resource::{TypeUrl, XdsSnapshot};
use crate::tls::secret;
use crate::upstream::cluster::{BUFFER_LIMIT, STREAM_WINDOW};
use crate::wire;

/// Both ends ask each other that often whether they are there, and wait so long for the answer: a firewall that has forgotten a
/// connection says nothing.
const ASK_MILLIS: u32 = 2_000;
const ANSWER_MILLIS: u32 = 2_000;
/// Connections in one tunnel: all that clients may open.
const STREAMS: u32 = 100_000;
/// Bytes that may be on their way in one tunnel, for all its connections together.
const TUNNEL_WINDOW: u32 = 64 * STREAM_WINDOW;
const CONNECT_TIMEOUT_MILLIS: u32 = 5_000;

/// Adds what an ingress needs for its tunnels. `inside` is the name of its own listener.
pub(crate) fn add(
    proxy: &ZoneProxy,
    tunnels: &IngressTunnels,
    identity: Option<&ProxyIdentity>,
    inside: &str,
    parts: &mut XdsSnapshot,
    report: &mut RenderDiagnostics,
) {
    let Some(identity) = identity else { return };
    match tunnels {
        IngressTunnels::Hub { port, hidden } => {
            if hidden.is_empty() {
                return;
            }
            acceptor::add(proxy, *port, hidden, parts);
        }
        IngressTunnels::Hidden {
            hub: Some(other),
            id,
            ..
        } => initiator::add(id, other, inside, parts),
        IngressTunnels::Hidden {
            hub: None, through, ..
        } => {
            let place = DiagnosticLocation {
                part: inside,
                resource: &proxy.id.key(),
            };
            let reason = format!(
                "no ingress of the zone '{through}' takes tunnels, so nobody reaches this one: give one there the label \
                 torii.io/tunnels-at and an advertisedAddress"
            );
            report.left_out(place, "labels[\"torii.io/tunnel-to\"]", reason);
            return;
        }
    }
    let certificate = secret::tunnel(&identity.chain, &identity.key);
    parts.insert(TypeUrl::Secret, certificate);
}

/// HTTP/2 as both ends of a tunnel speak it.
fn http2() -> Http2ProtocolOptions {
    Http2ProtocolOptions {
        max_concurrent_streams: wire::number(STREAMS),
        initial_stream_window_size: wire::number(STREAM_WINDOW),
        initial_connection_window_size: wire::number(TUNNEL_WINDOW),
        allow_connect: true,
        connection_keepalive: Some(KeepaliveSettings {
            interval: wire::millis(ASK_MILLIS),
            timeout: wire::millis(ANSWER_MILLIS),
            ..KeepaliveSettings::default()
        }),
        ..Http2ProtocolOptions::default()
    }
}

/// A tunnel stays when nobody uses it: the next one who comes would have to wait for another.
fn lasting() -> Option<HttpProtocolOptions> {
    Some(HttpProtocolOptions {
        idle_timeout: Some(Duration::default()),
        ..HttpProtocolOptions::default()
    })
}

/// Cluster with what those of both ends have in common.
fn cluster(name: &str) -> Cluster {
    let mut cluster = Cluster {
        name: name.to_owned(),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        ..Cluster::default()
    };
    circuit_breaker::apply(&[], &mut cluster);
    cluster
}

/// A cluster with one address, which is part of it.
fn cluster_of(name: &str, of: DiscoveryType, address: Address) -> Cluster {
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(address),
            ..Endpoint::default()
        })),
        ..LbEndpoint::default()
    };
    Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(of as i32)),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            endpoints: vec![LocalityLbEndpoints {
                lb_endpoints: vec![endpoint],
                ..LocalityLbEndpoints::default()
            }],
            ..ClusterLoadAssignment::default()
        }),
        ..cluster(name)
    }
}
