//! Renders a zone ingress or egress, or the failover port of a gateway: a listener with one filter
//! chain and one cluster per SNI route.

use std::net::IpAddr;
use std::sync::Arc;

use prost::Message as _;

use torii_ir::{self as ir, SniRoute, SniTarget};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, EdsClusterConfig,
};
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::listener::{
    InternalListenerConfig, ListenerSpecifier,
};
use torii_proto::envoy::config::listener::v3::{
    AdditionalAddress, FilterChain, FilterChainMatch, Listener,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::{
    TcpProxy, UpstreamConnectMode,
};
use torii_proto::envoy::google::protobuf::BoolValue;

use super::{TCP_FILTER, network_filter};
use crate::cluster::{self, BUFFER_LIMIT, tcp_keepalive};
use crate::policy::circuit_breaker;
use crate::tls::context;
use crate::tls::inspector::tls_inspector;
use crate::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot, endpoint, stats, wire};

/// Number of endpoints to try per connection, because the remote client cannot know that an
/// endpoint is down.
const MAX_CONNECT_ATTEMPTS: u32 = 3;

/// No cluster has this name, so Envoy closes the connection.
const NO_CLUSTER: &str = "closed";

/// Short, because the endpoints are in the same zone and several attempts must fit into the
/// client's handshake timeout of about 10 s.
const CONNECT_TIMEOUT_MILLIS: u32 = 3_000;

/// Renders the listener, the clusters and their endpoints. `system_ca` is the path of the trust store
/// on the proxy's host.
pub fn render(proxy: &ir::ZoneProxy, system_ca: &str) -> XdsSnapshot {
    let mut snapshot = XdsSnapshot::new();
    let mut chains = Vec::new();
    let mut secrets = Vec::new();
    let address = proxy.address.as_deref();
    for route in &proxy.routes {
        let mut filter_chain = FilterChain {
            filter_chain_match: sni_match(&route.server_names),
            ..FilterChain::default()
        };
        let cluster = match &route.target {
            SniTarget::Proxies(endpoints) => {
                snapshot.insert(
                    TypeUrl::Endpoint,
                    endpoint::render(&route.cluster, endpoints),
                );
                let proxy_filter = tcp_proxy(&route.cluster, &route.cluster);
                filter_chain.filters = vec![network_filter(TCP_FILTER, &proxy_filter)];
                proxies_cluster(route, &proxy.circuit_breaker)
            }
            SniTarget::External { chain, cluster } => {
                let tls = context::downstream_mesh(&chain.mesh, None);
                secrets.extend(tls.secrets);
                filter_chain.transport_socket = Some(tls.socket);
                filter_chain.transport_socket_connect_timeout =
                    wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS);
                filter_chain.filters = super::chain::permission_filters(chain, &route.cluster);
                let rest = super::chain::filters(chain, address.unwrap_or_default(), false);
                filter_chain.filters.extend(rest);
                cluster::render(&route.cluster, cluster, system_ca)
            }
        };
        snapshot.insert(TypeUrl::Cluster, cluster);
        chains.push(filter_chain);
    }
    let internal = ListenerSpecifier::InternalListener(InternalListenerConfig::default());
    let listener = Listener {
        address: address.map(|address| wire::address(address, proxy.port)),
        enable_reuse_port: address.map(|_| BoolValue { value: false }),
        listener_specifier: address.is_none().then_some(internal),
        ..sni_listener(&proxy.name, chains)
    };
    let clusters = proxy
        .routes
        .iter()
        .map(|route| Arc::from(route.cluster.as_str()));
    let listener = XdsResource::new(&proxy.name, &listener).with_clusters(clusters);
    snapshot.insert(TypeUrl::Listener, listener.with_secrets(secrets));
    snapshot
}

