//! The listener of an outbound (mesh-traffic §2.3).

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

/// `Listener.metadata`
const METADATA: u32 = 6;
/// `Metadata.filter_metadata`
const FILTER_METADATA: u32 = 1;

/// Treatment of the traffic of an outbound.
#[derive(Clone, Debug)]
pub(crate) struct Traffic<'a> {
    /// Protocol that is spoken. One that is not known is bytes.
    pub(crate) protocol: Protocol,
    pub(crate) times: Timeouts,
    /// The most specific first.
    pub(crate) retries: Vec<&'a Retry>,
    /// Configuration that each route has for the filter that limits requests.
    pub(crate) limit: Option<Any>,
    pub(crate) log: Option<AccessLog>,
    pub(crate) traced: Option<TracingSettings>,
    /// Value of the header that says who the proxy is.
    pub(crate) tags: &'a str,
    /// A destination is outside of the mesh, where the name of the host counts.
    pub(crate) external: bool,
}

/// The Envoy listener.
pub(crate) fn part(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    traffic: &Traffic<'_>,
) -> XdsResource {
    let (filter, config) = if traffic.protocol.is_http() {
        (
            "envoy.filters.network.http_connection_manager",
            wire::any(&http::manager(outbound, target, traffic)),
        )
    } else {
        (
            "envoy.filters.network.tcp_proxy",
            wire::any(&tcp(outbound, target, traffic)),
        )
    };
    let listener = Listener {
        name: outbound.listener(),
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
    let metadata = wire::map(FILTER_METADATA, [("io.kuma.tags", wire::structure(&tags))]);
    let mut body = listener.encode_to_vec();
    wire::append(&mut body, METADATA, &metadata);
    let clusters = target.shares().map(|share| share.cluster.clone());
    let collector = traffic.traced.iter().map(|traced| traced.collector.clone());
    XdsResource::from_body(outbound.listener(), Bytes::from(body))
        .with_clusters(clusters.chain(collector))
}

/// Rules for HTTP requests do not count here.
fn tcp(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    traffic: &Traffic<'_>,
) -> TcpProxy {
    let weights: Vec<_> = target
        .rest
        .iter()
        .map(|share| (share.cluster.clone(), share.weight))
        .collect();
    TcpProxy {
        stat_prefix: name::statistics(outbound.service),
        cluster_specifier: Some(filter_chain::clusters(&weights)),
        max_connect_attempts: retry::max_connect_attempts(&traffic.retries).and_then(wire::number),
        idle_timeout: Some(traffic.times.tcp_idle),
        access_log: traffic.log.iter().cloned().collect(),
        ..TcpProxy::default()
    }
}
