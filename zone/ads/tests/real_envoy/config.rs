//! Builders of Envoy resources for tests.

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
use torii_proto::envoy::config::core::v3::health_check::{HealthChecker, HttpHealthCheck, TcpHealthCheck};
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
use torii_core::Revision;

pub(crate) type TypedResource = (TypeUrl, XdsResource);

fn typed<M: XdsMessage>(name: &str, message: &M) -> TypedResource {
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

fn address(addr: SocketAddr) -> Address {
    Address {
        address: Some(AddressKind::SocketAddress(SocketAddress {
            address: addr.ip().to_string(),
            port_specifier: Some(PortSpecifier::PortValue(addr.port().into())),
            ..SocketAddress::default()
        })),
    }
}

fn base_cluster(name: &str, kind: DiscoveryType, connect_timeout: i64) -> Cluster {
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

/// Builds an EDS cluster. A different connect timeout gives a different version. Envoy rejects a
/// timeout of 0.
pub(crate) fn cluster(name: &str, connect_timeout: i64) -> TypedResource {
    let mut cluster = base_cluster(name, DiscoveryType::Eds, connect_timeout);
    cluster.eds_cluster_config = Some(EdsClusterConfig {
        eds_config: Some(ads()),
        ..EdsClusterConfig::default()
    });
    typed(name, &cluster)
}

/// Builds an EDS cluster with health checks that log events to the file `log`.
pub(crate) fn health_checked_cluster(name: &str, log: &str) -> TypedResource {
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
    let (_, resource) = cluster(name, 5);
    let mut cluster = Cluster::decode(resource.body).expect("a cluster");
    cluster.health_checks.push(check);
    typed(name, &cluster)
}

/// Builds an EDS cluster without a config source. Envoy parses it and rejects it by name.
pub(crate) fn cluster_without_source(name: &str) -> TypedResource {
    typed(name, &base_cluster(name, DiscoveryType::Eds, 1))
}

/// Builds a cluster that is warm once DNS resolution finishes, even if it fails.
pub(crate) fn dns_cluster(name: &str, host: &str) -> TypedResource {
    let mut cluster = base_cluster(name, DiscoveryType::StrictDns, 1);
    let mut endpoint = lb_endpoint(SocketAddr::from(([127, 0, 0, 1], 1)));
    if let Some(HostIdentifier::Endpoint(inner)) = &mut endpoint.host_identifier
        && let Some(Address {
            address: Some(AddressKind::SocketAddress(socket)),
        }) = &mut inner.address
    {
        host.clone_into(&mut socket.address);
    }
    cluster.load_assignment = Some(assignment(name, vec![endpoint]));
    typed(name, &cluster)
}

/// Builds a cluster whose hostname is looked up at `server`, for minutes if it does not respond.
pub(crate) fn unanswered_dns_cluster(name: &str, server: SocketAddr) -> TypedResource {
    let (_, resource) = dns_cluster(name, "backend.test");
    let mut cluster = Cluster::decode(resource.body).expect("a cluster");
    // Field 1 of the message is `resolvers`.
    let mut value = Vec::new();
    prost::encoding::message::encode(1, &address(server), &mut value);
    let type_url =
        "type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig"
            .to_owned();
    cluster.typed_dns_resolver_config = Some(TypedExtensionConfig {
        name: "envoy.network.dns_resolver.cares".to_owned(),
        typed_config: Some(Any { type_url, value }),
    });
    typed(name, &cluster)
}

/// Builds an EDS cluster whose health check waits ten minutes for a response.
pub(crate) fn unanswered_check_cluster(name: &str) -> TypedResource {
    let (_, resource) = health_checked_cluster(name, "/dev/null");
    let mut cluster = Cluster::decode(resource.body).expect("a cluster");
    let check = &mut cluster.health_checks[0];
    check.timeout = Some(Duration {
        seconds: 600,
        nanos: 0,
    });
    check.health_checker = Some(HealthChecker::HttpHealthCheck(HttpHealthCheck {
        path: "/".to_owned(),
        ..HttpHealthCheck::default()
    }));
    typed(name, &cluster)
}

fn lb_endpoint(addr: SocketAddr) -> LbEndpoint {
    let endpoint = Endpoint {
        address: Some(address(addr)),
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

pub(crate) fn endpoints(name: &str, addr: SocketAddr) -> TypedResource {
    typed(name, &assignment(name, vec![lb_endpoint(addr)]))
}

pub(crate) fn listener(name: &str, addr: SocketAddr, route: &str) -> TypedResource {
    let (type_url, resource) = listener_with(name, addr, rds(route), Vec::new());
    (type_url, resource.with_routes([Arc::from(route)]))
}

fn rds(route: &str) -> RouteSpecifier {
    RouteSpecifier::Rds(Rds {
        config_source: Some(ads()),
        route_config_name: route.to_owned(),
    })
}

/// Builds a listener that selects its route configuration by hostname.
pub(crate) fn scoped_listener(name: &str, addr: SocketAddr) -> TypedResource {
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
    let (type_url, resource) =
        listener_with(name, addr, RouteSpecifier::ScopedRoutes(scoped), Vec::new());
    (type_url, resource.with_scopes(true))
}

/// Builds a scope that maps the host `name` to the route configuration of the same name.
pub(crate) fn scope(name: &str) -> TypedResource {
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
    let (type_url, resource) = typed(name, &message);
    (type_url, resource.with_routes([Arc::from(name)]))
}

/// Builds a listener with a filter that is configured through ECDS.
pub(crate) fn listener_with_extension(
    name: &str,
    addr: SocketAddr,
    route: &str,
    extension: &str,
) -> TypedResource {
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
    let (type_url, resource) = listener_with(name, addr, rds(route), vec![filter]);
    let resource = resource.with_routes([Arc::from(route)]);
    (type_url, resource.with_extensions([Arc::from(extension)]))
}

/// Builds a fault filter configuration that responds to every request with `status`.
pub(crate) fn extension(name: &str, status: u32) -> TypedResource {
    let always = FractionalPercent {
        numerator: 100,
        ..FractionalPercent::default()
    };
    let abort = FaultAbort {
        percentage: Some(always),
        error_type: Some(ErrorType::HttpStatus(status)),
        ..FaultAbort::default()
    };
    let fault = HttpFault {
        abort: Some(abort),
        ..HttpFault::default()
    };
    typed(
        name,
        &TypedExtensionConfig {
            name: name.to_owned(),
            typed_config: Some(any(&fault)),
        },
    )
}

fn listener_with(
    name: &str,
    addr: SocketAddr,
    routes: RouteSpecifier,
    mut filters: Vec<HttpFilter>,
) -> TypedResource {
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
        address: Some(address(addr)),
        filter_chains: vec![chain],
        ..Listener::default()
    };
    typed(name, &message)
}

fn route_with(name: &str, header: &str, action: Action) -> RouteConfiguration {
    RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts: vec![host_with("*", header, action)],
        ..RouteConfiguration::default()
    }
}

/// Builds a route configuration from `(domain, x-version, cluster)` entries.
pub(crate) fn hosts(name: &str, hosts: &[(&str, &str, &str)]) -> TypedResource {
    let virtual_hosts = hosts
        .iter()
        .map(|(domain, header, cluster)| host_with(domain, header, route_to(cluster)));
    let message = RouteConfiguration {
        name: name.to_owned(),
        virtual_hosts: virtual_hosts.collect(),
        ignore_port_in_host_matching: true,
        ..RouteConfiguration::default()
    };
    let (type_url, resource) = typed(name, &message);
    let clusters = hosts.iter().map(|(_, _, cluster)| Arc::from(*cluster));
    (type_url, resource.with_clusters(clusters))
}

fn route_to(cluster: &str) -> Action {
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

/// Builds a route configuration that sends everything to `cluster` and sets the response header
/// `x-version`.
pub(crate) fn route(name: &str, header: &str, cluster: &str) -> TypedResource {
    let (type_url, resource) = typed(name, &route_with(name, header, route_to(cluster)));
    (type_url, resource.with_clusters([Arc::from(cluster)]))
}

/// Builds a route configuration that Envoy rejects because of an invalid status code.
pub(crate) fn invalid_route(name: &str) -> TypedResource {
    let respond = DirectResponseAction {
        status: 10,
        ..DirectResponseAction::default()
    };
    typed(
        name,
        &route_with(name, "bad", Action::DirectResponse(respond)),
    )
}

pub(crate) fn runtime() -> TypedResource {
    typed(
        "gateway.listeners",
        &Runtime {
            name: "gateway.listeners".to_owned(),
            layer: Some(Struct::default()),
        },
    )
}

pub(crate) fn desired_config(revision: u64, resources: &[TypedResource]) -> Arc<DesiredConfig> {
    let mut snapshot = XdsSnapshot::new();
    for (type_url, resource) in resources {
        snapshot.insert(*type_url, resource.clone());
    }
    Arc::new(DesiredConfig {
        examination: None,
        revision: Revision(revision),
        local_revision: Revision::ZERO,
        snapshot: Arc::new(snapshot),
    })
}
