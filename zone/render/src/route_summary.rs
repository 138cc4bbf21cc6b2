//! Decodes only the fields of an Envoy route that decide in which form of route table it can be. A whole
//! `Route` is large, and a host can have thousands.

use std::collections::BTreeMap;

use prost::Message;

use torii_proto::envoy::config::route::v3::route_action::RequestMirrorPolicy;
use torii_proto::envoy::config::route::v3::{RouteMatch, WeightedCluster};
use torii_proto::envoy::google::protobuf::Any;

use crate::filters;
use crate::route_tree::leaves::TreeRoute;
use crate::route_tree::path_key::PathKey;

/// Some fields of `envoy.config.route.v3.Route`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RouteSummary {
    #[prost(message, optional, tag = "1")]
    pub(crate) matcher: Option<RouteMatch>,
    #[prost(message, optional, tag = "2")]
    action: Option<ActionSummary>,
    #[prost(btree_map = "string, message", tag = "13")]
    pub(crate) filter_configs: BTreeMap<String, Any>,
}

/// Some fields of `envoy.config.route.v3.RouteAction`.
#[derive(Clone, PartialEq, Message)]
struct ActionSummary {
    #[prost(string, optional, tag = "1")]
    cluster: Option<String>,
    #[prost(message, optional, tag = "3")]
    weighted: Option<WeightedCluster>,
    #[prost(bytes = "vec", repeated, tag = "25")]
    upgrades: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "30")]
    mirrors: Vec<RequestMirrorPolicy>,
    #[prost(bytes = "vec", optional, tag = "34")]
    internal_redirects: Option<Vec<u8>>,
}

impl RouteSummary {
    /// Returns the clusters of the backends and mirrors.
    pub(crate) fn clusters(&self) -> impl Iterator<Item = &str> {
        self.action.iter().flat_map(|action| {
            let weighted = action.weighted.iter().flat_map(|all| &all.clusters);
            let names = action.cluster.iter();
            names
                .chain(weighted.map(|cluster| &cluster.name))
                .chain(action.mirrors.iter().map(|mirror| &mirror.cluster))
                .map(String::as_str)
        })
    }

    /// Returns whether the route has its own upgrades, or follows redirects.
    pub(crate) fn has_upgrades_or_redirects(&self) -> bool {
        let action = self.action.as_ref();
        action.is_some_and(|action| {
            !action.upgrades.is_empty() || action.internal_redirects.is_some()
        })
    }

    /// Returns what decides the route's place among path prefixes, or `None` if it has no match.
    pub(crate) fn tree_route(&self) -> Option<TreeRoute> {
        let mut configs = self.filter_configs.iter();
        let matcher = self.matcher.as_ref()?;
        Some(TreeRoute {
            key: PathKey::new(matcher),
            // Envoy compiles the expressions of each copy, and those of a path guard can be long.
            weight: 1 + matcher.encoded_len() / 512,
            can_copy: configs.all(|(name, config)| filters::is_stateless(name, config)),
        })
    }
}
