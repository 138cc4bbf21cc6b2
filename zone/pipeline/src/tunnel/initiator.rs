//! Renders the tunnel initiator: a listener that opens outbound connections instead of accepting
//! inbound ones.

use std::net::IpAddr;

use torii_index::AcceptorIngress;
use torii_proto::envoy::config::cluster::v3::cluster::{DiscoveryType, DnsLookupFamily};
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::envoy_internal_address::AddressNameSpecifier;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, EnvoyInternalAddress, SocketAddress};
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::upgrade_config::ConnectConfig;
use torii_proto::envoy::config::route::v3::route_action::{
    ClusterSpecifier, UpgradeConfig as RouteUpgrade,
};
use torii_proto::envoy::config::route::v3::route_match::{ConnectMatcher, PathSpecifier};
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    CodecType, RouteSpecifier, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::google::protobuf::Duration;

use crate::tunnel::{http2_options, no_idle_timeout, single_endpoint_cluster};
use torii_render::tls::context::tunnel_client;
use torii_render::wire;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// Number of tunnels that each Envoy worker opens. Every worker of the acceptor needs its own,
/// because workers cannot share tunnels.
const TUNNELS_PER_WORKER: u32 = 4;
const INTERNAL_CLUSTER: &str = "tunnel:inside";
const CONNECT: &str = "CONNECT";

/// Adds the listener that opens tunnels to `acceptor` under the name `id` and forwards the tunneled
/// connections to `internal_listener`.
pub(super) fn add(
    id: &str,
    acceptor: &AcceptorIngress,
    internal_listener: &str,
    snapshot: &mut XdsSnapshot,
) {
    // The name includes the address, so a new address replaces the listener and closes the old
    // tunnels. ':' is a separator in the `rc://` address.
    let name = format!(
        "tunnel-{}-{}",
        acceptor.address.replace(':', "-"),
        acceptor.port
    );
    let discovery_type = match acceptor.address.parse::<IpAddr>() {
        Ok(_) => DiscoveryType::Static,
        Err(_) => DiscoveryType::StrictDns,
    };
    let tls = tunnel_client(&acceptor.key_hash, id);
    let mut cluster = single_endpoint_cluster(
        &name,
        discovery_type,
        wire::address(&acceptor.address, acceptor.port),
    );
    if discovery_type == DiscoveryType::StrictDns {
        // By default, Envoy ignores the IPv4 addresses of a name that also has an IPv6 address.
        cluster.set_dns_lookup_family(DnsLookupFamily::V4Preferred);
    }
    cluster.transport_socket = Some(tls.socket);
    let resource = XdsResource::new(name.clone(), &cluster).with_secrets(tls.secrets);
    snapshot.insert(TypeUrl::Cluster, resource);

    let internal = Address {
        address: Some(AddressKind::EnvoyInternalAddress(EnvoyInternalAddress {
            address_name_specifier: Some(AddressNameSpecifier::ServerListenerName(
                internal_listener.to_owned(),
            )),
            ..EnvoyInternalAddress::default()
        })),
    };
    let internal = single_endpoint_cluster(INTERNAL_CLUSTER, DiscoveryType::Static, internal);
    snapshot.insert(
        TypeUrl::Cluster,
        XdsResource::new(INTERNAL_CLUSTER, &internal),
    );

    let listener = Listener {
        name: name.clone(),
        address: Some(Address {
            address: Some(AddressKind::SocketAddress(SocketAddress {
                address: format!("rc://{id}:{id}:torii@{name}:{TUNNELS_PER_WORKER}"),
                port_specifier: Some(PortSpecifier::PortValue(0)),
                resolver_name: "envoy.resolvers.reverse_connection".to_owned(),
                ..SocketAddress::default()
            })),
        }),
        // The acceptor sends nothing until a client connects.
        listener_filters_timeout: Some(Duration::default()),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "envoy.filters.network.http_connection_manager".to_owned(),
                config_type: Some(ConfigType::TypedConfig(wire::any(&connection_manager()))),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    let resource = XdsResource::new(name.clone(), &listener);
    let clusters = [name.as_str().into(), INTERNAL_CLUSTER.into()];
    snapshot.insert(TypeUrl::Listener, resource.with_clusters(clusters));
}

/// Builds the HTTP connection manager that terminates a tunnel's CONNECT streams and forwards all
/// of them to the local ingress listener, regardless of their authority.
fn connection_manager() -> HttpConnectionManager {
    let route = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::ConnectMatcher(ConnectMatcher::default())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(INTERNAL_CLUSTER.to_owned())),
            timeout: Some(Duration::default()),
            upgrade_configs: vec![RouteUpgrade {
                upgrade_type: CONNECT.to_owned(),
                connect_config: Some(ConnectConfig::default()),
                ..RouteUpgrade::default()
            }],
            ..RouteAction::default()
        })),
        ..Route::default()
    };
    HttpConnectionManager {
        stat_prefix: "tunnel".to_owned(),
        codec_type: CodecType::Http2 as i32,
        common_http_protocol_options: no_idle_timeout(),
        http2_protocol_options: Some(http2_options()),
        stream_idle_timeout: Some(Duration::default()),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: CONNECT.to_owned(),
            ..UpgradeConfig::default()
        }],
        http_filters: vec![HttpFilter {
            name: "envoy.filters.http.router".to_owned(),
            config_type: Some(HttpConfig::TypedConfig(wire::any(&Router::default()))),
            ..HttpFilter::default()
        }],
        route_specifier: Some(RouteSpecifier::RouteConfig(RouteConfiguration {
            name: "tunnel".to_owned(),
            virtual_hosts: vec![VirtualHost {
                name: "tunnel".to_owned(),
                domains: vec!["*".to_owned()],
                routes: vec![route],
                ..VirtualHost::default()
            }],
            ..RouteConfiguration::default()
        })),
        ..HttpConnectionManager::default()
    }
}
