//! Resources that Envoy validates, but that no client can reach (decision 051).
//!
//! Envoy's error does not say which route or filter chain it is about. The zone finds out by sending
//! parts of the rejected resource in these forms. Their listeners bind no socket.

use std::sync::Arc;

use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::socket_address::Protocol;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, Rds,
};
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::{GatewayRenderer, TypeUrl, XdsResource, XdsSnapshot, render_listeners, wire};

/// The name of the route table of a trial, and the start of the names of its other resources. No
/// generated name starts with an underscore and has this form.
pub const NAME: &str = "_torii:trial";
/// Reserved for documentation (RFC 5737), so that no real listener has it.
const ADDRESS: &str = "192.0.2.1";

/// Returns whether an xDS resource belongs to a trial.
pub fn is_trial(name: &str) -> bool {
    name.starts_with(NAME)
}

/// Resources that ask Envoy whether one of them is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trial {
    /// What to add to the proxy's configuration.
    pub resources: XdsSnapshot,
    /// The type of the resource whose ACK is the answer. `resources` has one of that type.
    pub subject: TypeUrl,
}

impl Trial {
    /// Tries a copy of a route table, listener or cluster. Consecutive trials must differ in `number`,
    /// because Envoy rejects some changes of a valid listener.
    ///
    /// Returns `None` for other types, and for a listener that is not TCP, which always has a socket.
    pub fn new(subject: TypeUrl, resource: &XdsResource, number: u16) -> Option<Self> {
        let name = format!("{NAME}:{number}");
        let mut resources = XdsSnapshot::new();
        let copy = match subject {
            TypeUrl::Route => {
                resources.insert(TypeUrl::Listener, table_subscriber());
                let renamed = RouteConfiguration {
                    name: NAME.to_owned(),
                    ..RouteConfiguration::default()
                };
                // Protobuf keeps the last value of a field.
                let body = [&*resource.body, &renamed.encode_to_vec()].concat();
                XdsResource::from_body(NAME, body.into())
            }
            TypeUrl::Listener => {
                let listener = Listener::decode(&*resource.body).ok()?;
                let address = listener.address.as_ref()?.address.as_ref()?;
                if !matches!(address, Address::SocketAddress(socket) if socket.protocol() == Protocol::Tcp)
                {
                    return None;
                }
                unbound(&name, 2 + u32::from(number % 60_000), listener)
            }
            TypeUrl::Cluster => {
                let mut cluster = Cluster::decode(&*resource.body).ok()?;
                cluster.name.clone_from(&name);
                // Envoy would otherwise delay its ACK until the endpoints time out.
                let endpoints = ClusterLoadAssignment {
                    cluster_name: name.clone(),
                    ..ClusterLoadAssignment::default()
                };
                resources.insert(TypeUrl::Endpoint, XdsResource::new(&name, &endpoints));
                XdsResource::new(name, &cluster)
            }
            _ => return None,
        };
        resources.insert(subject, copy);
        Some(Self { resources, subject })
    }
}

/// Renders virtual hosts as one route table, each under a domain of its own.
pub fn render_hosts(hosts: Vec<ir::VirtualHost>) -> Option<Arc<XdsResource>> {
    let mut table = ir::RouteTable {
        tags_header: "&trial&".into(),
        hosts: Vec::new(),
        exact_hosts: None,
    };
    for (index, mut host) in hosts.into_iter().enumerate() {
        host.domain = format!("{index}.invalid");
        table.hosts.push(Arc::new(host));
    }
    let gateway = ir::Gateway {
        route_tables: [(NAME.into(), Arc::new(table))].into(),
        ..ir::Gateway::default()
    };
    let rendered = GatewayRenderer::default().render(&gateway);
    rendered.get(TypeUrl::Route, NAME).cloned()
}

/// Renders filter chains of one port as a listener without logs. Returns `None` if there are none.
pub fn render_chains(chains: Vec<ir::Chain>) -> Option<Arc<XdsResource>> {
    let source = chains.first()?.source.clone();
    let listener = ir::Listener {
        source: source.clone(),
        name: NAME.to_owned(),
        port: 1,
        connection_limit: None,
        chains,
    };
    let gateway = ir::Gateway {
        mesh: "trial".into(),
        service: "trial".into(),
        listeners: [listener].into(),
        ..ir::Gateway::default()
    };
    let proxy = ir::Proxy {
        source,
        addresses: vec![ADDRESS.parse().ok()?],
        failover_address: None,
        http_log: None,
        tcp_log: None,
        tracing: None,
        chain_logs: [].into(),
        chain_tracing: [].into(),
        collectors: Vec::new(),
        metrics: Vec::new(),
    };
    let rendered = render_listeners(&gateway, &proxy);
    rendered.get(TypeUrl::Listener, NAME).cloned()
}

/// Builds the listener that makes Envoy request the route table [`NAME`].
fn table_subscriber() -> XdsResource {
    let manager = HttpConnectionManager {
        stat_prefix: "trial".to_owned(),
        route_specifier: Some(RouteSpecifier::Rds(Rds {
            config_source: Some(wire::ads()),
            route_config_name: NAME.to_owned(),
        })),
        ..HttpConnectionManager::default()
    };
    let filter = Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&manager))),
    };
    let listener = Listener {
        filter_chains: vec![FilterChain {
            filters: vec![filter],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    unbound(NAME, 1, listener).with_routes([Arc::from(NAME)])
}

fn unbound(name: &str, port: u32, listener: Listener) -> XdsResource {
    let listener = Listener {
        name: name.to_owned(),
        stat_prefix: "trial".to_owned(),
        address: Some(wire::address(ADDRESS, port)),
        additional_addresses: Vec::new(),
        bind_to_port: Some(BoolValue { value: false }),
        ..listener
    };
    XdsResource::new(name, &listener)
}
