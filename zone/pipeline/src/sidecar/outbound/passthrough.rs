//! Renders the passthrough listeners, which handle redirected connections that match no other
//! listener (mesh-traffic §2.5, names §7).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use torii_ir::{Diagnostics, PassthroughRule, PassthroughTarget};
use torii_index::SidecarView;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, LbPolicy,
};
use torii_proto::envoy::config::core::v3::{Http2ProtocolOptions, TrafficDirection};
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::{FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{ExplicitHttpConfig, UpstreamProtocolOptions};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::TransparentProxying;
use torii_translate::outbound::is_dual_stack;
use torii_translate::policy::passthrough;
use torii_vip::ActiveVipCidrs;

use crate::sidecar::outbound::allowed_destinations::{self, PassthroughClusters, uses_http2};
use crate::sidecar::outbound::passthrough_chain::{cidr_range, tcp_proxy_chain};
use crate::sidecar::redirection::ClosedPorts;
use torii_render::cluster::tcp_keepalive;
use torii_render::mesh::application::passthrough_bind_config;
use torii_render::stats;
use torii_render::wire;
use torii_render::{DataplaneFeatures, PortReuse};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// A cluster without endpoints. Connections to it close immediately instead of timing out on an
/// address that does not exist.
const BLACKHOLE_CLUSTER: &str = "outbound:nowhere";
const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const CONNECT_TIMEOUT_MILLIS: u32 = 5_000;

/// Adds the passthrough listeners and their clusters to `snapshot`.
pub(crate) fn add_listeners(
    view: &SidecarView,
    redirection: &TransparentProxying,
    features: &DataplaneFeatures,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let v4 = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
    let v6 = is_dual_stack(redirection, features.ipv6).then_some(IpAddr::V6(Ipv6Addr::UNSPECIFIED));
    let allowed = passthrough::translate(view, report).allowed;
    let closed = ClosedPorts::new(view, features);
    for bind_ip in [Some(v4), v6].into_iter().flatten() {
        let port = redirection.redirect_port_outbound;
        if port != 0 {
            let reuse_port = features.port_reuse != PortReuse::Never;
            add_outbound(
                bind_ip,
                port,
                reuse_port,
                allowed.as_deref(),
                &view.vip_cidrs,
                snapshot,
            );
        }
        let port = match redirection.redirect_port_inbound_v6 {
            port if port != 0 && bind_ip.is_ipv6() => port,
            _ => redirection.redirect_port_inbound,
        };
        if port != 0 {
            let reuse_port = features.port_reuse == PortReuse::All;
            add_inbound(bind_ip, port, reuse_port, &closed, snapshot);
        }
    }
}

fn family(bind_ip: IpAddr) -> &'static str {
    if bind_ip.is_ipv6() { "ipv6" } else { "ipv4" }
}

/// `allowed` is `None` if every destination is.
fn add_outbound(
    bind_ip: IpAddr,
    port: u32,
    reuse_port: bool,
    allowed: Option<&[PassthroughRule]>,
    ranges: &ActiveVipCidrs,
    snapshot: &mut XdsSnapshot,
) {
    snapshot.insert(TypeUrl::Cluster, blackhole_cluster());
    let name = format!("outbound:passthrough:{}", family(bind_ip));
    let rules: Vec<_> = allowed
        .into_iter()
        .flatten()
        .filter(|rule| {
            let is_other_family = matches!(rule.target, PassthroughTarget::Network(network)
            if network.addr().is_ipv4() != bind_ip.is_ipv4());
            !is_other_family && rule.port != Some(port)
        })
        .collect();
    let http2 = format!("{name}:http2");
    let mut clusters = vec![Arc::from(BLACKHOLE_CLUSTER)];
    if allowed.is_none() || !rules.is_empty() {
        snapshot.insert(
            TypeUrl::Cluster,
            XdsResource::new(name.as_str(), &original_dst_cluster(&name, None)),
        );
        clusters.push(Arc::from(name.as_str()));
    }
    if rules.iter().any(|rule| uses_http2(rule)) {
        let cluster = Cluster {
            typed_extension_protocol_options: [(
                HTTP_OPTIONS.to_owned(),
                wire::any(&http2_options()),
            )]
            .into(),
            ..original_dst_cluster(&http2, None)
        };
        snapshot.insert(TypeUrl::Cluster, XdsResource::new(http2.as_str(), &cluster));
        clusters.push(Arc::from(http2.as_str()));
    }
    let forwarding = match allowed {
        None => vec![tcp_proxy_chain(&name)],
        Some(_) if rules.is_empty() => vec![tcp_proxy_chain(BLACKHOLE_CLUSTER)],
        Some(_) => {
            let plain = name.as_str();
            let http2 = http2.as_str();
            allowed_destinations::chains(&rules, PassthroughClusters { plain, http2 })
        }
    };
    // A connection to a VIP gets here if the hostname was just removed or does not have this port.
    let vip_cidrs: Vec<_> = ranges
        .networks()
        .filter(|vip_cidrs| vip_cidrs.addr().is_ipv4() == bind_ip.is_ipv4())
        .map(cidr_range)
        .collect();
    let vip_chain = (!vip_cidrs.is_empty()).then(|| FilterChain {
        filter_chain_match: Some(FilterChainMatch {
            prefix_ranges: vip_cidrs,
            ..FilterChainMatch::default()
        }),
        ..tcp_proxy_chain(BLACKHOLE_CLUSTER)
    });
    let chains = vip_chain
        .into_iter()
        .chain(forwarding)
        .chain([closed_port_chain(port)])
        .collect();
    let listener_filters = allowed_destinations::listener_filters(&rules);
    let listener = Listener {
        continue_on_listener_filters_timeout: !listener_filters.is_empty(),
        listener_filters,
        ..build_listener(
            &name,
            bind_ip,
            port,
            reuse_port,
            TrafficDirection::Outbound,
            chains,
        )
    };
    let resource = XdsResource::new(name.as_str(), &listener).with_clusters(clusters);
    snapshot.insert(TypeUrl::Listener, resource);
}

