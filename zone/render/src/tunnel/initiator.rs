//! The end that opens tunnels: a listener to which nobody connects, for it makes its connections itself.

use std::net::IpAddr;

use torii_mesh::AcceptorIngress;
use torii_proto::envoy::config::cluster::v3::cluster::DiscoveryType;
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

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::context::tunnel_client;
use crate::tunnel::{cluster_of, http2, lasting};
use crate::wire;

/// Tunnels that each worker opens. Each worker at the other end needs one of its own: it can use no other's.
const TUNNELS: u32 = 4;
const INSIDE: &str = "tunnel:inside";
const CONNECT: &str = "CONNECT";

/// Adds the listener that opens tunnels to `hub` under the name `id`, and lets out at the listener `inside` what comes.
pub(super) fn add(id: &str, hub: &AcceptorIngress, inside: &str, parts: &mut XdsSnapshot) {
    // Other addresses are other tunnels: those to the old one end with the old listener. ':' has a meaning in what it is called.
    let to = format!("tunnel-{}-{}", hub.address.replace(':', "-"), hub.port);
    let of = match hub.address.parse::<IpAddr>() {
        Ok(_) => DiscoveryType::Static,
        Err(_) => DiscoveryType::StrictDns,
    };
    let tls = tunnel_client(&hub.key, id);
    let mut cluster = cluster_of(&to, of, wire::address(&hub.address, hub.port));
    cluster.transport_socket = Some(tls.socket);
    let part = XdsResource::new(to.clone(), &cluster).with_secrets(tls.secrets);
    parts.insert(TypeUrl::Cluster, part);

    let own = Address {
        address: Some(AddressKind::EnvoyInternalAddress(EnvoyInternalAddress {
            address_name_specifier: Some(AddressNameSpecifier::ServerListenerName(
                inside.to_owned(),
            )),
            ..EnvoyInternalAddress::default()
        })),
    };
    let own = cluster_of(INSIDE, DiscoveryType::Static, own);
    parts.insert(TypeUrl::Cluster, XdsResource::new(INSIDE, &own));

    let listener = Listener {
        name: to.clone(),
        address: Some(Address {
            address: Some(AddressKind::SocketAddress(SocketAddress {
                address: format!("rc://{id}:{id}:torii@{to}:{TUNNELS}"),
                port_specifier: Some(PortSpecifier::PortValue(0)),
                resolver_name: "envoy.resolvers.reverse_connection".to_owned(),
                ..SocketAddress::default()
            })),
        }),
        // The other end speaks when somebody wants to come, not before.
        listener_filters_timeout: Some(Duration::default()),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "envoy.filters.network.http_connection_manager".to_owned(),
                config_type: Some(ConfigType::TypedConfig(wire::any(&manager()))),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    let part = XdsResource::new(to.clone(), &listener);
    let clusters = [to.as_str().into(), INSIDE.into()];
    parts.insert(TypeUrl::Listener, part.with_clusters(clusters));
}

/// Takes a tunnel's streams, each a client's connection, and sends them all to the own ingress, whatever host they name.
fn manager() -> HttpConnectionManager {
    let route = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::ConnectMatcher(ConnectMatcher::default())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(INSIDE.to_owned())),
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
        common_http_protocol_options: lasting(),
        http2_protocol_options: Some(http2()),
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
