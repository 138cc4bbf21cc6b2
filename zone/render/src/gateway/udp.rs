//! Renders a UDP listener, whose only filter is Envoy's UDP proxy.

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::socket_address::Protocol;
use torii_proto::envoy::config::core::v3::{Address, TrafficDirection, UdpSocketConfig};
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{
    AdditionalAddress, Listener, ListenerFilter, UdpListenerConfig,
};
use torii_proto::envoy::extensions::filters::udp::udp_proxy::v3::udp_proxy_config::RouteSpecifier;
use torii_proto::envoy::extensions::filters::udp::udp_proxy::v3::{Route, UdpProxyConfig};
use torii_proto::envoy::google::protobuf::{BoolValue, UInt64Value};
use torii_proto::envoy::xds::core::v3::TypedExtensionConfig;
use torii_proto::envoy::xds::r#type::matcher::v3::Matcher;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::{OnMatch, on_match};

use crate::policy::access_log;
use crate::resource::XdsResource;
use crate::{stats, wire};

/// Size in bytes above which Envoy drops a datagram. Its default of 1,500 is too small for DNS
/// responses, which may have 4,096 bytes, and for jumbo frames.
const MAX_DATAGRAM_BYTES: u64 = 9_000;

/// Renders a listener that forwards all datagrams to `backend`.
pub(super) fn render(
    gateway: &ir::Gateway,
    proxy: &ir::Proxy,
    listener: &ir::Listener,
    backend: &ir::Backend,
) -> XdsResource {
    let socket = || UdpSocketConfig {
        max_rx_datagram_size: Some(UInt64Value {
            value: MAX_DATAGRAM_BYTES,
        }),
        ..UdpSocketConfig::default()
    };
    let logs: Vec<_> = listener
        .chains
        .iter()
        .flat_map(|chain| proxy.logs(chain))
        .collect();
    let config = UdpProxyConfig {
        stat_prefix: stats::name(&gateway.service),
        route_specifier: Some(route_to(backend.target.cluster())),
        upstream_socket_config: Some(socket()),
        access_log: logs.iter().map(access_log::logger).collect(),
        ..UdpProxyConfig::default()
    };
    let mut addresses = proxy
        .addresses
        .iter()
        .map(|ip| udp_address(&ip.to_string(), listener.port));
    let message = Listener {
        name: listener.name.clone(),
        address: addresses.next(),
        additional_addresses: addresses
            .map(|address| AdditionalAddress {
                address: Some(address),
                ..AdditionalAddress::default()
            })
            .collect(),
        traffic_direction: TrafficDirection::Inbound as i32,
        // The kernel then gives all datagrams of a client to the worker that has its session.
        enable_reuse_port: Some(BoolValue { value: true }),
        udp_listener_config: Some(UdpListenerConfig {
            downstream_socket_config: Some(socket()),
            ..UdpListenerConfig::default()
        }),
        listener_filters: vec![ListenerFilter {
            name: "envoy.filters.udp_listener.udp_proxy".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&config))),
            ..ListenerFilter::default()
        }],
        ..Listener::default()
    };
    let clusters = backend.target.valid_cluster().cloned().into_iter();
    XdsResource::new(&listener.name, &message)
        .with_clusters(clusters.chain(access_log::clusters(&logs)))
}

fn udp_address(ip: &str, port: u32) -> Address {
    let mut address = wire::address(ip, port);
    if let Some(AddressKind::SocketAddress(socket)) = &mut address.address {
        socket.protocol = Protocol::Udp as i32;
    }
    address
}

/// Returns a matcher that always selects `cluster`. The plain `cluster` field is deprecated.
fn route_to(cluster: &str) -> RouteSpecifier {
    let route = Route {
        cluster: cluster.to_owned(),
    };
    let action = on_match::OnMatch::Action(TypedExtensionConfig {
        name: "route".to_owned(),
        typed_config: Some(wire::any(&route)),
    });
    RouteSpecifier::Matcher(Matcher {
        on_no_match: Some(Box::new(OnMatch {
            on_match: Some(action),
            ..OnMatch::default()
        })),
        ..Matcher::default()
    })
}
