//! Envoy resources by hand.

use std::net::SocketAddr;
use std::sync::Arc;

use prost::{Message, Name};

use torii_ads::DesiredConfig;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType, EdsClusterConfig};
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::config_source::ConfigSourceSpecifier;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::health_check::{HealthChecker, TcpHealthCheck};
use torii_proto::envoy::config::core::v3::{
    Address, AggregatedConfigSource, ApiVersion, ConfigSource, ExtensionConfigSource, HeaderValue, HeaderValueOption, HealthCheck, SocketAddress,
    TypedExtensionConfig,
};
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as FilterConfig;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::Key;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::Fragment;
use torii_proto::envoy::config::route::v3::scoped_route_configuration::key::fragment::Type as KeyFragment;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, Route, RouteAction, RouteConfiguration, RouteMatch, ScopedRouteConfiguration, VirtualHost,
};
use torii_proto::envoy::extensions::filters::http::fault::v3::fault_abort::ErrorType;
use torii_proto::envoy::extensions::filters::http::fault::v3::{FaultAbort, HttpFault};
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpFilterConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::ConfigSpecifier as ScopedRoutesConfig;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::ScopeKeyBuilder;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::FragmentBuilder;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::fragment_builder::header_value_extractor::ExtractType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::fragment_builder::{
    HeaderValueExtractor, Type as FragmentType,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, Rds, ScopedRds, ScopedRoutes,
};
use torii_proto::envoy::extensions::health_check::event_sinks::file::v3::HealthCheckEventFileSink;
use torii_proto::envoy::google::protobuf::{Any, Duration, Struct, UInt32Value};
use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::envoy::service::runtime::v3::Runtime;
use torii_render::{XdsResource, XdsSnapshot, TypeUrl, XdsMessage};
use torii_resource::Revision;

pub(crate) type One = (TypeUrl, XdsResource);

fn one<M: XdsMessage>(name: &str, message: &M) -> One {
    (M::TYPE, XdsResource::new(name, message))
}

fn any<M: Message + Name>(message: &M) -> Any {
    Any {
        type_url: M::type_url(),
        value: message.encode_to_vec(),
    }
}

fn ads() -> ConfigSource {
    ConfigSource {
        resource_api_version: ApiVersion::V3.into(),
        config_source_specifier: Some(
            ConfigSourceSpecifier::Ads(AggregatedConfigSource::default()),
        ),
        ..ConfigSource::default()
    }
}

fn address(of: SocketAddr) -> Address {
    Address {
        address: Some(AddressKind::SocketAddress(SocketAddress {
            address: of.ip().to_string(),
            port_specifier: Some(PortSpecifier::PortValue(of.port().into())),
            ..SocketAddress::default()
        })),
    }
}

fn cluster_of(name: &str, kind: DiscoveryType, connect_timeout: i64) -> Cluster {
    Cluster {
        name: name.to_owned(),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(kind.into())),
        connect_timeout: Some(Duration {
            seconds: connect_timeout,
            nanos: 0,
        }),
        ..Cluster::default()
    }
}

/// An EDS cluster; the connect timeout tells versions apart. 0 is one that Envoy refuses.
pub(crate) fn cluster(name: &str, connect_timeout: i64) -> One {
    let mut cluster = cluster_of(name, DiscoveryType::Eds, connect_timeout);
    cluster.eds_cluster_config = Some(EdsClusterConfig {
        eds_config: Some(ads()),
        ..EdsClusterConfig::default()
    });
    one(name, &cluster)
}

/// The same with health checks that write what they find to this file.
pub(crate) fn checked_cluster(name: &str, log: &str) -> One {
    let second = Some(Duration {
        seconds: 1,
        nanos: 0,
    });
    let sink = HealthCheckEventFileSink {
        event_log_path: log.to_owned(),
    };
    let check = HealthCheck {
        timeout: second,
        interval: second,
        unhealthy_threshold: Some(UInt32Value { value: 1 }),
        healthy_threshold: Some(UInt32Value { value: 1 }),
        health_checker: Some(HealthChecker::TcpHealthCheck(TcpHealthCheck::default())),
        event_logger: vec![TypedExtensionConfig {
            name: "log".to_owned(),
            typed_config: Some(any(&sink)),
        }],
        ..HealthCheck::default()
    };
    let (_, part) = cluster(name, 5);
    let mut cluster = Cluster::decode(part.body).expect("a cluster");
    cluster.health_checks.push(check);
    one(name, &cluster)
}

