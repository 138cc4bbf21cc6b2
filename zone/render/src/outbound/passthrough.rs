//! Passthrough: what the kernel redirects to the proxy and no other listener is for (mesh-traffic §2.5, names §7).

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipnet::IpNet;
use torii_mesh::{MeshSettings, SidecarView};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, LbPolicy,
};
use torii_proto::envoy::config::core::v3::{CidrRange, TrafficDirection};
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::TransparentProxying;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::transparent_proxying::IpFamilyMode;
use torii_vip::ActiveVipCidrs;

use crate::inbound::cluster::pass;
use crate::inbound::model::Security;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::upstream::cluster::kept_alive;
use crate::upstream::name;
use crate::wire;

/// A cluster without endpoints: who is sent there is refused at once, instead of waiting for an address that nobody has.
const NOWHERE: &str = "outbound:nowhere";
const CONNECT_TIMEOUT_MILLIS: u32 = 5_000;
/// Time as for any other connection that nothing is known of.
const IDLE_TIMEOUT_MILLIS: u32 = 7_200_000;

/// Whether connections over IPv6 are redirected too.
pub(crate) fn is_dual(redirection: &TransparentProxying) -> bool {
    let both = [IpFamilyMode::DualStack, IpFamilyMode::IPv6];
    redirection.redirect_port_inbound_v6 != 0 || both.contains(&redirection.ip_family_mode())
}

/// Whether applications may connect to what the mesh does not know.
pub(crate) fn is_open(mesh: &MeshSettings) -> bool {
    let networking = mesh.spec.networking.as_ref();
    let outbound = networking.and_then(|networking| networking.outbound.as_ref());
    outbound
        .and_then(|outbound| outbound.passthrough)
        .unwrap_or(true)
}

/// Adds the listeners that redirected connections come to, and where they lead.
pub(crate) fn put(view: &SidecarView, redirection: &TransparentProxying, parts: &mut XdsSnapshot) {
    let v4 = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
    let v6 = is_dual(redirection).then_some(IpAddr::V6(Ipv6Addr::UNSPECIFIED));
    let open = is_open(&view.mesh);
    let guarded = guarded(view);
    for any in [Some(v4), v6].into_iter().flatten() {
        let port = redirection.redirect_port_outbound;
        if port != 0 {
            outbound((any, port), open, &view.ranges, parts);
        }
        let port = match redirection.redirect_port_inbound_v6 {
            port if port != 0 && any.is_ipv6() => port,
            _ => redirection.redirect_port_inbound,
        };
        if port != 0 {
            inbound(any, port, &guarded, parts);
        }
    }
}

fn family(any: IpAddr) -> &'static str {
    if any.is_ipv6() { "ipv6" } else { "ipv4" }
}

fn outbound(
    (any, port): (IpAddr, u32),
    open: bool,
    ranges: &ActiveVipCidrs,
    parts: &mut XdsSnapshot,
) {
    parts.insert(TypeUrl::Cluster, nowhere());
    let name = format!("outbound:passthrough:{}", family(any));
    let rest = if open {
        parts.insert(TypeUrl::Cluster, original(&name, None));
        name.as_str()
    } else {
        NOWHERE
    };
    // A name that was just removed, or a port that it does not have.
    let names = ranges.networks();
    let names = names.filter(|names| names.addr().is_ipv4() == any.is_ipv4());
    let names: Vec<_> = names.map(range).collect();
    let ours = (!names.is_empty()).then(|| FilterChain {
        filter_chain_match: Some(FilterChainMatch {
            prefix_ranges: names,
            ..FilterChainMatch::default()
        }),
        ..chain(NOWHERE)
    });
    let chains = ours.into_iter().chain([chain(rest)]);
    let listener = listener(
        &name,
        (any, port),
        TrafficDirection::Outbound,
        chains.collect(),
    );
    let clusters = [NOWHERE, rest].map(Arc::from);
    let part = XdsResource::new(name.as_str(), &listener).with_clusters(clusters);
    parts.insert(TypeUrl::Listener, part);
}

