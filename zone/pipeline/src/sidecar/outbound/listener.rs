//! Renders the listener of an outbound (mesh-traffic §2.3).

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_resource::tags::MESH;
use torii_translate::outbound::OutboundTarget;
use torii_translate::outbound::ServedOutbound;

use crate::sidecar::outbound::http;
use crate::sidecar::outbound::settings::OutboundSettings;
use torii_render::gateway::filter_chain;
use torii_render::policy::access_log;
use torii_render::stats;
use torii_render::wire;
use torii_render::{PortReuse, XdsResource};

/// Field number of `Listener.metadata`.
const METADATA_FIELD: u32 = 6;
/// Field number of `Metadata.filter_metadata`.
const FILTER_METADATA_FIELD: u32 = 1;

/// Builds the Envoy listener for an outbound.
pub(crate) fn build(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
    port_reuse: PortReuse,
) -> XdsResource {
    let (filter, config) = if settings.protocol.is_http() {
        (
            "envoy.filters.network.http_connection_manager",
            wire::any(&http::manager(outbound, target, settings)),
        )
    } else {
        (
            "envoy.filters.network.tcp_proxy",
            wire::any(&tcp_proxy(outbound, target, settings)),
        )
    };
    let listener = Listener {
        name: outbound.listener_name(),
        address: Some(wire::address(outbound.address, outbound.port)),
        traffic_direction: TrafficDirection::Outbound as i32,
        enable_reuse_port: Some(BoolValue {
            value: port_reuse != PortReuse::Never && !outbound.transparent,
        }),
        bind_to_port: outbound.transparent.then_some(BoolValue { value: false }),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: filter.to_owned(),
                config_type: Some(ConfigType::TypedConfig(config)),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    let tags = outbound.tags.iter().filter(|(key, _)| *key != MESH);
    let tags: BTreeMap<&str, Kind> = tags
        .map(|(key, value)| (key.as_str(), Kind::StringValue(value.clone())))
        .collect();
    let metadata = wire::encode_map(
        FILTER_METADATA_FIELD,
        [("io.kuma.tags", wire::encode_struct(&tags))],
    );
    let mut body = listener.encode_to_vec();
    wire::append(&mut body, METADATA_FIELD, &metadata);
    let clusters = target
        .destinations()
        .map(|destination| destination.cluster.clone());
    let collector = settings
        .tracing
        .iter()
        .map(|tracing| tracing.cluster.clone());
    XdsResource::from_body(outbound.listener_name(), Bytes::from(body)).with_clusters(
        clusters
            .chain(collector)
            .chain(access_log::clusters(&settings.logs)),
    )
}

/// Builds the TCP proxy. The HTTP rules of a TrafficRoute do not apply to it.
fn tcp_proxy(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> TcpProxy {
    let mut weights: Vec<_> = target
        .default_destinations
        .iter()
        .map(|destination| (&*destination.cluster, destination.weight))
        .collect();
    if weights.is_empty() {
        // Envoy closes the connections to a cluster that does not exist.
        weights.push((ir::name::UNRESOLVED_CLUSTER, 1));
    }
    let attempts = settings.traffic.max_connect_attempts.as_ref();
    TcpProxy {
        stat_prefix: stats::name(outbound.service),
        cluster_specifier: Some(filter_chain::cluster_specifier(&weights)),
        access_log: settings.logs.iter().map(access_log::logger).collect(),
        max_connect_attempts: attempts.and_then(|attempts| wire::uint32(attempts.value)),
        idle_timeout: Some(wire::duration(settings.traffic.tcp_idle.value)),
        ..TcpProxy::default()
    }
}
