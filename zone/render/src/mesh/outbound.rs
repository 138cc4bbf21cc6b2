//! Renders an outbound of a sidecar, with inline routes (mesh-traffic §2.3, policies §4.9).

use prost::Message as _;

use torii_ir::{self as ir, Action, OutboundTraffic};
use torii_proto::envoy::config::core::v3::{HeaderValueOption, TrafficDirection};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::listener::v3::{FilterChain, Listener};
use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::BoolValue;

use super::{HTTP_FILTER, TCP_FILTER, network_filter};
use crate::filters::rate_limit;
use crate::gateway::{action, filter_chain, route, route_table};
use crate::policy::{access_log, retry};
use crate::wire::tag;
use crate::{DataplaneFeatures, PortReuse, TypeUrl, XdsResource, XdsResourceVersion};
use crate::{cluster, endpoint, header, route_match, stats, unsent, wire};

/// Renders the clusters with their endpoints, followed by the listener.
pub fn render(
    outbound: &ir::Outbound,
    features: &DataplaneFeatures,
) -> Vec<(TypeUrl, XdsResource)> {
    let system_ca = features.system_ca.as_deref().unwrap_or_default();
    let mut resources = Vec::new();
    for node in &outbound.clusters {
        let cluster = if node.is_pod {
            cluster::render_original_dst(&node.name, &node.cluster)
        } else {
            cluster::render(&node.name, &node.cluster, system_ca)
        };
        resources.push((TypeUrl::Cluster, cluster));
        if let Some(endpoints) = &node.endpoints {
            resources.push((TypeUrl::Endpoint, endpoint::render(&node.name, endpoints)));
        }
    }
    resources.push((TypeUrl::Listener, listener(outbound, features.port_reuse)));
    resources
}

fn listener(outbound: &ir::Outbound, port_reuse: PortReuse) -> XdsResource {
    let mut clusters: Vec<_> = access_log::clusters(&outbound.logs).collect();
    let mut shared_routes = None;
    let filter = match &outbound.traffic {
        OutboundTraffic::Http(http) => {
            shared_routes.clone_from(&http.shared_routes);
            clusters.extend(http.routes.iter().flat_map(route_table::clusters).cloned());
            clusters.extend(http.tracing.iter().map(|tracing| tracing.cluster.clone()));
            network_filter(HTTP_FILTER, &manager(outbound, http))
        }
        OutboundTraffic::Tcp(tcp) => {
            let backends = tcp.backends.iter();
            clusters.extend(backends.filter_map(|backend| backend.target.valid_cluster().cloned()));
            network_filter(TCP_FILTER, &tcp_proxy(outbound, tcp))
        }
    };
    let listener = Listener {
        name: outbound.name.clone(),
        address: Some(wire::address(&outbound.address, outbound.port)),
        traffic_direction: TrafficDirection::Outbound as i32,
        enable_reuse_port: Some(BoolValue {
            value: port_reuse != PortReuse::Never,
        }),
        bind_to_port: outbound.transparent.then_some(BoolValue { value: false }),
        filter_chains: vec![FilterChain {
            filters: vec![filter],
            ..FilterChain::default()
        }],
        ..Listener::default()
    };
    XdsResource {
        shared_routes,
        ..super::encode_listener(listener, &outbound.tags).with_clusters(clusters)
    }
}

fn tcp_proxy(outbound: &ir::Outbound, tcp: &ir::TcpRoute) -> TcpProxy {
    let backends = tcp.backends.iter();
    let weights: Vec<_> = backends
        .map(|backend| (backend.target.cluster(), backend.weight))
        .collect();
    let attempts = tcp.max_connect_attempts.as_ref();
    TcpProxy {
        stat_prefix: stats::name(&outbound.service),
        cluster_specifier: Some(filter_chain::cluster_specifier(&weights)),
        access_log: outbound.logs.iter().map(access_log::logger).collect(),
        max_connect_attempts: attempts.and_then(|attempts| wire::uint32(attempts.value)),
        idle_timeout: Some(wire::duration(tcp.idle_timeout.value)),
        ..TcpProxy::default()
    }
}

fn manager(outbound: &ir::Outbound, http: &ir::HttpOutbound) -> HttpConnectionManager {
    let stats = http.grpc.then(super::grpc_stats);
    // Present wherever a RateLimit could apply, because adding the filter later would drain the
    // listener's connections.
    let limit = http.external.then(rate_limit::filter);
    HttpConnectionManager {
        stat_prefix: stats::name(&outbound.service),
        normalize_path: http.normalizes_path.then_some(BoolValue { value: true }),
        http_filters: stats
            .into_iter()
            .chain(limit)
            .chain([super::router()])
            .collect(),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(outbound, http))),
        ..super::manager(
            &outbound.address,
            http.idle_timeout.value,
            http.request_headers_timeout.as_ref(),
            &outbound.logs,
            http.tracing.as_ref(),
        )
    }
}

fn routes(outbound: &ir::Outbound, http: &ir::HttpOutbound) -> RouteConfiguration {
    let common_retry = http.common_retry.as_ref();
    let safe_methods = common_retry.is_some_and(|retry| retry.safe_methods);
    let mut host = VirtualHost {
        name: outbound.service.clone(),
        domains: vec!["*".to_owned()],
        retry_policy: common_retry.map(retry::policy),
        ..VirtualHost::default()
    };
    for (index, node) in http.routes.iter().enumerate() {
        let mut message = route::without_match(&node.rule, |forward| {
            let weights = forward.backends.iter().map(|backend| backend.weight);
            action::for_any_proxy(forward, weights, host.retry_policy.as_ref())
        });
        message.name = access_log::required_route_name(&outbound.logs, index);
        let action = &node.rule.action;
        if safe_methods
            && matches!(action, Action::Forward(_))
            && retry::MethodRetry::of(action) != Some(retry::MethodRetry::Safe)
        {
            message
                .request_headers_to_add
                .push(retry::override_header());
        }
        if let Some(limit) = &http.rate_limit {
            let config = wire::any(&rate_limit::config(limit));
            message
                .typed_per_filter_config
                .insert(rate_limit::FILTER.to_owned(), config);
        }
        for (path, rewrite) in route_match::paths(node) {
            // Kuma sorts the conditions on headers only for gateways.
            let conditions = route_match::with_header_order(&node.matcher, path, |_| 0);
            route::set_match(conditions, rewrite.as_ref(), &mut message);
            host.routes.push(message.clone());
        }
    }
    if safe_methods {
        retry::MethodRetry::Safe.add_to(&mut host);
    }
    RouteConfiguration {
        name: format!("outbound:{}", outbound.service),
        virtual_hosts: vec![host],
        request_headers_to_add: vec![tags_header(&http.tags_header)],
        response_headers_to_remove: vec![unsent::HEADER.to_owned()],
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
}

fn tags_header(tags: &str) -> HeaderValueOption {
    header::option(
        ir::header::TAGS,
        tags,
        HeaderAppendAction::OverwriteIfExistsOrAdd,
    )
}

/// Returns the unpatched route configuration of an outbound as it is rendered with another
/// [tags header](ir::HttpOutbound::tags_header).
pub fn with_tags_header(routes: &XdsResource, tags: &str) -> XdsResource {
    let header = |_: &_| Some(tags_header(tags).encode_to_vec());
    let body = wire::rewrite_fields(&routes.body, &[tag::table::REQUEST_HEADERS_TO_ADD], header);
    let mut tagged = routes.clone();
    if let Some(mut body) = body {
        body.shrink_to_fit();
        (tagged.version, tagged.body) = (XdsResourceVersion::from_body(&body), body.into());
    }
    tagged
}
