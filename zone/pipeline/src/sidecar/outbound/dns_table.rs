//! Renders the listener that publishes mesh hostnames to the data plane agent's DNS proxy
//! (names §1, §2.1).

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use serde::Serialize;

use torii_index::SidecarView;
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::socket_address::Protocol;
use torii_proto::envoy::config::core::v3::{Address, DataSource, Pipe, TrafficDirection};
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::listener_filter::ConfigType as ListenerConfig;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener, ListenerFilter};
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, HeaderMatcher, Route, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::data::dns::v3::DnsTable;
use torii_proto::envoy::data::dns::v3::dns_table::dns_endpoint::EndpointConfig;
use torii_proto::envoy::data::dns::v3::dns_table::{AddressList, DnsEndpoint, DnsVirtualDomain};
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::extensions::filters::udp::dns_filter::v3::DnsFilterConfig;
use torii_proto::envoy::extensions::filters::udp::dns_filter::v3::dns_filter_config::ServerContextConfig;
use torii_proto::envoy::extensions::filters::udp::dns_filter::v3::dns_filter_config::server_context_config::ConfigSource;
use torii_proto::envoy::google::protobuf::{BoolValue, Duration};
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use torii_render::header;
use torii_render::wire;
use torii_render::{DataplaneFeatures, DnsMode};
use torii_render::{XdsResource, XdsResourceVersion};
use torii_translate::outbound::is_dual_stack;

/// Listener names that data plane agents expect.
const DYNAMIC_CONFIG_LISTENER: &str = "_kuma:dynamicconfig";
const DNS_LISTENER: &str = "kuma:dns";
/// TTL of DNS answers, in seconds.
const TTL_SECS: u32 = 30;
const PATH: &str = "/dns";
/// Minimum value of `max_direct_response_body_size_bytes`. Envoy rejects the listener if a direct
/// response exceeds that limit.
const MIN_BODY_LIMIT_BYTES: usize = 4_096;

/// Maps each hostname to its VIP, and to its IPv6 VIP if IPv6 is redirected.
pub(crate) type Records<'a> = BTreeMap<&'a str, (Ipv4Addr, Option<Ipv6Addr>)>;

/// Returns the hostnames that a sidecar's application can resolve.
pub(crate) fn records<'a>(view: &'a SidecarView, features: &DataplaneFeatures) -> Records<'a> {
    let redirection = view.proxy.transparent_proxying();
    let ipv6 = redirection.is_some_and(|ports| is_dual_stack(ports, features.ipv6));
    let mut records = Records::new();
    for vip in view.outbound.iter().flat_map(|client| client.vips()) {
        let Some(v4) = vip.addresses.first() else {
            continue;
        };
        // A hostname without an IPv6 VIP gets its IPv4-mapped address.
        let vip_v6 = view.vip_cidrs.advertised_v6(*v4);
        let v6 = ipv6.then(|| vip_v6.unwrap_or_else(|| v4.to_ipv6_mapped()));
        records.extend(vip.names.iter().map(|name| (&**name, (*v4, v6))));
    }
    records
}

/// Builds the listener from which the agent gets the hostnames. It is built even for an empty
/// table, because an agent that gets no response keeps its old table or delays its startup.
pub(crate) fn build(mode: &DnsMode, records: &Records<'_>) -> XdsResource {
    match mode {
        DnsMode::Socket(path) => dynamic_config_listener(path, &records_to_json(records)),
        DnsMode::Port(port) => dns_listener(*port, records),
    }
}

#[derive(Serialize)]
struct Document<'a> {
    records: Vec<Record<'a>>,
    ttl: u32,
}

#[derive(Serialize)]
struct Record<'a> {
    name: &'a str,
    ips: Vec<String>,
}

fn records_to_json(records: &Records<'_>) -> String {
    let records = records.iter().map(|(name, addresses)| Record {
        name,
        ips: format_addresses(*addresses),
    });
    let document = Document {
        records: records.collect(),
        ttl: TTL_SECS,
    };
    // Serializing strings and numbers cannot fail.
    serde_json::to_string(&document).unwrap_or_default()
}

fn format_addresses((v4, v6): (Ipv4Addr, Option<Ipv6Addr>)) -> Vec<String> {
    let v6 = v6.map(|v6| match v6.segments() {
        // Use hex groups, because consumers that look for a dot would mistake the usual dotted form
        // for IPv4.
        [0, 0, 0, 0, 0, 0xffff, first, second] => format!("::ffff:{first:x}:{second:x}"),
        _ => v6.to_string(),
    });
    [v4.to_string()].into_iter().chain(v6).collect()
}

