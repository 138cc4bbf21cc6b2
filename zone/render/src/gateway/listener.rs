//! Renders the listeners of one gateway proxy (gateway-xds §2).

use std::net::IpAddr;

use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, DownstreamTls, Traffic};
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::{
    AdditionalAddress, FilterChain, FilterChainMatch, Listener,
};
use torii_proto::envoy::google::protobuf::BoolValue;

use crate::cluster::BUFFER_LIMIT;
use crate::gateway::filter_chain::{self, ChainContext, DownstreamKind};
use crate::gateway::udp;
use crate::policy::access_log;
use crate::resource::XdsResource;
use crate::tls::inspector::tls_inspector;
use crate::tls::{TlsSocket, context};
use crate::wire;

/// Renders a listener. Returns `None` if it has no filter chains or the proxy has no address.
pub(super) fn render(
    gateway: &ir::Gateway,
    proxy: &ir::Proxy,
    listener: &ir::Listener,
) -> Option<XdsResource> {
    let (primary, others) = proxy.addresses.split_first()?;
    let first = listener.chains.first()?;
    if let Traffic::Udp(backend) = &first.traffic {
        return Some(udp::render(gateway, proxy, listener, backend));
    }
    let chain_context = ChainContext {
        gateway,
        proxy,
        address: &primary.to_string(),
        logs: &[],
    };
    let address = |ip: &IpAddr| Some(wire::address(&ip.to_string(), listener.port));
    let additional = others.iter().map(|ip| AdditionalAddress {
        address: address(ip),
        ..AdditionalAddress::default()
    });
    let (mut chains, mut routes, mut clusters, mut secrets) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for chain in &listener.chains {
        let tls = tls_socket(chain, &gateway.mesh);
        secrets.extend(tls.iter().flat_map(|tls| &tls.secrets).cloned());
        let logs = &proxy.logs(chain);
        clusters.extend(access_log::clusters(logs));
        let chain_context = ChainContext {
            logs,
            ..chain_context
        };
        chains.push(build_chain(chain, tls, chain_context));
        match &chain.traffic {
            Traffic::Http { route_table } => {
                routes.push(route_table.clone());
                clusters.extend(proxy.tracing.iter().map(|tracing| tracing.cluster.clone()));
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
    let message = Listener {
        name: listener.name.clone(),
        address: address(primary),
        additional_addresses: additional.collect(),
        traffic_direction: TrafficDirection::Inbound as i32,
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        enable_reuse_port: Some(BoolValue { value: true }),
        listener_filters: uses_tls.then(tls_inspector).into_iter().collect(),
        filter_chains: chains,
        ..Listener::default()
    };
    let resource = XdsResource::new(&listener.name, &message);
    Some(
        resource
            .with_routes(routes)
            .with_clusters(clusters)
            .with_secrets(secrets),
    )
}

/// Returns the transport socket of a chain that terminates TLS.
fn tls_socket(chain: &ir::Chain, mesh: &str) -> Option<TlsSocket> {
    match &chain.tls {
        DownstreamTls::None | DownstreamTls::Passthrough => None,
        DownstreamTls::Terminate(certificates) => {
            let http = matches!(chain.traffic, Traffic::Http { .. });
            Some(match &chain.client_validation {
                Some(validation) => context::downstream_validating(certificates, http, validation),
                None => context::downstream(certificates, http),
            })
        }
        DownstreamTls::Mesh => Some(context::cross_mesh(mesh)),
    }
}

fn build_chain(
    chain: &ir::Chain,
    tls: Option<TlsSocket>,
    chain_context: ChainContext<'_>,
) -> FilterChain {
    let is_mesh = chain.tls == DownstreamTls::Mesh;
    let server_name = Some(&chain.server_name).filter(|name| *name != ANY_HOST);
    let chain_match = (chain.tls != DownstreamTls::None).then(|| FilterChainMatch {
        server_names: server_name.cloned().into_iter().collect(),
        transport_protocol: "tls".to_owned(),
        application_protocols: is_mesh
            .then(|| context::MESH_ALPN.to_owned())
            .into_iter()
            .collect(),
        ..FilterChainMatch::default()
    });
    let filter = match &chain.traffic {
        Traffic::Http { route_table } => {
            let downstream = if is_mesh {
                DownstreamKind::EnvoyOnly
            } else {
                DownstreamKind::Any
            };
            Some(filter_chain::http(
                route_table,
                chain,
                downstream,
                chain_context,
            ))
        }
        Traffic::Tcp(route) => Some(filter_chain::tcp(route, chain_context)),
        // Envoy closes the connections of a chain without filters.
        Traffic::Udp(_) | Traffic::Closed(_) => None,
    };
    FilterChain {
        filter_chain_match: chain_match,
        transport_socket_connect_timeout: tls
            .as_ref()
            .and_then(|_| wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS)),
        transport_socket: tls.map(|tls| tls.socket),
        filters: chain
            .connection_rate
            .iter()
            .map(crate::filters::rate_limit::connection_filter)
            .chain(filter)
            .collect(),
        ..FilterChain::default()
    }
}
