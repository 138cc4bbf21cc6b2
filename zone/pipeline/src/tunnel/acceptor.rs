//! Renders the tunnel acceptor: one port that accepts tunnels, and one forwarding port for each
//! initiator.

use torii_index::{InitiatorIngress, ZoneProxy};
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

use crate::tunnel::message::{ReverseConnectionClusterConfig, ReverseTunnel, Validation};
use crate::tunnel::{PING_INTERVAL_MILLIS, base_cluster, http2_options, no_idle_timeout};
use torii_render::cluster::BUFFER_LIMIT;
use torii_render::mesh::zone_proxy::sni_match;
use torii_render::stats;
use torii_render::tls::context::{HANDSHAKE_TIMEOUT_MILLIS, tunnel_server};
use torii_render::tls::inspector::tls_inspector;
use torii_render::wire;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// Adds the listeners and clusters for `initiators`, which must not be empty.
pub(super) fn add(
    proxy: &ZoneProxy,
    port: u32,
    initiators: &[InitiatorIngress],
    snapshot: &mut XdsSnapshot,
) {
    let mut chains = Vec::new();
    let mut secrets = Vec::new();
    for initiator in initiators {
        let cluster_name = format!("tunnel:{}", initiator.id);
        snapshot.insert(
            TypeUrl::Cluster,
            reverse_cluster(&cluster_name, &initiator.id),
        );
        snapshot.insert(
            TypeUrl::Listener,
            forwarding_listener(proxy, initiator.port, &cluster_name),
        );
        let (chain, chain_secrets) = tunnel_chain(initiator);
        chains.push(chain);
        secrets.extend(chain_secrets);
    }
    let listener = Listener {
        filter_chains: chains,
        listener_filters: vec![tls_inspector()],
        ..base_listener(proxy, "tunnels", port)
    };
    let resource = XdsResource::new(listener.name.clone(), &listener);
    snapshot.insert(TypeUrl::Listener, resource.with_secrets(secrets));
}

fn base_listener(proxy: &ZoneProxy, prefix: &str, port: u32) -> Listener {
    Listener {
        name: format!("{prefix}:{}:{port}", proxy.address),
        address: Some(wire::address(&proxy.address, port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        ..Listener::default()
    }
}

/// Builds the filter chain that accepts the tunnels of one initiator. The name that an initiator
/// claims is authenticated only by its key, so each name has its own chain.
fn tunnel_chain(initiator: &InitiatorIngress) -> (FilterChain, Vec<std::sync::Arc<str>>) {
    let tls = tunnel_server(&initiator.key_hash);
    let filter = ReverseTunnel {
        ping_interval: wire::millis(PING_INTERVAL_MILLIS),
        validation: Some(Validation {
            cluster_id_format: initiator.id.clone(),
        }),
    };
    let chain = FilterChain {
        filter_chain_match: sni_match(std::slice::from_ref(&initiator.id)),
        filters: vec![Filter {
            name: "envoy.filters.network.reverse_tunnel".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&filter))),
        }],
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(HANDSHAKE_TIMEOUT_MILLIS),
        ..FilterChain::default()
    };
    (chain, tls.secrets)
}

/// Builds the cluster that connects through the tunnels opened under `id`.
fn reverse_cluster(name: &str, id: &str) -> XdsResource {
    let config = ReverseConnectionClusterConfig {
        host_id_format: id.to_owned(),
    };
    let mut cluster = base_cluster(name);
    cluster.alt_stat_name = stats::name(name);
    cluster.lb_policy = LbPolicy::ClusterProvided as i32;
    cluster.cluster_discovery_type = Some(ClusterDiscoveryType::ClusterType(CustomClusterType {
        name: "envoy.clusters.reverse_connection".to_owned(),
        typed_config: Some(wire::any(&config)),
    }));
    let options = HttpProtocolOptions {
        common_http_protocol_options: no_idle_timeout(),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(ProtocolConfig::Http2ProtocolOptions(http2_options())),
            },
        )),
        ..HttpProtocolOptions::default()
    };
    // A single key encodes deterministically. With more keys, the map must be encoded by `wire`.
    cluster.typed_extension_protocol_options.insert(
        "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
        wire::any(&options),
    );
    XdsResource::new(name, &cluster)
}

/// Builds the listener through which other zones reach an initiator. It forwards connections
/// unchanged through a tunnel.
fn forwarding_listener(proxy: &ZoneProxy, port: u32, cluster_name: &str) -> XdsResource {
    let tcp_proxy = TcpProxy {
        stat_prefix: stats::name(cluster_name),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster_name.to_owned())),
        idle_timeout: Some(wire::duration(torii_ir::InboundChain::IDLE_TIMEOUT)),
        // The initiator ignores the hostname and forwards everything to its ingress listener.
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
                config_type: Some(ConfigType::TypedConfig(wire::any(&tcp_proxy))),
            }],
            ..FilterChain::default()
        }],
        ..base_listener(proxy, "hidden", port)
    };
    XdsResource::new(listener.name.clone(), &listener).with_clusters([cluster_name.into()])
}
