//! The names of the mesh, for the program that answers the DNS questions of applications (names §1, §2.1).

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};

use serde::Serialize;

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

use crate::dp_features::DnsMode;
use crate::gateway::route;
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::wire;

/// Names by which data plane programs know the listeners.
const CONFIGURATION: &str = "_kuma:dynamicconfig";
/// Name of the route configuration that has the names, in the form in which a proxy is sent it.
pub const NAMES_TABLE: &str = "_kuma:dynamicconfig:*";
const DNS: &str = "kuma:dns";
/// Seconds for which an answer may be remembered.
const TTL: u32 = 30;
const PATH: &str = "/dns";
/// Envoy refuses longer answers than it was told to expect, and the listener with them.
const LEAST_LIMIT: usize = 4_096;

/// The virtual address of each name, and its IPv6 address where applications are redirected there too.
pub(crate) type Records<'a> = BTreeMap<&'a str, (Ipv4Addr, Option<Ipv6Addr>)>;

/// The listener through which the program learns the names. Without any it says so: a program that hears nothing keeps what it
/// has, and waits with its start.
pub(crate) fn part(resolver: &DnsMode, records: &Records<'_>) -> XdsResource {
    match resolver {
        DnsMode::Socket(path) => configuration(path, &document(records)),
        DnsMode::Port(port) => dns(*port, records),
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

fn document(records: &Records<'_>) -> String {
    let records = records.iter().map(|(name, addresses)| Record {
        name,
        ips: texts(*addresses),
    });
    let document = Document {
        records: records.collect(),
        ttl: TTL,
    };
    // Texts and numbers: that cannot fail.
    serde_json::to_string(&document).unwrap_or_default()
}

fn texts((v4, v6): (Ipv4Addr, Option<Ipv6Addr>)) -> Vec<String> {
    let v6 = v6.map(|v6| match v6.segments() {
        // In groups of hexadecimals: whoever looks for a dot takes the usual form for IPv4.
        [0, 0, 0, 0, 0, 0xffff, first, second] => format!("::ffff:{first:x}:{second:x}"),
        _ => v6.to_string(),
    });
    [v4.to_string()].into_iter().chain(v6).collect()
}

/// The names as a document at a Unix socket, for programs that ask again and again whether it is another.
fn configuration(path: &str, document: &str) -> XdsResource {
    let tag = XdsResourceVersion::of(document.as_bytes());
    let known = HeaderMatcher {
        name: "if-none-match".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(tag.to_string())),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    };
    let body = DataSource {
        specifier: Some(Specifier::InlineString(document.to_owned())),
        ..DataSource::default()
    };
    let answer = |headers, status, body| Route {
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
    let whole = Route {
        response_headers_to_add: vec![route::header("etag", tag.as_str(), overwrite)],
        ..answer(Vec::new(), 200, Some(body))
    };
    let longest = u32::try_from(document.len().max(LEAST_LIMIT)).unwrap_or(u32::MAX);
    let routes = RouteConfiguration {
        name: CONFIGURATION.to_owned(),
        virtual_hosts: vec![VirtualHost {
            name: CONFIGURATION.to_owned(),
            domains: vec!["*".to_owned()],
            routes: vec![answer(vec![known], 304, None), whole],
            ..VirtualHost::default()
        }],
        max_direct_response_body_size_bytes: wire::number(longest),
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
        name: CONFIGURATION.to_owned(),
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
    XdsResource::new(CONFIGURATION, &listener)
}

/// The names as a DNS server, for programs that pass questions on. What it does not know they ask elsewhere.
fn dns(port: u32, records: &Records<'_>) -> XdsResource {
    let domains = records.iter().map(|(name, addresses)| DnsVirtualDomain {
        name: (*name).to_owned(),
        endpoint: Some(DnsEndpoint {
            endpoint_config: Some(EndpointConfig::AddressList(AddressList {
                address: texts(*addresses),
            })),
        }),
        answer_ttl: Some(Duration {
            seconds: i64::from(TTL),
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
        name: DNS.to_owned(),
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
    XdsResource::new(DNS, &listener)
}
