//! Renders the listeners of one gateway proxy (gateway-xds §2).

use std::net::IpAddr;

use torii_ir::name::{ANY_HOST, CERTIFICATE_CLUSTER};
use torii_ir::{self as ir, DownstreamTls, Traffic};
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::socket_address::Protocol;
use torii_proto::envoy::config::listener::v3::{
    AdditionalAddress, FilterChain, FilterChainMatch, Listener, QuicProtocolOptions,
    UdpListenerConfig,
};
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::cluster::BUFFER_LIMIT;
use crate::gateway::filter_chain::{self, ChainContext, DownstreamKind};
use crate::gateway::{client, udp};
use crate::policy::access_log;
use crate::resource::XdsResource;
use crate::tls::inspector::tls_inspector;
use crate::tls::{TlsSocket, context};
use crate::{slot, wire};

/// Renders a listener, and a second one if any of its chains serves HTTP/3. Returns none if it has no
/// filter chains or the proxy has no address.
pub(super) fn render(
    gateway: &ir::Gateway,
    proxy: &ir::Proxy,
    listener: &ir::Listener,
) -> Vec<XdsResource> {
    match listener.chains.first().map(|chain| &chain.traffic) {
        _ if proxy.addresses.is_empty() => Vec::new(),
        Some(Traffic::Udp(backend)) => vec![udp::render(gateway, proxy, listener, backend)],
        _ => [false, true]
            .into_iter()
            .filter_map(|is_quic| render_socket(gateway, proxy, listener, is_quic))
            .collect(),
    }
}

fn render_socket(
    gateway: &ir::Gateway,
    proxy: &ir::Proxy,
    listener: &ir::Listener,
    is_quic: bool,
) -> Option<XdsResource> {
    let (primary, others) = proxy.addresses.split_first()?;
    let split: Vec<_> = listener
        .chains
        .iter()
        .flat_map(ir::Chain::split_by_server_name)
        .collect();
    let served = split
        .iter()
        .filter(|chain| !is_quic || chain.client.http3_port.is_some());
    served.clone().next()?;
    let address = |ip: &IpAddr| {
        let mut address = wire::address(&ip.to_string(), listener.port);
        if let Some(AddressKind::SocketAddress(socket)) = address.address.as_mut()
            && is_quic
        {
            socket.set_protocol(Protocol::Udp);
        }
        Some(address)
    };
    let additional = others.iter().map(|ip| AdditionalAddress {
        address: address(ip),
        ..AdditionalAddress::default()
    });

    let mut chains = Vec::new();
    let mut routes = Vec::new();
    let mut clusters = Vec::new();
    let mut secrets = Vec::new();
    for chain in served {
        let tls = tls_socket(chain, &gateway.mesh, is_quic);
        secrets.extend(tls.iter().flat_map(|tls| &tls.secrets).cloned());
        if chain.is_on_demand() {
            clusters.push(CERTIFICATE_CLUSTER.into());
        }
        let logs = &proxy.logs(chain);
        clusters.extend(access_log::clusters(logs));
        let context = ChainContext {
            gateway,
            proxy,
            address: &primary.to_string(),
            logs,
            is_quic,
        };
        chains.extend(build_chains(chain, tls.as_ref(), context));
        match &chain.traffic {
            Traffic::Http { route_table } => {
                routes.push(route_table.clone());
                clusters.extend(
                    proxy
                        .tracing_of(chain)
                        .map(|tracing| tracing.cluster.clone()),
                );
            }
            Traffic::Tcp(route) => {
                let targets = route.backends.iter().map(|backend| &backend.target);
                clusters.extend(targets.filter_map(ir::Target::valid_cluster).cloned());
            }
            Traffic::Udp(_) | Traffic::Closed(_) => {}
        }
    }

    // The inspector waits for the client's first bytes, so plaintext ports must not have it. It
    // would stall server-first protocols such as MySQL and SMTP.
    let uses_tls = listener
        .chains
        .iter()
        .any(|chain| chain.tls != DownstreamTls::None);
    let mut trusted = listener
        .chains
        .iter()
        .flat_map(|chain| &chain.client.trusted_proxies);
    let proxy_protocol = trusted
        .any(|proxies| proxies.proxy_protocol)
        .then(client::proxy_protocol);
    let listener_filters = proxy_protocol
        .into_iter()
        .chain(uses_tls.then(tls_inspector));
    let name = if is_quic {
        listener.quic_name()
    } else {
        listener.name.clone()
    };
    let message = Listener {
        name: name.clone(),
        address: address(primary),
        additional_addresses: additional.collect(),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        enable_reuse_port: Some(BoolValue { value: true }),
        listener_filters: if is_quic {
            Vec::new()
        } else {
            listener_filters.collect()
        },
        udp_listener_config: is_quic.then(|| UdpListenerConfig {
            quic_options: Some(QuicProtocolOptions::default()),
            ..UdpListenerConfig::default()
        }),
        filter_chains: chains,
        ..Listener::default()
    };
    routes.dedup();
    let slots: Vec<_> = routes
        .iter()
        .flat_map(|table| slot::names(table).map(Into::into))
        .collect();
    let resource = XdsResource::new(name, &message);
    Some(
        resource
            .with_extensions(slots)
            .with_routes(routes)
            .with_clusters(clusters)
            .with_secrets(secrets),
    )
}

