//! Renders the listener of an inbound and its filter chains (mesh-traffic §1.9, §2.1).

use std::sync::Arc;

use torii_ir::{self as ir, MtlsMode};
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::{FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::google::protobuf::BoolValue;

use super::chain;
use crate::policy::access_log;
use crate::tls::context;
use crate::tls::inspector::tls_inspector;
use crate::{XdsResource, wire};

/// Time after which a connection that has sent nothing is treated as plaintext. Long enough to
/// survive one lost packet of a proxy's ClientHello.
const TLS_INSPECTOR_TIMEOUT_MILLIS: u32 = 500;

/// Builds the Envoy listener for an inbound.
pub fn render(inbound: &ir::Inbound, reuse_port: bool) -> XdsResource {
    let chain = &inbound.chain;
    let (chains, secrets) = filter_chains(inbound);
    let is_permissive = inbound.mtls == MtlsMode::Permissive;
    let logs_sni = inbound.mtls == MtlsMode::Strict && access_log::reads_server_name(&chain.logs);
    let mut permissions = chain
        .connection_permissions
        .iter()
        .chain(&chain.request_permission);
    let checks_sni = permissions.any(|permission| {
        matches!(permission, ir::Permission::Rules(access) if access.rules.iter().any(|rule| rule.client.sni.is_some()))
    });
    let inspector = (is_permissive || checks_sni || logs_sni).then(tls_inspector);
    // Proxies send a ClientHello immediately. A client that sends nothing is not a proxy and may be
    // waiting for a server-first protocol such as MySQL or SMTP.
    let may_be_server_first = is_permissive && !chain.is_http();
    let listener = Listener {
        name: inbound.name.clone(),
        address: Some(wire::address(&inbound.address, inbound.port)),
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
    let collector = chain
        .tracing
        .iter()
        .map(|tracing| tracing.cluster.clone())
        .chain(access_log::clusters(&chain.logs));
    super::encode_listener(listener, &inbound.tags)
        .with_clusters(collector.chain([Arc::from(chain.cluster.as_str())]))
        .with_secrets(secrets)
}

fn filter_chains(inbound: &ir::Inbound) -> (Vec<FilterChain>, Vec<Arc<str>>) {
    let is_permissive = inbound.mtls == MtlsMode::Permissive;
    let filters = chain::filters(&inbound.chain, &inbound.address, is_permissive);
    let mut authorized = chain::permission_filters(&inbound.chain, &inbound.name);
    authorized.extend(filters.iter().cloned());
    let plain_chain = |chain_match| FilterChain {
        filter_chain_match: chain_match,
        filters: filters.clone(),
        ..FilterChain::default()
    };
    if inbound.mtls == MtlsMode::Off {
        let chain = FilterChain {
            filters: authorized,
            ..FilterChain::default()
        };
        return (vec![chain], Vec::new());
    }
    let tls = context::downstream_mesh(&inbound.chain.mesh, inbound.tls_limits.as_ref());
    let mtls_chain = |chain_match| FilterChain {
        filter_chain_match: chain_match,
        filters: authorized,
        transport_socket: Some(tls.socket),
        transport_socket_connect_timeout: wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS),
        ..FilterChain::default()
    };
    let chains = match inbound.mtls {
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
