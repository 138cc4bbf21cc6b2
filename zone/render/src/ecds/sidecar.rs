//! Converts sidecar listeners so that their routes and TCP proxy configurations are delivered over
//! RDS and ECDS.
//!
//! Envoy drains the connections of a filter chain that changes, which interrupts downloads,
//! WebSockets and database sessions. After the conversion, a change such as new weights affects
//! only new connections and requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, Rds,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::Any;

use crate::ecds::listener::{rewrite_filters, tcp_proxy_resource, with_body};
use crate::filters::permission;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::wire::view;
use crate::wire::{self, ecds_source, tag};

/// Converts a sidecar's snapshot to a form in which a change of destinations does not drain
/// connections.
pub fn split_sidecar_listeners(snapshot: &XdsSnapshot) -> XdsSnapshot {
    let mut output = snapshot.clone();
    for original in snapshot.of_type(TypeUrl::Listener) {
        for (type_url, resource) in split_listener(original).into_iter().flatten() {
            output.insert(type_url, resource);
        }
    }
    output
}

/// Splits a listener into the converted listener and its RDS and ECDS resources, whose names start
/// with the listener's name unless they are [shared](XdsResource::shared_routes). Returns `None` if
/// there is nothing to extract.
pub fn split_listener(original: &XdsResource) -> Option<Vec<(TypeUrl, Arc<XdsResource>)>> {
    let mut tcp_proxies = Vec::new();
    let mut route_configs = Vec::new();
    let mut for_draining = Vec::new();
    let body = rewrite_filters(original, |name, config| {
        if config.type_url == TcpProxy::type_url() {
            let tcp_proxy = tcp_proxy_resource(name, config, &original.clusters);
            insert_unique(&mut tcp_proxies, tcp_proxy)?;
            let source = ecds_source(TcpProxy::type_url());
            Some(ConfigType::ConfigDiscovery(source))
        } else if config.type_url == HttpConnectionManager::type_url() {
            // A chain with the RBAC filter denies every request if its routes do not configure the
            // filter. It therefore has its own name for them, which stays served after the filter
            // is removed.
            let authorized = format!("{name}:authorized");
            let has_filter = has_rbac_filter(&config);
            let name = if has_filter { &authorized } else { name };
            let name = original.shared_routes.as_deref().unwrap_or(name);
            let (config, route_config) = extract_routes(name, config)?;
            if !has_filter && configures_rbac(&route_config) {
                insert_unique(
                    &mut for_draining,
                    route_resource(&authorized, &route_config.body)?,
                )?;
            }
            insert_unique(&mut route_configs, route_config)?;
            Some(ConfigType::TypedConfig(config))
        } else {
            None
        }
    });
    let listener = with_body(original, body?, &[&*tcp_proxies, &*route_configs].concat());
    let names = |resources: &[Arc<XdsResource>]| -> Vec<Arc<str>> {
        resources
            .iter()
            .map(|resource| Arc::from(&*resource.name))
            .collect()
    };
    let extensions = original
        .extensions
        .iter()
        .cloned()
        .chain(names(&tcp_proxies));
    let routes = original.routes.iter().cloned().chain(names(&route_configs));
    let listener = listener.with_extensions(extensions).with_routes(routes);
    let tcp_proxies = tcp_proxies
        .into_iter()
        .map(|resource| (TypeUrl::ExtensionConfig, resource));
    let route_configs = route_configs
        .into_iter()
        .chain(for_draining)
        .map(|resource| (TypeUrl::Route, resource));
    let listener = (TypeUrl::Listener, Arc::new(listener));
    Some(
        [listener]
            .into_iter()
            .chain(tcp_proxies)
            .chain(route_configs)
            .collect(),
    )
}

fn has_rbac_filter(manager: &Any) -> bool {
    let mut filters = view::values(&manager.value, tag::manager::HTTP_FILTERS)
        .filter_map(|filter| HttpFilter::decode(filter).ok());
    filters.any(|filter| filter.name == permission::FILTER)
}

fn configures_rbac(routes: &XdsResource) -> bool {
    let head = view::decode_config_head(&routes.body);
    head.is_some_and(|head| {
        head.typed_per_filter_config
            .contains_key(permission::FILTER)
    })
}

/// Adds a resource to those of its listener. The TLS and plaintext chains yield identical
/// resources, which are added once. Returns `None` if a different resource has the same name.
fn insert_unique(resources: &mut Vec<Arc<XdsResource>>, resource: XdsResource) -> Option<()> {
    match resources
        .iter()
        .find(|existing| existing.name == resource.name)
    {
        Some(existing) => (**existing == resource).then_some(()),
        None => {
            resources.push(Arc::new(resource));
            Some(())
        }
    }
}

/// Replaces the inline routes of an HTTP connection manager with an RDS reference and returns both.
/// Returns `None` if it has no inline routes.
fn extract_routes(name: &str, config: Any) -> Option<(Any, XdsResource)> {
    let mut route_config = None;
    let value = view::splice(&config.value, tag::manager::ROUTE_CONFIG, |routes| {
        route_config = route_resource(name, routes);
        let rds = Rds {
            config_source: Some(wire::ads()),
            route_config_name: name.to_owned(),
        };
        let mut field = Vec::new();
        wire::append(&mut field, tag::manager::RDS, &rds.encode_to_vec());
        Some(field)
    })?;
    let config = Any {
        type_url: config.type_url,
        value,
    };
    Some((config, route_config?))
}

/// Builds an RDS resource from an encoded route configuration, renamed to `name`.
fn route_resource(name: &str, routes: &[u8]) -> Option<XdsResource> {
    let mut body = Vec::with_capacity(routes.len() + name.len());
    wire::append(&mut body, tag::table::NAME, name.as_bytes());
    body.extend(view::without(routes, &[tag::table::NAME]));
    let clusters = referenced_clusters(&RouteConfiguration::decode(routes).ok()?);
    Some(XdsResource::from_body(name, Bytes::from(body)).with_clusters(clusters))
}

/// Returns the clusters that the routes refer to.
fn referenced_clusters(routes: &RouteConfiguration) -> BTreeSet<Arc<str>> {
    let actions = routes
        .virtual_hosts
        .iter()
        .flat_map(|host| &host.routes)
        .filter_map(|route| match &route.action {
            Some(Action::Route(action)) => action.cluster_specifier.as_ref(),
            _ => None,
        });
    let names = actions.flat_map(|specifier| match specifier {
        ClusterSpecifier::Cluster(name) => vec![name],
        ClusterSpecifier::WeightedClusters(weighted) => weighted
            .clusters
            .iter()
            .map(|cluster| &cluster.name)
            .collect(),
        _ => Vec::new(),
    });
    names.map(|name| Arc::from(&**name)).collect()
}
