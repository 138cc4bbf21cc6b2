//! Renders the listener of a zone ingress or egress, with one filter chain per SNI route.

use std::net::IpAddr;

use prost::Message as _;
use torii_index::ZoneProxy;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::listener::{
    InternalListenerConfig, ListenerSpecifier,
};
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::ingress::sni_route::SniRoute;
use crate::sidecar::inbound::traffic::IDLE_TIMEOUT_MILLIS;
use torii_render::cluster::BUFFER_LIMIT;
use torii_render::stats;
use torii_render::tls::inspector::tls_inspector;
use torii_render::wire;
use torii_render::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

/// Number of endpoints to try per connection, because the remote client cannot know that an
/// endpoint is down.
const MAX_CONNECT_ATTEMPTS: u32 = 3;

/// Returns the name of the Envoy listener.
pub(crate) fn name(proxy: &ZoneProxy) -> String {
    if proxy.address.contains(':') {
        format!("inbound:[{}]:{}", proxy.address, proxy.port)
    } else {
        format!("inbound:{}:{}", proxy.address, proxy.port)
    }
}

/// Sets `SO_REUSEPORT` on the listener of an ingress or egress in its rendered resources.
pub fn reuse_zone_proxy_port(proxy: &ZoneProxy, snapshot: &mut XdsSnapshot) {
    let Some(listener) = snapshot.get(TypeUrl::Listener, &name(proxy)) else {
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

/// Builds the Envoy listener with the given filter chains.
///
/// # Errors
/// Returns the field and the reason if the proxy's address is not an IP address.
pub(crate) fn build(
    proxy: &ZoneProxy,
    chains: Vec<FilterChain>,
) -> Result<XdsResource, (&'static str, String)> {
    if proxy.address.parse::<IpAddr>().is_err() {
        let reason = format!(
            "cannot listen on '{}': use a local IP address; for an ingress, put the public address in advertisedAddress",
            proxy.address
        );
        return Err(("networking.address", reason));
    }
    let name = name(proxy);
    let listener = Listener {
        name: name.clone(),
        address: Some(wire::address(&proxy.address, proxy.port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        enable_reuse_port: Some(BoolValue { value: false }),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        listener_filters: vec![tls_inspector()],
        filter_chains: non_empty_chains(chains),
        ..Listener::default()
    };
    Ok(XdsResource::new(name, &listener))
}

/// Builds an internal listener for connections that arrive through reverse tunnels. It binds no
/// port.
pub(crate) fn build_internal(name: &str, chains: Vec<FilterChain>) -> XdsResource {
    let listener = Listener {
        name: name.to_owned(),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        listener_filters: vec![tls_inspector()],
        filter_chains: non_empty_chains(chains),
        listener_specifier: Some(ListenerSpecifier::InternalListener(
            InternalListenerConfig::default(),
        )),
        ..Listener::default()
    };
    XdsResource::new(name, &listener)
}

/// Adds an empty filter chain if there is none, because Envoy rejects a listener without chains.
/// This keeps the port open for TCP health checks.
fn non_empty_chains(mut chains: Vec<FilterChain>) -> Vec<FilterChain> {
    if chains.is_empty() {
        chains.push(FilterChain::default());
    }
    chains
}

/// Builds a filter chain match for TLS connections with one of these server names.
pub(crate) fn sni_match(server_names: &[String]) -> Option<FilterChainMatch> {
    Some(FilterChainMatch {
        transport_protocol: "tls".to_owned(),
        server_names: server_names.to_vec(),
        ..FilterChainMatch::default()
    })
}

/// Builds the filter chain that proxies an SNI route without terminating TLS.
pub(crate) fn chain(route: &SniRoute) -> FilterChain {
    let proxy = TcpProxy {
        stat_prefix: stats::name(&route.cluster),
        cluster_specifier: Some(ClusterSpecifier::Cluster(route.cluster.clone())),
        idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
        max_connect_attempts: wire::uint32(MAX_CONNECT_ATTEMPTS),
        ..TcpProxy::default()
    };
    FilterChain {
        filter_chain_match: sni_match(&route.server_names),
        filters: vec![Filter {
            name: "envoy.filters.network.tcp_proxy".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&proxy))),
        }],
        ..FilterChain::default()
    }
}
