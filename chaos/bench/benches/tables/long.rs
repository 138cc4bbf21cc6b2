//! Our route tables in the words that Kuma uses, which were ours before decision 027: everything with every route.

use std::error::Error;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{
    RetryPolicy, Route, RouteConfiguration, WeightedCluster,
};
use torii_proto::envoy::google::protobuf::UInt32Value;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// The header that tells services who the gateway is.
const TAGS: &str = "x-kuma-tags";

/// The same parts, with long route tables.
pub(crate) fn of(parts: &XdsSnapshot) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mut long = parts.clone();
    for part in parts.of_type(TypeUrl::Route) {
        let mut table = RouteConfiguration::decode(&*part.body)?;
        let headers = std::mem::take(&mut table.request_headers_to_add);
        let (tags, others): (Vec<_>, Vec<_>) = headers.into_iter().partition(is_tags);
        table.request_headers_to_add = others;
        table.most_specific_header_mutations_wins = false;
        for host in &mut table.virtual_hosts {
            let retry = host.retry_policy.take();
            let routes = std::mem::take(&mut host.routes).into_iter();
            host.routes = routes
                .flat_map(|route| apart(with_all(route, retry.as_ref(), &tags)))
                .collect();
        }
        let body = Bytes::from(table.encode_to_vec());
        let part =
            XdsResource::from_body(&*part.name, body).with_clusters(part.clusters.iter().cloned());
        long.insert(TypeUrl::Route, part);
    }
    Ok(long)
}

fn is_tags(option: &HeaderValueOption) -> bool {
    option
        .header
        .as_ref()
        .is_some_and(|header| header.key == TAGS)
}

fn with_all(mut route: Route, retry: Option<&RetryPolicy>, tags: &[HeaderValueOption]) -> Route {
    if let Some(Action::Route(action)) = &mut route.action {
        action.retry_policy = action.retry_policy.take().or_else(|| retry.cloned());
        if let Some(ClusterSpecifier::Cluster(name)) = action.cluster_specifier.take() {
            let only = ClusterWeight {
                name,
                weight: Some(UInt32Value { value: 1 }),
                request_headers_to_add: tags.to_vec(),
                request_headers_to_remove: vec![TAGS.to_owned()],
                ..ClusterWeight::default()
            };
            action.cluster_specifier = Some(ClusterSpecifier::WeightedClusters(WeightedCluster {
                clusters: vec![only],
                ..WeightedCluster::default()
            }));
        }
    }
    route
}

/// A prefix as two routes: it alone, and what is below it.
fn apart(route: Route) -> Vec<Route> {
    let path = route
        .r#match
        .as_ref()
        .and_then(|one| one.path_specifier.as_ref());
    let Some(PathSpecifier::PathSeparatedPrefix(root)) = path else {
        return vec![route];
    };
    let paths = [
        PathSpecifier::Path(root.clone()),
        PathSpecifier::Prefix(format!("{root}/")),
    ];
    let routes = paths.map(|path| {
        let mut route = route.clone();
        if let Some(matching) = &mut route.r#match {
            matching.path_specifier = Some(path);
        }
        route
    });
    routes.into()
}
