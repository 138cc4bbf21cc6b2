//! The listener of an ingress or egress: a chain for each server name.

use std::net::IpAddr;

use torii_mesh::ZoneProxy;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::listener::{
    InternalListenerConfig, ListenerSpecifier,
};
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::inbound::cluster::IDLE_TIMEOUT_MILLIS;
use crate::ingress::sni_route::SniRoute;
use crate::resource::XdsResource;
use crate::tls::inspector::tls_inspector;
use crate::upstream::cluster::BUFFER_LIMIT;
use crate::upstream::name;
use crate::wire;

/// Number of instances that are tried for a connection: the client cannot know that the first one is gone.
const ATTEMPTS: u32 = 3;

/// Name of the Envoy listener.
pub(crate) fn name(proxy: &ZoneProxy) -> String {
    if proxy.address.contains(':') {
        format!("inbound:[{}]:{}", proxy.address, proxy.port)
    } else {
        format!("inbound:{}:{}", proxy.address, proxy.port)
    }
}

/// The Envoy listener with these chains.
///
/// # Errors
/// Field and reason, when nothing can be listened on.
pub(crate) fn part(
    proxy: &ZoneProxy,
    chains: Vec<FilterChain>,
) -> Result<XdsResource, (&'static str, String)> {
    if proxy.address.parse::<IpAddr>().is_err() {
        let reason = format!(
            "'{}' cannot be listened on: give an IP address of the machine; an ingress has the name by which others reach it as \
             advertisedAddress",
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
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        listener_filters: vec![tls_inspector()],
        filter_chains: or_nobody(chains),
        ..Listener::default()
    };
    Ok(XdsResource::new(name, &listener))
}

/// The same for what comes through tunnels alone: nobody can connect to it.
pub(crate) fn inside(name: &str, chains: Vec<FilterChain>) -> XdsResource {
    let listener = Listener {
        name: name.to_owned(),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        listener_filters: vec![tls_inspector()],
        filter_chains: or_nobody(chains),
        listener_specifier: Some(ListenerSpecifier::InternalListener(
            InternalListenerConfig::default(),
        )),
        ..Listener::default()
    };
    XdsResource::new(name, &listener)
}

/// Envoy takes no listener without a chain. Whoever looks whether the port is open finds it so.
fn or_nobody(mut chains: Vec<FilterChain>) -> Vec<FilterChain> {
    if chains.is_empty() {
        chains.push(FilterChain::default());
    }
    chains
}

/// Match of a filter chain for connections that ask for one of these server names.
pub(crate) fn asks_for(server_names: &[String]) -> Option<FilterChainMatch> {
    Some(FilterChainMatch {
        transport_protocol: "tls".to_owned(),
        server_names: server_names.to_vec(),
        ..FilterChainMatch::default()
    })
}

/// The chain that passes connections on as they are.
pub(crate) fn chain(passage: &SniRoute<'_>) -> FilterChain {
    let proxy = TcpProxy {
        stat_prefix: name::statistics(&passage.cluster),
        cluster_specifier: Some(ClusterSpecifier::Cluster(passage.cluster.clone())),
        idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
        max_connect_attempts: wire::number(ATTEMPTS),
        ..TcpProxy::default()
    };
    FilterChain {
        filter_chain_match: asks_for(&passage.server_names),
        filters: vec![Filter {
            name: "envoy.filters.network.tcp_proxy".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&proxy))),
        }],
        ..FilterChain::default()
    }
}
