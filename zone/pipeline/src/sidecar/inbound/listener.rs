//! Renders the listener of an inbound and its filter chains (mesh-traffic §1.9, §2.1).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_index::Protocol;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::sidecar::inbound::http;
use crate::sidecar::inbound::model::{MtlsMode, ServedInbound};
use crate::sidecar::inbound::rules::InboundPolicies;
use crate::sidecar::inbound::security::InboundSecurity;
use crate::sidecar::inbound::traffic::IDLE_TIMEOUT;
use torii_render::XdsResource;
use torii_render::policy::access_log;
use torii_render::stats;
use torii_render::tls::context;
use torii_render::tls::inspector::tls_inspector;
use torii_render::wire;

/// Time after which a connection that has sent nothing is treated as plaintext. Long enough to
/// survive one lost packet of a proxy's ClientHello.
const TLS_INSPECTOR_TIMEOUT_MILLIS: u32 = 500;
/// Field number of `Listener.metadata`.
const METADATA_FIELD: u32 = 6;
/// Field number of `Metadata.filter_metadata`.
const FILTER_METADATA_FIELD: u32 = 1;

/// Builds the Envoy listener for an inbound.
pub(crate) fn build(
    inbound: &ServedInbound<'_>,
    access: &InboundSecurity<'_>,
    rules: &InboundPolicies,
    reuse_port: bool,
) -> XdsResource {
    let (chains, secrets) = build_filter_chains(inbound, access, rules);
    let is_permissive = access.mtls_mode == MtlsMode::Permissive;
    let logs_sni =
        access.mtls_mode == MtlsMode::Strict && access_log::reads_server_name(&rules.logs);
    let inspector = (is_permissive || access.needs_sni || logs_sni).then(tls_inspector);
    // Proxies send a ClientHello immediately. A client that sends nothing is not a proxy and may be
    // waiting for a server-first protocol such as MySQL or SMTP.
    let may_be_server_first = is_permissive && !inbound.workload.protocol.is_http();
    let listener = Listener {
        name: inbound.listener.clone(),
        address: Some(wire::address(inbound.address, inbound.port)),
        traffic_direction: TrafficDirection::Inbound as i32,
        enable_reuse_port: Some(BoolValue { value: reuse_port }),
        bind_to_port: inbound.transparent.then_some(BoolValue { value: false }),
        listener_filters: inspector.into_iter().collect(),
        listener_filters_timeout: may_be_server_first
            .then(|| wire::millis(TLS_INSPECTOR_TIMEOUT_MILLIS))
            .flatten(),
        continue_on_listener_filters_timeout: may_be_server_first,
        filter_chains: chains,
        ..Listener::default()
    };
    let tags: BTreeMap<&str, Kind> = inbound
        .tags
        .iter()
        .map(|(key, value)| (key.as_str(), Kind::StringValue(value.clone())))
        .collect();
    let metadata = wire::encode_map(
        FILTER_METADATA_FIELD,
        [("io.kuma.tags", wire::encode_struct(&tags))],
    );
    let mut body = listener.encode_to_vec();
    wire::append(&mut body, METADATA_FIELD, &metadata);
    let collector = rules.tracing.iter().map(|tracing| tracing.cluster.clone());
    let collector = collector.chain(access_log::clusters(&rules.logs));
    XdsResource::from_body(inbound.listener.clone(), Bytes::from(body))
        .with_clusters(collector.chain([Arc::from(inbound.cluster.as_str())]))
        .with_secrets(secrets)
}

fn build_filter_chains(
    inbound: &ServedInbound<'_>,
    access: &InboundSecurity<'_>,
    rules: &InboundPolicies,
) -> (Vec<FilterChain>, Vec<Arc<str>>) {
    let filters: Vec<_> = rules
        .connection_rate
        .iter()
        .cloned()
        .chain([filter(inbound, rules)])
        .collect();
    let authorized = access.rbac.iter().chain(&filters).cloned().collect();
    let plain_chain = |chain_match| FilterChain {
        filter_chain_match: chain_match,
        filters: filters.clone(),
        ..FilterChain::default()
    };
    if access.mtls_mode == MtlsMode::Off {
        let chain = FilterChain {
            filters: authorized,
            ..FilterChain::default()
        };
        return (vec![chain], Vec::new());
    }
    let tls = context::downstream_mesh(access.mesh, access.tls_limits.as_ref());
    let mtls_chain = |chain_match| FilterChain {
        filter_chain_match: chain_match,
        filters: authorized,
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS),
        ..FilterChain::default()
    };
    let chains = match access.mtls_mode {
        MtlsMode::Permissive => vec![
            plain_chain(transport_match("raw_buffer", &[])),
            // TLS that the application terminates itself.
            plain_chain(transport_match("tls", &[])),
            mtls_chain(transport_match("tls", &[context::MESH_ALPN])),
        ],
        MtlsMode::Off | MtlsMode::Strict => vec![mtls_chain(None)],
    };
    (chains, tls.secrets)
}

fn transport_match(protocol: &str, alpn: &[&str]) -> Option<FilterChainMatch> {
    Some(FilterChainMatch {
        transport_protocol: protocol.to_owned(),
        application_protocols: alpn.iter().map(|name| (*name).to_owned()).collect(),
        ..FilterChainMatch::default()
    })
}

/// Builds the network filter of an inbound. Kafka is proxied as plain TCP, because its filter
/// exists only in Envoy's contrib builds and other builds would reject the listener (DEVIATE,
/// mesh-traffic §2.1).
pub(crate) fn filter(inbound: &ServedInbound<'_>, rules: &InboundPolicies) -> Filter {
    let (name, config) = match inbound.workload.protocol {
        Protocol::Http | Protocol::Http2 | Protocol::Grpc => (
            "envoy.filters.network.http_connection_manager",
            wire::any(&http::manager(inbound, rules)),
        ),
        Protocol::Tcp | Protocol::Kafka => {
            let proxy = TcpProxy {
                stat_prefix: stats::name(&inbound.cluster),
                cluster_specifier: Some(ClusterSpecifier::Cluster(inbound.cluster.clone())),
                access_log: rules.logs.iter().map(access_log::logger).collect(),
                idle_timeout: Some(wire::duration(
                    rules
                        .traffic
                        .tcp_idle
                        .as_ref()
                        .map_or(IDLE_TIMEOUT, |time| time.value),
                )),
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
