//! Renders the listener of an outbound (mesh-traffic §2.3).

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;

use torii_mesh::Protocol;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::kuma::mesh::v1alpha1::Retry;
use torii_resource::tags::MESH;

use crate::gateway::filter_chain;
use crate::outbound::http;
use crate::outbound::model::ServedOutbound;
use crate::outbound::target::OutboundTarget;
use crate::policy::retry;
use crate::policy::timeout::Timeouts;
use crate::policy::tracing::TracingSettings;
use crate::resource::XdsResource;
use crate::upstream::name;
use crate::wire;

/// Field number of `Listener.metadata`.
const METADATA_FIELD: u32 = 6;
/// Field number of `Metadata.filter_metadata`.
const FILTER_METADATA_FIELD: u32 = 1;

/// The protocol and policy settings of an outbound.
#[derive(Clone, Debug)]
pub(crate) struct OutboundSettings<'a> {
    /// Unknown protocols are treated as TCP.
    pub(crate) protocol: Protocol,
    pub(crate) timeouts: Timeouts,
    /// Retry policies, most specific first.
    pub(crate) retries: Vec<&'a Retry>,
    /// Per-route configuration of the rate limit filter.
    pub(crate) limit: Option<Any>,
    pub(crate) log: Option<AccessLog>,
    pub(crate) tracing: Option<TracingSettings>,
    /// Value of the `x-kuma-tags` header, which identifies this proxy.
    pub(crate) tags_header: &'a str,
    /// Whether a destination is an external service, which needs its own hostname in the Host
    /// header.
    pub(crate) external: bool,
}

/// Builds the Envoy listener for an outbound.
pub(crate) fn build(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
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
        enable_reuse_port: Some(BoolValue { value: false }),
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
        .map(|tracing| tracing.collector.clone());
    XdsResource::from_body(outbound.listener_name(), Bytes::from(body))
        .with_clusters(clusters.chain(collector))
}

/// Builds the TCP proxy. The HTTP rules of a TrafficRoute do not apply to it.
fn tcp_proxy(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> TcpProxy {
    let weights: Vec<_> = target
        .default_destinations
        .iter()
        .map(|destination| (destination.cluster.clone(), destination.weight))
        .collect();
    TcpProxy {
        stat_prefix: name::stats_name(outbound.service),
        cluster_specifier: Some(filter_chain::cluster_specifier(&weights)),
        max_connect_attempts: retry::max_connect_attempts(&settings.retries).and_then(wire::uint32),
        idle_timeout: Some(settings.timeouts.tcp_idle),
        access_log: settings.log.iter().cloned().collect(),
        ..TcpProxy::default()
    }
}
