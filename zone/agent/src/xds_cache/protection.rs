//! Decides whether an older version of a listener admits a client that a newer one would not.

use prost::Message as _;

use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, FilterChainMatch, Listener};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, http_filter};
use torii_proto::envoy::service::discovery::v3::Resource;

/// The packages of Envoy's network and HTTP filters that authenticate or authorize. The first is
/// that of the slot of the edge policies.
const ACCESS_CONTROL: [&str; 7] = [
    ".filter_chain.",
    ".rbac.",
    ".ext_authz.",
    ".jwt_authn.",
    ".basic_auth.",
    ".api_key_auth.",
    ".oauth2.",
];

/// The parts of a filter chain that decide who gets where.
#[derive(PartialEq)]
struct Protection {
    matches: Option<FilterChainMatch>,
    tls: Option<TransportSocket>,
    /// Network filters, except for HTTP connection managers. A TCP proxy names its backends.
    network_filters: Vec<Filter>,
    http_filters: Vec<http_filter::ConfigType>,
    /// Decides which address the address rules see.
    trusted_hops: u32,
    /// The zone keeps only the route tables of the newer version up to date.
    routes: Option<RouteSpecifier>,
}

/// Returns whether `newer` has each filter chain of `older`, with the same protection, on the same
/// addresses. Returns `false` if either cannot be decoded.
pub(super) fn is_as_protected(older: &Resource, newer: &Resource) -> bool {
    let (Some(older), Some(newer)) = (decode(older), decode(newer)) else {
        return false;
    };
    let chains = |listener: &Listener| -> Option<Vec<Protection>> {
        let all = listener
            .filter_chains
            .iter()
            .chain(&listener.default_filter_chain);
        all.map(protection).collect()
    };
    older.address == newer.address
        && older.additional_addresses == newer.additional_addresses
        // The PROXY protocol lets a client state its address.
        && older.listener_filters.iter().all(|filter| newer.listener_filters.contains(filter))
        && older.filter_chain_matcher == newer.filter_chain_matcher
        && chains(&older)
            .zip(chains(&newer))
            .is_some_and(|(older, newer)| older.iter().all(|chain| newer.contains(chain)))
}

/// Returns whether two versions of a listener differ at most in access logs, tracing and the timeouts of
/// clients. Returns `false` if either cannot be decoded.
pub(super) fn has_same_effect(older: &Resource, newer: &Resource) -> bool {
    let (Some(older), Some(newer)) = (decode(older), decode(newer)) else {
        return false;
    };
    older.filter_chains.len() == newer.filter_chains.len()
        && without_settings(older) == without_settings(newer)
}

fn without_settings(mut listener: Listener) -> Listener {
    listener.access_log.clear();
    let chains = listener
        .filter_chains
        .iter_mut()
        .chain(&mut listener.default_filter_chain);
    for filter in chains.flat_map(|chain| &mut chain.filters) {
        if let Some(ConfigType::TypedConfig(any)) = &mut filter.config_type
            && any.type_url.ends_with(".HttpConnectionManager")
            && let Ok(mut manager) = HttpConnectionManager::decode(&any.value[..])
        {
            manager.access_log.clear();
            manager.tracing = None;
            manager.request_timeout = None;
            manager.request_headers_timeout = None;
            manager.stream_idle_timeout = None;
            if let Some(options) = &mut manager.common_http_protocol_options {
                options.idle_timeout = None;
            }
            any.value = manager.encode_to_vec();
        }
    }
    listener
}

fn decode(resource: &Resource) -> Option<Listener> {
    Listener::decode(&resource.resource.as_ref()?.value[..]).ok()
}

fn protection(chain: &FilterChain) -> Option<Protection> {
    let mut protection = Protection {
        matches: chain.filter_chain_match.clone(),
        tls: chain.transport_socket.clone(),
        network_filters: Vec::new(),
        http_filters: Vec::new(),
        trusted_hops: 0,
        routes: None,
    };
    for filter in &chain.filters {
        match &filter.config_type {
            Some(ConfigType::TypedConfig(any))
                if any.type_url.ends_with(".HttpConnectionManager") =>
            {
                let manager = HttpConnectionManager::decode(&any.value[..]).ok()?;
                let configs = manager
                    .http_filters
                    .into_iter()
                    .filter_map(|filter| filter.config_type);
                protection.http_filters = configs.filter(controls_access).collect();
                protection.trusted_hops = manager.xff_num_trusted_hops;
                protection.routes = manager.route_specifier;
            }
            _ => protection.network_filters.push(filter.clone()),
        }
    }
    Some(protection)
}

fn controls_access(config: &http_filter::ConfigType) -> bool {
    let is_listed = |type_url: &String| {
        ACCESS_CONTROL
            .iter()
            .any(|package| type_url.contains(package))
    };
    match config {
        http_filter::ConfigType::TypedConfig(any) => is_listed(&any.type_url),
        http_filter::ConfigType::ConfigDiscovery(source) => source.type_urls.iter().any(is_listed),
    }
}