/// Ports where only proxies of the mesh may come in. Whoever comes by another address of the machine than the inbound's, or to the
/// application's own port, finds no listener that asks who it is, and would find the application.
fn guarded(view: &SidecarView) -> BTreeSet<u32> {
    if Security::of(&view.mesh.spec) != Security::Strict {
        return BTreeSet::new();
    }
    let networking = view.proxy.spec.networking.as_ref();
    let inbounds = networking.map_or(&[][..], |networking| &networking.inbound);
    let meant = inbounds
        .iter()
        .filter(|inbound| inbound.state() != State::Ignored);
    meant
        .flat_map(|inbound| [inbound.port, inbound.service_port])
        .filter(|port| (1..=65_535).contains(port))
        .collect()
}

fn inbound(any: IpAddr, port: u32, guarded: &BTreeSet<u32>, parts: &mut XdsSnapshot) {
    let name = format!("inbound:passthrough:{}", family(any));
    parts.insert(TypeUrl::Cluster, original(&name, Some(any)));
    let mut clusters: Vec<Arc<str>> = vec![Arc::from(name.as_str())];
    if !guarded.is_empty() {
        parts.insert(TypeUrl::Cluster, nowhere());
        clusters.push(Arc::from(NOWHERE));
    }
    let closed = guarded.iter().map(|port| FilterChain {
        filter_chain_match: Some(FilterChainMatch {
            destination_port: wire::number(*port),
            ..FilterChainMatch::default()
        }),
        ..chain(NOWHERE)
    });
    let chains = closed.chain([chain(&name)]).collect();
    let listener = listener(&name, (any, port), TrafficDirection::Inbound, chains);
    let part = XdsResource::new(name.as_str(), &listener).with_clusters(clusters);
    parts.insert(TypeUrl::Listener, part);
}

fn range(network: IpNet) -> CidrRange {
    CidrRange {
        address_prefix: network.network().to_string(),
        prefix_len: wire::number(network.prefix_len().into()),
    }
}

fn listener(
    name: &str,
    (any, port): (IpAddr, u32),
    direction: TrafficDirection,
    chains: Vec<FilterChain>,
) -> Listener {
    Listener {
        name: name.to_owned(),
        address: Some(wire::address(&any.to_string(), port)),
        traffic_direction: direction as i32,
        // The listener of the address that the client meant takes the connection over, if there is one.
        use_original_dst: Some(BoolValue { value: true }),
        enable_reuse_port: Some(BoolValue { value: false }),
        filter_chains: chains,
        ..Listener::default()
    }
}

fn chain(cluster: &str) -> FilterChain {
    let proxy = TcpProxy {
        stat_prefix: name::statistics(cluster),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
        ..TcpProxy::default()
    };
    FilterChain {
        filters: vec![Filter {
            name: "envoy.filters.network.tcp_proxy".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&proxy))),
        }],
        ..FilterChain::default()
    }
}

/// To wherever the client meant; from an address that the kernel does not redirect where that is the own machine.
fn original(name: &str, inbound: Option<IpAddr>) -> XdsResource {
    let cluster = Cluster {
        name: name.to_owned(),
        alt_stat_name: name::statistics(name),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(
            DiscoveryType::OriginalDst as i32,
        )),
        lb_policy: LbPolicy::ClusterProvided as i32,
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        // What an application does for its connection ends at the proxy.
        upstream_connection_options: inbound.is_none().then(kept_alive),
        upstream_bind_config: inbound.map(pass),
        ..Cluster::default()
    };
    XdsResource::new(name, &cluster)
}

fn nowhere() -> XdsResource {
    let cluster = Cluster {
        name: NOWHERE.to_owned(),
        alt_stat_name: name::statistics(NOWHERE),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: NOWHERE.to_owned(),
            ..ClusterLoadAssignment::default()
        }),
        ..Cluster::default()
    };
    XdsResource::new(NOWHERE, &cluster)
}