fn add_inbound(
    bind_ip: IpAddr,
    port: u32,
    reuse_port: bool,
    closed: &ClosedPorts,
    snapshot: &mut XdsSnapshot,
) {
    let name = format!("inbound:passthrough:{}", family(bind_ip));
    snapshot.insert(TypeUrl::Cluster, blackhole_cluster());
    let mut clusters = vec![Arc::from(BLACKHOLE_CLUSTER)];
    let chains = match closed {
        ClosedPorts::All => vec![tcp_proxy_chain(BLACKHOLE_CLUSTER)],
        ClosedPorts::Only(ports) => {
            let cluster = original_dst_cluster(&name, Some(bind_ip));
            snapshot.insert(TypeUrl::Cluster, XdsResource::new(name.as_str(), &cluster));
            clusters.push(Arc::from(name.as_str()));
            let others = ports.iter().copied().filter(|other| *other != port);
            let closed = others.chain([port]).map(closed_port_chain);
            [tcp_proxy_chain(&name)].into_iter().chain(closed).collect()
        }
    };
    let listener = build_listener(
        &name,
        bind_ip,
        port,
        reuse_port,
        TrafficDirection::Inbound,
        chains,
    );
    let resource = XdsResource::new(name.as_str(), &listener).with_clusters(clusters);
    snapshot.insert(TypeUrl::Listener, resource);
}

/// Returns a filter chain that closes connections to `port`. Each passthrough listener has one for
/// its own port, because it would otherwise connect to itself until it runs out of sockets.
fn closed_port_chain(port: u32) -> FilterChain {
    FilterChain {
        filter_chain_match: Some(FilterChainMatch {
            destination_port: wire::uint32(port),
            ..FilterChainMatch::default()
        }),
        ..tcp_proxy_chain(BLACKHOLE_CLUSTER)
    }
}

fn build_listener(
    name: &str,
    bind_ip: IpAddr,
    port: u32,
    reuse_port: bool,
    direction: TrafficDirection,
    chains: Vec<FilterChain>,
) -> Listener {
    Listener {
        name: name.to_owned(),
        address: Some(wire::address(&bind_ip.to_string(), port)),
        traffic_direction: direction as i32,
        // Hands the connection to the listener for its original destination, if there is one.
        use_original_dst: Some(BoolValue { value: true }),
        enable_reuse_port: Some(BoolValue { value: reuse_port }),
        filter_chains: chains,
        ..Listener::default()
    }
}

/// Builds an original destination cluster. For inbound traffic, it connects from a source address
/// that is not redirected again.
fn original_dst_cluster(name: &str, inbound: Option<IpAddr>) -> Cluster {
    Cluster {
        name: name.to_owned(),
        alt_stat_name: stats::name(name),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(
            DiscoveryType::OriginalDst as i32,
        )),
        lb_policy: LbPolicy::ClusterProvided as i32,
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        // The application's own keepalives end at the sidecar.
        upstream_connection_options: inbound.is_none().then(tcp_keepalive),
        upstream_bind_config: inbound.map(passthrough_bind_config),
        ..Cluster::default()
    }
}

fn http2_options() -> HttpProtocolOptions {
    let protocol_config = Some(ProtocolConfig::Http2ProtocolOptions(
        Http2ProtocolOptions::default(),
    ));
    let config =
        UpstreamProtocolOptions::ExplicitHttpConfig(ExplicitHttpConfig { protocol_config });
    HttpProtocolOptions {
        upstream_protocol_options: Some(config),
        ..HttpProtocolOptions::default()
    }
}

fn blackhole_cluster() -> XdsResource {
    let cluster = Cluster {
        name: BLACKHOLE_CLUSTER.to_owned(),
        alt_stat_name: stats::name(BLACKHOLE_CLUSTER),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: BLACKHOLE_CLUSTER.to_owned(),
            ..ClusterLoadAssignment::default()
        }),
        ..Cluster::default()
    };
    XdsResource::new(BLACKHOLE_CLUSTER, &cluster)
}