/// Builds a listener that serves the table as JSON on a Unix socket. It supports `ETag`, because
/// agents poll it.
fn dynamic_config_listener(path: &str, document: &str) -> XdsResource {
    let etag = XdsResourceVersion::from_body(document.as_bytes());
    let if_none_match = HeaderMatcher {
        name: "if-none-match".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(etag.to_string())),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    };
    let body = DataSource {
        specifier: Some(Specifier::InlineString(document.to_owned())),
        ..DataSource::default()
    };
    let direct_response = |headers, status, body| Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Path(PATH.to_owned())),
            headers,
            ..RouteMatch::default()
        }),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status,
            body,
            ..DirectResponseAction::default()
        })),
        ..Route::default()
    };
    let overwrite = HeaderAppendAction::OverwriteIfExistsOrAdd;
    let full_response = Route {
        response_headers_to_add: vec![header::option("etag", etag.as_str(), overwrite)],
        ..direct_response(Vec::new(), 200, Some(body))
    };
    let body_limit = u32::try_from(document.len().max(MIN_BODY_LIMIT_BYTES)).unwrap_or(u32::MAX);
    let routes = RouteConfiguration {
        name: DYNAMIC_CONFIG_LISTENER.to_owned(),
        virtual_hosts: vec![VirtualHost {
            name: DYNAMIC_CONFIG_LISTENER.to_owned(),
            domains: vec!["*".to_owned()],
            routes: vec![
                direct_response(vec![if_none_match], 304, None),
                full_response,
            ],
            ..VirtualHost::default()
        }],
        max_direct_response_body_size_bytes: wire::uint32(body_limit),
        ..RouteConfiguration::default()
    };
    let manager = HttpConnectionManager {
        stat_prefix: "_kuma_dynamicconfig".to_owned(),
        http_filters: vec![HttpFilter {
            name: "envoy.filters.http.router".to_owned(),
            config_type: Some(HttpConfig::TypedConfig(wire::any(&Router::default()))),
            ..HttpFilter::default()
        }],
        route_specifier: Some(RouteSpecifier::RouteConfig(routes)),
        ..HttpConnectionManager::default()
    };
    let listener = Listener {
        name: DYNAMIC_CONFIG_LISTENER.to_owned(),
        address: Some(Address {
            address: Some(AddressKind::Pipe(Pipe {
                path: path.to_owned(),
                ..Pipe::default()
            })),
        }),
        filter_chains: vec![FilterChain {
            filters: vec![Filter {
                name: "envoy.filters.network.http_connection_manager".to_owned(),
                config_type: Some(ConfigType::TypedConfig(wire::any(&manager))),
            }],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    XdsResource::new(DYNAMIC_CONFIG_LISTENER, &listener)
}

/// Builds a DNS listener for agents that forward queries to Envoy. The agent sends queries for
/// unknown names upstream.
fn dns_listener(port: u32, records: &Records<'_>) -> XdsResource {
    let domains = records.iter().map(|(name, addresses)| DnsVirtualDomain {
        name: (*name).to_owned(),
        endpoint: Some(DnsEndpoint {
            endpoint_config: Some(EndpointConfig::AddressList(AddressList {
                address: format_addresses(*addresses),
            })),
        }),
        answer_ttl: Some(Duration {
            seconds: i64::from(TTL_SECS),
            nanos: 0,
        }),
    });
    let config = DnsFilterConfig {
        stat_prefix: "kuma_dns".to_owned(),
        server_config: Some(ServerContextConfig {
            config_source: Some(ConfigSource::InlineDnsTable(DnsTable {
                virtual_domains: domains.collect(),
                ..DnsTable::default()
            })),
        }),
        ..DnsFilterConfig::default()
    };
    let mut address = wire::address("127.0.0.1", port);
    if let Some(AddressKind::SocketAddress(socket)) = &mut address.address {
        socket.protocol = Protocol::Udp as i32;
    }
    let listener = Listener {
        name: DNS_LISTENER.to_owned(),
        address: Some(address),
        traffic_direction: TrafficDirection::Inbound as i32,
        enable_reuse_port: Some(BoolValue { value: true }),
        listener_filters: vec![ListenerFilter {
            name: "envoy.filters.udp.dns_filter".to_owned(),
            config_type: Some(ListenerConfig::TypedConfig(wire::any(&config))),
            ..ListenerFilter::default()
        }],
        ..Listener::default()
    };
    XdsResource::new(DNS_LISTENER, &listener)
}
