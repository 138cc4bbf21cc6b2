//! Listeners of a proxy beside an application whose routes and destinations come by themselves (RDS, ECDS).
//!
//! Envoy ends the connections of a filter chain that is changed, and with them downloads, WebSockets and sessions with databases.
//! With these, new weights are for new connections and requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, Rds,
};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::Any;

use crate::ecds::listener::{by_itself, filters_changed, rest, sending};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::wire;

/// `HttpConnectionManager.rds`
const RDS: u32 = 3;
/// `HttpConnectionManager.route_config`
const ROUTE_CONFIG: u32 = 4;
/// `RouteConfiguration.name`
const NAME: u32 = 1;

/// The parts of a proxy beside an application, in a form that keeps connections when only their destinations change.
pub fn lasting_sidecar(parts: &XdsSnapshot) -> XdsSnapshot {
    let mut all = parts.clone();
    for whole in parts.of_type(TypeUrl::Listener) {
        for (of, part) in divided(whole).into_iter().flatten() {
            all.insert(of, part);
        }
    }
    all
}

/// A listener in that form, and what comes by itself for it: their names begin with the listener's. None when nothing does.
pub(crate) fn divided(whole: &XdsResource) -> Option<Vec<(TypeUrl, Arc<XdsResource>)>> {
    let (mut targets, mut tables) = (Vec::new(), Vec::new());
    let body = filters_changed(whole, |name, config| {
        if config.type_url == TcpProxy::type_url() {
            let target = sending(name, config, &whole.clusters);
            put(&mut targets, target)?;
            let source = by_itself(TcpProxy::type_url());
            Some(ConfigType::ConfigDiscovery(source))
        } else if config.type_url == HttpConnectionManager::type_url() {
            let (config, table) = apart(name, config)?;
            put(&mut tables, table)?;
            Some(ConfigType::TypedConfig(config))
        } else {
            None
        }
    });
    let listener = rest(whole, body?, &[&*targets, &*tables].concat());
    let names = |parts: &[Arc<XdsResource>]| -> Vec<Arc<str>> {
        parts.iter().map(|part| Arc::from(&*part.name)).collect()
    };
    let extensions = whole.extensions.iter().cloned().chain(names(&targets));
    let routes = whole.routes.iter().cloned().chain(names(&tables));
    let listener = listener.with_extensions(extensions).with_routes(routes);
    let targets = targets
        .into_iter()
        .map(|part| (TypeUrl::ExtensionConfig, part));
    let tables = tables.into_iter().map(|part| (TypeUrl::Route, part));
    let listener = (TypeUrl::Listener, Arc::new(listener));
    Some(
        [listener]
            .into_iter()
            .chain(targets)
            .chain(tables)
            .collect(),
    )
}

/// Puts a part beside the others of its listener. Chains for clients with and without TLS have the same one; none when this is
/// another one with its name.
fn put(parts: &mut Vec<Arc<XdsResource>>, part: XdsResource) -> Option<()> {
    match parts.iter().find(|known| known.name == part.name) {
        Some(known) => (**known == part).then_some(()),
        None => {
            parts.push(Arc::new(part));
            Some(())
        }
    }
}

/// A connection manager that asks for its routes, and these; none when they are not in it.
fn apart(name: &str, config: Any) -> Option<(Any, XdsResource)> {
    let mut value = Vec::with_capacity(config.value.len());
    let mut table = None;
    for field in wire::fields(&Bytes::from(config.value)) {
        if field.tag != ROUTE_CONFIG {
            value.extend_from_slice(&field.whole);
            continue;
        }
        table = Some(named(name, &field.content)?);
        let asked = Rds {
            config_source: Some(wire::ads()),
            route_config_name: name.to_owned(),
        };
        wire::append(&mut value, RDS, &asked.encode_to_vec());
    }
    let config = Any {
        type_url: config.type_url,
        value,
    };
    Some((config, table?))
}

/// A route configuration under this name.
fn named(name: &str, routes: &Bytes) -> Option<XdsResource> {
    let mut body = Vec::with_capacity(routes.len() + name.len());
    wire::append(&mut body, NAME, name.as_bytes());
    for field in wire::fields(routes).filter(|field| field.tag != NAME) {
        body.extend_from_slice(&field.whole);
    }
    let clusters = clusters(&RouteConfiguration::decode(routes.clone()).ok()?);
    Some(XdsResource::from_body(name, Bytes::from(body)).with_clusters(clusters))
}

/// The clusters that routes send to.
fn clusters(routes: &RouteConfiguration) -> BTreeSet<Arc<str>> {
    let hosts = routes.virtual_hosts.iter();
    let actions = hosts
        .flat_map(|host| &host.routes)
        .filter_map(|route| match &route.action {
            Some(Action::Route(action)) => action.cluster_specifier.as_ref(),
            _ => None,
        });
    let names = actions.flat_map(|to| match to {
        ClusterSpecifier::Cluster(name) => vec![name],
        ClusterSpecifier::WeightedClusters(all) => {
            all.clusters.iter().map(|one| &one.name).collect()
        }
        _ => Vec::new(),
    });
    names.map(|name| Arc::from(&**name)).collect()
}
