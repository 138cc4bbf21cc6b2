//! The listener of an inbound: its chains, and what tells them apart (mesh-traffic §1.9, §2.1).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_mesh::Protocol;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::Policy;

use crate::inbound::cluster::IDLE_TIMEOUT_MILLIS;
use crate::inbound::model::{Security, ServedInbound};
use crate::inbound::rules::Rules;
use crate::inbound::{http, rbac};
use crate::resource::XdsResource;
use crate::tls::context;
use crate::tls::inspector::tls_inspector;
use crate::upstream::name;
use crate::wire;

/// Silence after which a connection counts as plain text: one lost packet of a proxy's hello is no silence.
const SILENCE_MILLIS: u32 = 500;
/// `Listener.metadata`
const METADATA: u32 = 6;
/// `Metadata.filter_metadata`
const FILTER_METADATA: u32 = 1;

/// Security of a listener.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InboundSecurity<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) security: Security,
    /// The permission in front of it.
    pub(crate) permission: Option<&'a Policy<TrafficPermission>>,
}

/// The Envoy listener.
pub(crate) fn part(
    inbound: &ServedInbound<'_>,
    guard: InboundSecurity<'_>,
    rules: &Rules,
) -> XdsResource {
    let (chains, secrets) = chains(inbound, guard, rules);
    let inspectors = match guard.security {
        Security::Permissive => vec![tls_inspector()],
        Security::Off | Security::Strict => Vec::new(),
    };
    // Proxies speak at once. Who is silent is no proxy, and may wait for the workload's first bytes, as the clients of
    // MySQL and SMTP do.
    let awaits_greeting = !inspectors.is_empty() && !inbound.workload.protocol.is_http();
    let listener = Listener {
        name: inbound.listener.clone(),
        address: Some(wire::address(inbound.address, inbound.port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        enable_reuse_port: Some(BoolValue { value: false }),
        bind_to_port: inbound.transparent.then_some(BoolValue { value: false }),
        listener_filters: inspectors,
        listener_filters_timeout: awaits_greeting
            .then(|| wire::millis(SILENCE_MILLIS))
            .flatten(),
        continue_on_listener_filters_timeout: awaits_greeting,
        filter_chains: chains,
        ..Listener::default()
    };
    let tags: BTreeMap<&str, Kind> = inbound
        .tags
        .iter()
        .map(|(key, value)| (key.as_str(), Kind::StringValue(value.clone())))
        .collect();
    let metadata = wire::map(FILTER_METADATA, [("io.kuma.tags", wire::structure(&tags))]);
    let mut body = listener.encode_to_vec();
    wire::append(&mut body, METADATA, &metadata);
    let collector = rules.traced.iter().map(|traced| traced.collector.clone());
    XdsResource::from_body(inbound.listener.clone(), Bytes::from(body))
        .with_clusters(collector.chain([Arc::from(inbound.cluster.as_str())]))
        .with_secrets(secrets)
}

fn chains(
    inbound: &ServedInbound<'_>,
    guard: InboundSecurity<'_>,
    rules: &Rules,
) -> (Vec<FilterChain>, Vec<Arc<str>>) {
    let filter = filter(inbound, rules);
    let open = |matched| FilterChain {
        filter_chain_match: matched,
        filters: vec![filter.clone()],
        ..FilterChain::default()
    };
    if guard.security == Security::Off {
        return (vec![open(None)], Vec::new());
    }
    let tls = context::downstream_mesh(guard.mesh);
    let permitted = rbac::filter(guard.mesh, &inbound.listener, guard.permission);
    let closed = |matched| FilterChain {
        filter_chain_match: matched,
        filters: vec![permitted, filter.clone()],
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_MILLIS),
        ..FilterChain::default()
    };
    let chains = match guard.security {
        Security::Permissive => vec![
            open(transport("raw_buffer", &[])),
            // TLS of the workload's own.
            open(transport("tls", &[])),
            closed(transport("tls", &[context::MESH_PROTOCOL])),
        ],
        Security::Off | Security::Strict => vec![closed(None)],
    };
    (chains, tls.secrets)
}

fn transport(protocol: &str, applications: &[&str]) -> Option<FilterChainMatch> {
    Some(FilterChainMatch {
        transport_protocol: protocol.to_owned(),
        application_protocols: applications.iter().map(|name| (*name).to_owned()).collect(),
        ..FilterChainMatch::default()
    })
}

/// Kafka is treated as bytes: its filter is not in Envoy but in its contributed extensions, without which Envoy refuses
/// the listener (DEVIATE, mesh-traffic §2.1).
pub(crate) fn filter(inbound: &ServedInbound<'_>, rules: &Rules) -> Filter {
    let (name, config) = match inbound.workload.protocol {
        Protocol::Http | Protocol::Http2 | Protocol::Grpc => (
            "envoy.filters.network.http_connection_manager",
            wire::any(&http::manager(inbound, rules)),
        ),
        Protocol::Tcp | Protocol::Kafka => {
            let proxy = TcpProxy {
                stat_prefix: name::statistics(&inbound.cluster),
                cluster_specifier: Some(ClusterSpecifier::Cluster(inbound.cluster.clone())),
                idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
                ..TcpProxy::default()
            };
            ("envoy.filters.network.tcp_proxy", wire::any(&proxy))
        }
    };
    Filter {
        name: name.to_owned(),
        config_type: Some(FilterConfig::TypedConfig(config)),
    }
}