/// Renders the listener of a gateway's failover port, or `None` if the proxy has no address. The
/// gateway has the clusters.
pub(crate) fn failover_listener(
    port: &ir::FailoverPort,
    mesh: &str,
    addresses: &[IpAddr],
) -> Option<XdsResource> {
    let (primary, others) = addresses.split_first()?;
    let address = |ip: &IpAddr| Some(wire::address(&ip.to_string(), port.port));
    let tls = context::failover_server(mesh, port);
    let chains = port.clusters.iter().map(|(server_name, cluster)| {
        let stats = format!("failover_{}", ir::name::service_of_cluster(cluster));
        let proxy = if port.closed.contains(cluster) {
            tcp_proxy(&stats, NO_CLUSTER)
        } else {
            TcpProxy {
                // By default, Envoy connects to the backend before it has verified the client.
                upstream_connect_mode: UpstreamConnectMode::OnDownstreamTlsHandshake as i32,
                max_early_data_bytes: wire::uint32(BUFFER_LIMIT),
                ..tcp_proxy(&stats, cluster)
            }
        };
        FilterChain {
            filter_chain_match: sni_match(&[server_name.to_string()]),
            transport_socket: Some(tls.socket.clone()),
            transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS),
            filters: vec![network_filter(TCP_FILTER, &proxy)],
            ..FilterChain::default()
        }
    });
    let additional = others.iter().map(|ip| AdditionalAddress {
        address: address(ip),
        ..AdditionalAddress::default()
    });
    let listener = Listener {
        address: address(primary),
        additional_addresses: additional.collect(),
        // As on the gateway's other ports, so that the agent can start a second Envoy.
        enable_reuse_port: Some(BoolValue { value: true }),
        ..sni_listener(&port.name, chains.collect())
    };
    let mut resource =
        XdsResource::new(&port.name, &listener).with_clusters(port.clusters.values().cloned());
    if !port.clusters.is_empty() {
        resource = resource.with_secrets(tls.secrets);
    }
    Some(resource)
}

/// Builds a listener without an address that selects its chain by the server name.
fn sni_listener(name: &str, mut chains: Vec<FilterChain>) -> Listener {
    if chains.is_empty() {
        // Envoy rejects a listener without chains. This keeps the port open for TCP health checks.
        chains.push(FilterChain::default());
    }
    Listener {
        name: name.to_owned(),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        listener_filters: vec![tls_inspector()],
        filter_chains: chains,
        ..Listener::default()
    }
}

/// Sets `SO_REUSEPORT` on the listener `name`, if the snapshot has it.
pub fn reuse_port(name: &str, snapshot: &mut XdsSnapshot) {
    let Some(listener) = snapshot.get(TypeUrl::Listener, name) else {
        return;
    };
    let option = Listener {
        enable_reuse_port: Some(BoolValue { value: true }),
        ..Listener::default()
    };
    let mut listener = XdsResource::clone(listener);
    // Concatenated Protobuf messages are merged.
    listener.body = [&listener.body[..], &option.encode_to_vec()]
        .concat()
        .into();
    listener.version = XdsResourceVersion::from_body(&listener.body);
    snapshot.insert(TypeUrl::Listener, listener);
}

/// Builds a filter chain match for TLS connections with one of these server names.
pub fn sni_match(server_names: &[String]) -> Option<FilterChainMatch> {
    Some(FilterChainMatch {
        transport_protocol: "tls".to_owned(),
        server_names: server_names.to_vec(),
        ..FilterChainMatch::default()
    })
}

fn tcp_proxy(stats_name: &str, cluster: &str) -> TcpProxy {
    TcpProxy {
        stat_prefix: stats::name(stats_name),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        idle_timeout: Some(wire::duration(ir::InboundChain::IDLE_TIMEOUT)),
        max_connect_attempts: wire::uint32(MAX_CONNECT_ATTEMPTS),
        ..TcpProxy::default()
    }
}

fn proxies_cluster(route: &SniRoute, breaker: &ir::CircuitBreaker) -> XdsResource {
    let mut cluster = Cluster {
        name: route.cluster.clone(),
        alt_stat_name: stats::name(&route.cluster),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32)),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(wire::ads()),
            ..EdsClusterConfig::default()
        }),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        // The upstream connection is separate from the client's, so the client's keepalives do not
        // cover it.
        upstream_connection_options: Some(tcp_keepalive()),
        ..Cluster::default()
    };
    circuit_breaker::apply(breaker, &mut cluster);
    XdsResource::new(route.cluster.clone(), &cluster)
}
