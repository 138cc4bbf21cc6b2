//! Renders the filter chains of a passthrough listener that a MeshPassthrough restricts.
//!
//! Envoy narrows the chains by port, address, server name and protocol in this order, and never
//! goes back. A connection that ends without a chain is closed.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;

use torii_ir::{PassthroughProtocol, PassthroughRule, PassthroughTarget};
use torii_proto::envoy::config::core::v3::DataSource;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType as ListenerFilterConfig;
use torii_proto::envoy::config::listener::v3::listener_filter_chain_match_predicate::{MatchSet, Rule};
use torii_proto::envoy::config::listener::v3::{
    Filter, FilterChain, FilterChainMatch, ListenerFilter, ListenerFilterChainMatchPredicate, filter,
};
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    RouteSpecifier, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, http_filter,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::v3::Int32Range;

use crate::sidecar::outbound::passthrough_chain::{cidr_range, tcp_proxy_chain};
use torii_render::tls::inspector::tls_inspector;
use torii_render::{stats, wire};

/// Body of the 503 response for a host that is not allowed. Clients may match on Kuma's text.
const DENIED_BODY: &str = "This response comes from Kuma Sidecar. No routes matched this domain - check configuration of your MeshPassthrough policy.\n";

/// The original destination clusters of one IP family.
#[derive(Clone, Copy, Debug)]
pub(super) struct PassthroughClusters<'a> {
    /// For TCP and HTTP/1.1.
    pub(super) plain: &'a str,
    pub(super) http2: &'a str,
}

/// What selects a filter chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChainKey<'a> {
    port: Option<u32>,
    network: Option<IpNet>,
    server_name: Option<&'a str>,
    /// Tcp, Tls or Http.
    protocol: PassthroughProtocol,
}

/// The allowed hosts of an HTTP chain, each with whether it uses HTTP/2.
type AllowedHosts<'a> = BTreeMap<&'a str, bool>;

/// Returns whether requests for the rule are forwarded over HTTP/2.
pub(super) fn uses_http2(rule: &PassthroughRule) -> bool {
    rule.protocol.is_http() && rule.protocol != PassthroughProtocol::Http
}

/// Builds the chains for the rules of one IP family.
pub(super) fn chains(
    rules: &[&PassthroughRule],
    clusters: PassthroughClusters<'_>,
) -> Vec<FilterChain> {
    let ports: BTreeSet<u32> = rules.iter().filter_map(|rule| rule.port).collect();
    let mut chains: BTreeMap<ChainKey<'_>, AllowedHosts<'_>> = BTreeMap::new();
    for rule in rules {
        let (network, domain) = match &rule.target {
            // Envoy treats a chain without addresses as one for /0, so both must have the same key.
            PassthroughTarget::Network(network) => {
                (Some(*network).filter(|net| net.prefix_len() > 0), "*")
            }
            PassthroughTarget::Domain(domain) => (None, &**domain),
        };
        let protocol = match rule.protocol {
            PassthroughProtocol::Mysql => PassthroughProtocol::Tcp,
            protocol if protocol.is_http() => PassthroughProtocol::Http,
            protocol => protocol,
        };
        // A rule for all ports is repeated for each port that has its own chains.
        let mut chain_ports = Vec::new();
        if rule.port.is_none() {
            chain_ports.extend(ports.iter().copied().map(Some));
        }
        chain_ports.push(rule.port);
        for port in chain_ports {
            let key = ChainKey {
                port,
                network,
                server_name: (protocol == PassthroughProtocol::Tls && domain != "*")
                    .then_some(domain),
                protocol,
            };
            let hosts = chains.entry(key).or_default();
            hosts.insert(domain, uses_http2(rule));
        }
    }
    let chains = chains.iter().map(|(key, hosts)| FilterChain {
        filter_chain_match: Some(chain_match(key)),
        ..match key.protocol {
            PassthroughProtocol::Http => http_chain(hosts, clusters),
            _ => tcp_proxy_chain(clusters.plain),
        }
    });
    chains.collect()
}

fn chain_match(key: &ChainKey<'_>) -> FilterChainMatch {
    let (transport, alpn): (_, &[&str]) = match key.protocol {
        PassthroughProtocol::Tls => ("tls", &[]),
        PassthroughProtocol::Http => ("raw_buffer", &["http/1.1", "h2c"]),
        _ => ("raw_buffer", &[]),
    };
    FilterChainMatch {
        destination_port: key.port.and_then(wire::uint32),
        prefix_ranges: key.network.map(cidr_range).into_iter().collect(),
        server_names: key.server_name.map(str::to_owned).into_iter().collect(),
        transport_protocol: transport.to_owned(),
        application_protocols: alpn.iter().map(|name| (*name).to_owned()).collect(),
        ..FilterChainMatch::default()
    }
}

