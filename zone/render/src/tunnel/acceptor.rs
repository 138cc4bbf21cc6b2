//! The end that takes tunnels: one port for those that come, and one that leads to each hidden ingress.

use torii_mesh::{InitiatorIngress, ZoneProxy};
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, CustomClusterType, LbPolicy,
};
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::{
    ClusterSpecifier, TunnelingConfig,
};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};

use crate::inbound::cluster::IDLE_TIMEOUT_MILLIS;
use crate::ingress::listener::asks_for;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::context::{HANDSHAKE_MILLIS, tunnel_server};
use crate::tls::inspector::tls_inspector;
use crate::tunnel::message::{ReverseConnectionClusterConfig, ReverseTunnel, Validation};
use crate::tunnel::{ASK_MILLIS, cluster, http2, lasting};
use crate::upstream::cluster::BUFFER_LIMIT;
use crate::upstream::name;
use crate::wire;

/// Adds the listeners and clusters for tunnels, of which there is one at least.
pub(super) fn add(
    proxy: &ZoneProxy,
    port: u32,
    hidden: &[InitiatorIngress],
    parts: &mut XdsSnapshot,
) {
    let mut chains = Vec::new();
    let mut secrets = Vec::new();
    for one in hidden {
        let to = format!("tunnel:{}", one.id);
        parts.insert(TypeUrl::Cluster, behind(&to, &one.id));
        parts.insert(TypeUrl::Listener, door(proxy, one.port, &to));
        let (chain, asked) = taking(one);
        chains.push(chain);
        secrets.extend(asked);
    }
    let listener = Listener {
        filter_chains: chains,
        listener_filters: vec![tls_inspector()],
        ..listener(proxy, "tunnels", port)
    };
    let part = XdsResource::new(listener.name.clone(), &listener);
    parts.insert(TypeUrl::Listener, part.with_secrets(secrets));
}

fn listener(proxy: &ZoneProxy, what: &str, port: u32) -> Listener {
    Listener {
        name: format!("{what}:{}:{port}", proxy.address),
        address: Some(wire::address(&proxy.address, port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        ..Listener::default()
    }
}

/// Takes the tunnels of one hidden ingress. Its name is a claim; the key proves it, so each name has a chain of its own.
fn taking(hidden: &InitiatorIngress) -> (FilterChain, Vec<std::sync::Arc<str>>) {
    let tls = tunnel_server(&hidden.key);
    let filter = ReverseTunnel {
        ping_interval: wire::millis(ASK_MILLIS),
        validation: Some(Validation {
            cluster_id_format: hidden.id.clone(),
        }),
    };
    let chain = FilterChain {
        filter_chain_match: asks_for(std::slice::from_ref(&hidden.id)),
        filters: vec![Filter {
            name: "envoy.filters.network.reverse_tunnel".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&filter))),
        }],
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(HANDSHAKE_MILLIS),
        ..FilterChain::default()
    };
    (chain, tls.secrets)
}

/// The cluster of whoever has opened tunnels under this name.
fn behind(name: &str, id: &str) -> XdsResource {
    let of = ReverseConnectionClusterConfig {
        host_id_format: id.to_owned(),
    };
    let mut cluster = cluster(name);
    cluster.alt_stat_name = name::statistics(name);
    cluster.lb_policy = LbPolicy::ClusterProvided as i32;
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::ClusterType(CustomClusterType {
        name: "envoy.clusters.reverse_connection".to_owned(),
        typed_config: Some(wire::any(&of)),
    }));
    let options = HttpProtocolOptions {
        common_http_protocol_options: lasting(),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(ProtocolConfig::Http2ProtocolOptions(http2())),
            },
        )),
        ..HttpProtocolOptions::default()
    };
    // One key only: with a second one the map has to be written by `wire`.
    cluster.typed_extension_protocol_options.insert(
        "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
        wire::any(&options),
    );
    XdsResource::new(name, &cluster)
}

/// The port by which all zones reach a hidden ingress: what comes is sent through a tunnel as it is.
fn door(proxy: &ZoneProxy, port: u32, to: &str) -> XdsResource {
    let send = TcpProxy {
        stat_prefix: name::statistics(to),
        cluster_specifier: Some(ClusterSpecifier::Cluster(to.to_owned())),
        idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
        // The other end looks at no name: everything goes to its ingress.
        tunneling_config: Some(TunnelingConfig {
            hostname: "ingress:1".to_owned(),
            ..TunnelingConfig::default()
        }),
        ..TcpProxy::default()
    };
    let listener = Listener {
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "envoy.filters.network.tcp_proxy".to_owned(),
                config_type: Some(ConfigType::TypedConfig(wire::any(&send))),
            }],
            ..FilterChain::default()
        }],
        ..listener(proxy, "hidden", port)
    };
    XdsResource::new(listener.name.clone(), &listener).with_clusters([to.into()])
}