/// An EDS cluster that says nothing about where its endpoints come from: Envoy reads it, and refuses it by name.
pub(crate) fn cluster_without_source(name: &str) -> One {
    one(name, &cluster_of(name, DiscoveryType::Eds, 1))
}

/// A cluster that is warm when DNS has answered, whatever it said.
pub(crate) fn dns_cluster(name: &str, host: &str) -> One {
    let mut cluster = cluster_of(name, DiscoveryType::StrictDns, 1);
    let mut endpoint = endpoint_of(SocketAddr::from(([127, 0, 0, 1], 1)));
    if let Some(HostIdentifier::Endpoint(one)) = &mut endpoint.host_identifier
        && let Some(Address {
            address: Some(AddressKind::SocketAddress(socket)),
        }) = &mut one.address
    {
        host.clone_into(&mut socket.address);
    }
    cluster.load_assignment = Some(assignment(name, vec![endpoint]));
    one(name, &cluster)
}

fn endpoint_of(at: SocketAddr) -> LbEndpoint {
    let endpoint = Endpoint {
        address: Some(address(at)),
        ..Endpoint::default()
    };
    LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(endpoint)),
        ..LbEndpoint::default()
    }
}

fn assignment(name: &str, lb_endpoints: Vec<LbEndpoint>) -> ClusterLoadAssignment {
    ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        endpoints: vec![LocalityLbEndpoints {
            lb_endpoints,
            ..LocalityLbEndpoints::default()
        }],
        ..ClusterLoadAssignment::default()
    }
}

pub(crate) fn endpoints(name: &str, at: SocketAddr) -> One {
    one(name, &assignment(name, vec![endpoint_of(at)]))
}

pub(crate) fn listener(name: &str, at: SocketAddr, route: &str) -> One {
    let (of, part) = listener_with(name, at, rds(route), Vec::new());
    (of, part.with_routes([Arc::from(route)]))
}

fn rds(route: &str) -> RouteSpecifier {
    RouteSpecifier::Rds(Rds {
        config_source: Some(ads()),
        route_config_name: route.to_owned(),
    })
}

/// A listener whose tables are found by the name of the host.
pub(crate) fn scoped_listener(name: &str, at: SocketAddr) -> One {
    let host = HeaderValueExtractor {
        name: ":authority".to_owned(),
        element_separator: ":".to_owned(),
        extract_type: Some(ExtractType::Index(0)),
    };
    let fragment = FragmentBuilder {
        r#type: Some(FragmentType::HeaderValueExtractor(host)),
    };
    let scoped = ScopedRoutes {
        name: "hosts".to_owned(),
        scope_key_builder: Some(ScopeKeyBuilder {
            fragments: vec![fragment],
        }),
        rds_config_source: Some(ads()),
        config_specifier: Some(ScopedRoutesConfig::ScopedRds(ScopedRds {
            scoped_rds_config_source: Some(ads()),
            ..ScopedRds::default()
        })),
    };
    let (of, part) = listener_with(name, at, RouteSpecifier::ScopedRoutes(scoped), Vec::new());
    (of, part.with_scopes(true))
}

/// The host `name` has the table of the same name.
pub(crate) fn scope(name: &str) -> One {
    let key = Fragment {
        r#type: Some(KeyFragment::StringKey(name.to_owned())),
    };
    let message = ScopedRouteConfiguration {
        name: name.to_owned(),
        route_configuration_name: name.to_owned(),
        key: Some(Key {
            fragments: vec![key],
        }),
        ..ScopedRouteConfiguration::default()
    };
    let (of, part) = one(name, &message);
    (of, part.with_routes([Arc::from(name)]))
}

/// A listener with a filter whose configuration comes by itself.
pub(crate) fn listener_with_extension(
    name: &str,
    at: SocketAddr,
    route: &str,
    extension: &str,
) -> One {
    let source = ExtensionConfigSource {
        config_source: Some(ads()),
        type_urls: vec![HttpFault::type_url()],
        ..ExtensionConfigSource::default()
    };
    let filter = HttpFilter {
        name: extension.to_owned(),
        config_type: Some(HttpFilterConfig::ConfigDiscovery(source)),
        ..HttpFilter::default()
    };
    let (of, part) = listener_with(name, at, rds(route), vec![filter]);
    let part = part.with_routes([Arc::from(route)]);
    (of, part.with_extensions([Arc::from(extension)]))
}