fn http_chain(hosts: &AllowedHosts<'_>, clusters: PassthroughClusters<'_>) -> FilterChain {
    let allowed = hosts.iter().map(|(domain, http2)| {
        let cluster = if *http2 {
            clusters.http2
        } else {
            clusters.plain
        };
        let action = RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
            timeout: wire::millis(0),
            ..RouteAction::default()
        };
        virtual_host(domain, Action::Route(action))
    });
    let denied = (!hosts.contains_key("*")).then(|| {
        let response = DirectResponseAction {
            status: 503,
            body: Some(DataSource {
                specifier: Some(Specifier::InlineString(DENIED_BODY.to_owned())),
                ..DataSource::default()
            }),
            ..DirectResponseAction::default()
        };
        virtual_host("*", Action::DirectResponse(response))
    });
    let manager = HttpConnectionManager {
        stat_prefix: stats::name(clusters.plain),
        route_specifier: Some(RouteSpecifier::RouteConfig(RouteConfiguration {
            virtual_hosts: allowed.chain(denied).collect(),
            ignore_port_in_host_matching: true,
            validate_clusters: Some(BoolValue { value: false }),
            ..RouteConfiguration::default()
        })),
        http_filters: vec![HttpFilter {
            name: "envoy.filters.http.router".to_owned(),
            config_type: Some(http_filter::ConfigType::TypedConfig(wire::any(
                &Router::default(),
            ))),
            ..HttpFilter::default()
        }],
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    };
    FilterChain {
        filters: vec![Filter {
            name: "envoy.filters.network.http_connection_manager".to_owned(),
            config_type: Some(filter::ConfigType::TypedConfig(wire::any(&manager))),
        }],
        ..FilterChain::default()
    }
}

fn virtual_host(domain: &str, action: Action) -> VirtualHost {
    VirtualHost {
        name: domain.to_owned(),
        domains: vec![domain.to_owned()],
        routes: vec![Route {
            r#match: Some(RouteMatch {
                path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
                ..RouteMatch::default()
            }),
            action: Some(action),
            ..Route::default()
        }],
        ..VirtualHost::default()
    }
}

/// Builds the filters that detect TLS and HTTP.
///
/// They wait for the client's first bytes, even on connections that are then handed to the
/// listener of a mesh service. They therefore run only on the ports of the rules, and never on
/// those of a server-first protocol.
pub(super) fn listener_filters(rules: &[&PassthroughRule]) -> Vec<ListenerFilter> {
    let (server_first, inspected): (Vec<&PassthroughRule>, Vec<_>) = rules
        .iter()
        .partition(|rule| rule.protocol == PassthroughProtocol::Mysql);
    if inspected.is_empty() {
        return Vec::new();
    }
    let unlisted = inspected
        .iter()
        .all(|rule| rule.port.is_some())
        .then(|| any_of(port_ranges(&inspected)))
        .flatten()
        .map(|listed| Rule::NotMatch(Box::new(listed)));
    let disabled = any_of(port_ranges(&server_first).chain(unlisted));
    let empty_config = |name: &str, message: &str| ListenerFilter {
        name: format!("envoy.filters.listener.{name}"),
        config_type: Some(ListenerFilterConfig::TypedConfig(Any {
            type_url: format!(
                "type.googleapis.com/envoy.extensions.filters.listener.{name}.v3.{message}"
            ),
            value: Vec::new(),
        })),
        ..ListenerFilter::default()
    };
    let inspectors = [
        tls_inspector(),
        empty_config("http_inspector", "HttpInspector"),
    ]
    .map(|inspector| ListenerFilter {
        filter_disabled: disabled.clone(),
        ..inspector
    });
    // First, so that the inspectors see the original port.
    let original_dst = empty_config("original_dst", "OriginalDst");
    [original_dst].into_iter().chain(inspectors).collect()
}

fn port_ranges(rules: &[&PassthroughRule]) -> impl Iterator<Item = Rule> + use<> {
    let ports: BTreeSet<i32> = rules
        .iter()
        .filter_map(|rule| i32::try_from(rule.port?).ok())
        .collect();
    ports.into_iter().map(|start| {
        let end = start + 1;
        Rule::DestinationPortRange(Int32Range { start, end })
    })
}

/// Envoy requires at least two rules in a set.
fn any_of(rules: impl Iterator<Item = Rule>) -> Option<ListenerFilterChainMatchPredicate> {
    let predicate = |rule| ListenerFilterChainMatchPredicate { rule: Some(rule) };
    let mut rules: Vec<_> = rules.map(predicate).collect();
    if rules.len() < 2 {
        return rules.pop();
    }
    Some(predicate(Rule::OrMatch(MatchSet { rules })))
}
