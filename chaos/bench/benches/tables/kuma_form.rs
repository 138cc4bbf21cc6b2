//! Converts route configurations to Kuma's form, which repeats every setting on every route. Torii
//! used this form before decision 011.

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

/// Header that identifies the gateway to upstream services.
const TAGS_HEADER: &str = "x-kuma-tags";

/// Returns a copy of the snapshot with its route configurations in Kuma's form.
pub(crate) fn convert(snapshot: &XdsSnapshot) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mut converted = snapshot.clone();
    for resource in snapshot.of_type(TypeUrl::Route) {
        let mut table = RouteConfiguration::decode(&*resource.body)?;
        let headers = std::mem::take(&mut table.request_headers_to_add);
        let (tags, others): (Vec<_>, Vec<_>) = headers.into_iter().partition(is_tags_header);
        table.request_headers_to_add = others;
        table.most_specific_header_mutations_wins = false;
        for host in &mut table.virtual_hosts {
            let retry = host.retry_policy.take();
            let routes = std::mem::take(&mut host.routes).into_iter();
            host.routes = routes
                .flat_map(|route| split_prefix(inline_settings(route, retry.as_ref(), &tags)))
                .collect();
        }
        let body = Bytes::from(table.encode_to_vec());
        let resource = XdsResource::from_body(&*resource.name, body)
            .with_clusters(resource.clusters.iter().cloned());
        converted.insert(TypeUrl::Route, resource);
    }
    Ok(converted)
}

fn is_tags_header(option: &HeaderValueOption) -> bool {
    option
        .header
        .as_ref()
        .is_some_and(|header| header.key == TAGS_HEADER)
}

fn inline_settings(
    mut route: Route,
    retry: Option<&RetryPolicy>,
    tags: &[HeaderValueOption],
) -> Route {
    if let Some(Action::Route(action)) = &mut route.action {
        action.retry_policy = action.retry_policy.take().or_else(|| retry.cloned());
        if let Some(ClusterSpecifier::Cluster(name)) = action.cluster_specifier.take() {
            let only = ClusterWeight {
                name,
                weight: Some(UInt32Value { value: 1 }),
                request_headers_to_add: tags.to_vec(),
                request_headers_to_remove: vec![TAGS_HEADER.to_owned()],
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

/// Splits a path-separated prefix into two routes: the exact path, and everything below it.
fn split_prefix(route: Route) -> Vec<Route> {
    let path = route
        .r#match
        .as_ref()
        .and_then(|route_match| route_match.path_specifier.as_ref());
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