/// A filter that answers every request with this status.
pub(crate) fn extension(name: &str, status: u32) -> One {
    let all = FractionalPercent {
        numerator: 100,
        ..FractionalPercent::default()
    };
    let abort = FaultAbort {
        percentage: Some(all),
        error_type: Some(ErrorType::HttpStatus(status)),
        ..FaultAbort::default()
    };
    let fault = HttpFault {
        abort: Some(abort),
        ..HttpFault::default()
    };
    one(
        name,
        &TypedExtensionConfig {
            name: name.to_owned(),
            typed_config: Some(any(&fault)),
        },
    )
}

fn listener_with(
    name: &str,
    at: SocketAddr,
    routes: RouteSpecifier,
    mut filters: Vec<HttpFilter>,
) -> One {
    filters.push(HttpFilter {
        name: "envoy.filters.http.router".to_owned(),
        config_type: Some(HttpFilterConfig::TypedConfig(any(&Router::default()))),
        ..HttpFilter::default()
    });
    let manager = HttpConnectionManager {
        stat_prefix: name.to_owned(),
        http_filters: filters,
        route_specifier: Some(routes),
        ..HttpConnectionManager::default()
    };
    let filter = Filter {
        name: "envoy.filters.network.http_connection_manager".to_owned(),
        config_type: Some(FilterConfig::TypedConfig(any(&manager))),
    };
    let chain = FilterChain {
        filters: vec![filter],
        ..FilterChain::default()
    };
    let message = Listener {
        name: name.to_owned(),
        address: Some(address(at)),
        filter_chains: vec![chain],
        ..Listener::default()
    };
    one(name, &message)
}

fn route_with(name: &str, header: &str, action: Action) -> RouteConfiguration {
    RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts: vec![host_with("*", header, action)],
        ..RouteConfiguration::default()
    }
}

/// A table of several hosts: domain, `x-version`, cluster.
pub(crate) fn hosts(name: &str, hosts: &[(&str, &str, &str)]) -> One {
    let virtual_hosts = hosts
        .iter()
        .map(|(domain, header, cluster)| host_with(domain, header, to(cluster)));
    let message = RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts: virtual_hosts.collect(),
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    let (of, part) = one(name, &message);
    let clusters = hosts.iter().map(|(_, _, cluster)| Arc::from(*cluster));
    (of, part.with_clusters(clusters))
}

fn to(cluster: &str) -> Action {
    Action::Route(RouteAction {
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        ..RouteAction::default()
    })
}

fn host_with(domain: &str, header: &str, action: Action) -> VirtualHost {
    let route = Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(action),
        response_headers_to_add: vec![HeaderValueOption {
            header: Some(HeaderValue {
                key: "x-version".to_owned(),
                value: header.to_owned(),
                ..HeaderValue::default()
            }),
            append_action: HeaderAppendAction::OverwriteIfExistsOrAdd.into(),
            ..HeaderValueOption::default()
        }],
        ..Route::default()
    };
    VirtualHost {
        name: domain.to_owned(),
        domains: vec![domain.to_owned()],
        routes: vec![route],
        ..VirtualHost::default()
    }
}

/// Everything to `cluster`, with the response header `x-version`.
pub(crate) fn route(name: &str, header: &str, cluster: &str) -> One {
    let (of, part) = one(name, &route_with(name, header, to(cluster)));
    (of, part.with_clusters([Arc::from(cluster)]))
}

/// A route configuration that Envoy refuses: there is no such status.
pub(crate) fn bad_route(name: &str) -> One {
    let respond = DirectResponseAction {
        status: 10,
        ..DirectResponseAction::default()
    };
    one(
        name,
        &route_with(name, "bad", Action::DirectResponse(respond)),
    )
}

pub(crate) fn runtime() -> One {
    one(
        "gateway.listeners",
        &Runtime {
            name: "gateway.listeners".to_owned(),
            layer: Some(Struct::default()),
        },
    )
}

pub(crate) fn state(revision: u64, parts: &[One]) -> Arc<DesiredConfig> {
    let mut all = XdsSnapshot::new();
    for (of, part) in parts {
        all.insert(*of, part.clone());
    }
    Arc::new(DesiredConfig {
        revision: Revision(revision),
        parts: Arc::new(all),
    })
}