/// Returns the transport socket of a chain that terminates TLS.
fn tls_socket(chain: &ir::Chain, mesh: &str, is_quic: bool) -> Option<TlsSocket> {
    match &chain.tls {
        DownstreamTls::None | DownstreamTls::Passthrough => None,
        DownstreamTls::Terminate(certificates) => {
            Some(context::for_chain(chain, certificates, is_quic))
        }
        DownstreamTls::OnDemand { .. } => Some(context::for_chain(chain, &[], is_quic)),
        DownstreamTls::Mesh => Some(context::cross_mesh(mesh)),
    }
}

/// Builds the Envoy chains of one server name. Trusted proxies have their own, and so do the clients
/// that an address rule refuses.
fn build_chains(
    chain: &ir::Chain,
    tls: Option<&TlsSocket>,
    context: ChainContext<'_>,
) -> Vec<FilterChain> {
    let build = |downstream| build_chain(chain, tls.cloned(), downstream, context);
    let untrusted = if chain.tls == DownstreamTls::Mesh {
        DownstreamKind::EnvoyOnly
    } else {
        DownstreamKind::Any
    };
    let is_http = matches!(chain.traffic, Traffic::Http { .. });
    let mut chains = Vec::new();
    let trusted = chain.client.trusted_proxies.as_ref();
    if let Some(proxies) = trusted.filter(|proxies| is_http || proxies.proxy_protocol) {
        let mut trusted = build(DownstreamKind::TrustedProxies(proxies.hops));
        trusted
            .filter_chain_match
            .get_or_insert_default()
            .direct_source_prefix_ranges = wire::cidr_ranges(&proxies.sources);
        chains.push(trusted);
    }
    if trusted.is_none_or(|proxies| !proxies.proxy_protocol) {
        chains.push(build(untrusted));
    }
    if let Traffic::Tcp(route) = &chain.traffic
        && !route.addresses.is_empty()
        && let Some(open) = chains.pop()
    {
        let closed = FilterChain {
            filter_chain_match: open.filter_chain_match.clone(),
            ..FilterChain::default()
        };
        let (allowed, denied) = client::partition(&route.addresses);
        for (mut filter_chain, ranges) in [(open, allowed), (closed, denied)]
            .into_iter()
            .filter(|(_, ranges)| !ranges.is_empty())
        {
            filter_chain
                .filter_chain_match
                .get_or_insert_default()
                .source_prefix_ranges = wire::cidr_ranges(&ranges);
            chains.push(filter_chain);
        }
    }
    chains
}

fn build_chain(
    chain: &ir::Chain,
    tls: Option<TlsSocket>,
    downstream: DownstreamKind,
    chain_context: ChainContext<'_>,
) -> FilterChain {
    let is_mesh = chain.tls == DownstreamTls::Mesh;
    let server_name = Some(&chain.server_name).filter(|name| *name != ANY_HOST);
    let chain_match = (chain.tls != DownstreamTls::None).then(|| FilterChainMatch {
        server_names: server_name.cloned().into_iter().collect(),
        transport_protocol: if chain_context.is_quic { "quic" } else { "tls" }.to_owned(),
        application_protocols: is_mesh
            .then(|| context::MESH_ALPN.to_owned())
            .into_iter()
            .collect(),
        ..FilterChainMatch::default()
    });
    let filter = match &chain.traffic {
        Traffic::Http { route_table } => Some(filter_chain::http(
            route_table,
            chain,
            downstream,
            chain_context,
        )),
        Traffic::Tcp(route) => Some(filter_chain::tcp(route, chain_context)),
        // Envoy closes the connections of a chain without filters.
        Traffic::Udp(_) | Traffic::Closed(_) => None,
    };
    let mut filters = Vec::new();
    // QUIC takes no network filter besides the connection manager.
    if let Some(rate) = &chain.connection_rate
        && !chain_context.is_quic
    {
        filters.push(crate::filters::rate_limit::connection_filter(rate));
    }
    filters.extend(filter);
    FilterChain {
        filter_chain_match: chain_match,
        transport_socket_connect_timeout: if tls.is_some() && !chain_context.is_quic {
            wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS)
        } else {
            None
        },
        transport_socket: tls.map(|tls| tls.socket),
        filters,
        ..FilterChain::default()
    }
}
