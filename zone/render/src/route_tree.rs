//! Converts large virtual hosts to a matcher tree on the path, so that the cost of a request does
//! not depend on the number of routes (decision 011).
//!
//! The tree only narrows the search. It maps path prefixes to route lists, and each list has every
//! route that can match a path that selects it, unchanged and in the original order. Envoy still
//! evaluates the routes' own matches, so it selects the same route as from the full list.
//!
//! The conversion runs last, on the output of the renderer and of ProxyTemplates.

pub(crate) mod leaves;
pub(crate) mod path_key;

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use torii_proto::envoy::xds::core::v3::TypedExtensionConfig;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::on_match::OnMatch as Outcome;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::{MatcherTree, OnMatch};

use crate::host_rewrite::HostRewriter;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::route_summary::RouteSummary;
use crate::wire::view::{self, HostView};
use crate::wire::{self, tag};

/// Number of Envoy routes from which a virtual host becomes a tree.
const MIN_ROUTES: usize = 100;

/// Converts the large virtual hosts of one gateway group to matcher trees. Unchanged results are
/// reused between calls.
#[derive(Clone, Debug, Default)]
pub struct RouteTrees(HostRewriter);

impl RouteTrees {
    /// Returns `snapshot` with a matcher tree in place of each long route list.
    pub fn convert(&mut self, snapshot: &XdsSnapshot) -> XdsSnapshot {
        // The whole form of a scoped table serves only connections that drain, and converting it would
        // take longer than all the rest of a change.
        let listeners = || snapshot.of_type(TypeUrl::Listener);
        let unscoped = listeners().filter_map(|listener| listener.unscoped.as_ref());
        let mut unused: BTreeSet<_> = unscoped.flat_map(|listener| &listener.routes).collect();
        for used in listeners().flat_map(|listener| &listener.routes) {
            unused.remove(used);
        }
        let mut input = snapshot.clone();
        let unused: Vec<_> = unused
            .iter()
            .filter_map(|name| input.remove(TypeUrl::Route, name))
            .collect();
        let mut output = self.0.rewrite(&input, allows_trees, convert_host);
        for table in unused {
            output.insert(TypeUrl::Route, table);
        }
        output
    }
}

/// Returns whether a route configuration lacks the options that Envoy does not apply to a tree. Only
/// a ProxyTemplate sets them.
fn allows_trees(resource: &XdsResource) -> bool {
    view::decode_config_options(&resource.body).is_some_and(|head| {
        !head.ignore_path_parameters_in_path_matching
            && !head.validate_clusters.is_some_and(|flag| flag.value)
    })
}

/// Returns the encoded virtual host as a tree, or `None` if a tree would not shorten the search.
fn convert_host(host: &Bytes) -> Option<Vec<u8>> {
    let HostView { routes, settings } = HostView::new(host);
    if routes.len() < MIN_ROUTES || view::values(&settings, tag::host::MATCHER).next().is_some() {
        return None;
    }
    let decoded: Vec<_> = routes
        .iter()
        .map(|route| RouteSummary::decode(&**route).ok()?.tree_route())
        .collect::<Option<_>>()?;
    let mut leaves = leaves::partition(&decoded, leaves::MIN_OWN_ROUTES);
    if leaves.len() < 2 {
        return None;
    }
    let unmatched = leaves.remove("");
    let encode = |indexes: &[usize]| route_list(indexes.iter().map(|i| &routes[*i]));
    let input = HttpRequestHeaderMatchInput {
        header_name: ":path".to_owned(),
    };
    let mut tree = MatcherTree {
        input: Some(extension("path", wire::any(&input))),
        tree_type: None,
    }
    .encode_to_vec();
    let entries = leaves.iter().map(|(key, list)| (*key, encode(list)));
    let entries = wire::encode_map(tag::match_map::MAP, entries);
    wire::append(&mut tree, tag::matcher_tree::PREFIX_MATCH_MAP, &entries);
    let mut matcher = Vec::new();
    wire::append(&mut matcher, tag::matcher::MATCHER_TREE, &tree);
    if let Some(list) = unmatched {
        wire::append(&mut matcher, tag::matcher::ON_NO_MATCH, &encode(&list));
    }
    let mut output = settings.to_vec();
    wire::append(&mut output, tag::host::MATCHER, &matcher);
    Some(output)
}

/// Encodes an `OnMatch` whose action is the list of these encoded routes.
fn route_list<'a>(routes: impl Iterator<Item = &'a Bytes>) -> Vec<u8> {
    let mut list = Any {
        type_url: view::ROUTE_LIST.to_owned(),
        value: Vec::new(),
    };
    for route in routes {
        wire::append(&mut list.value, tag::route_list::ROUTES, route);
    }
    OnMatch {
        on_match: Some(Outcome::Action(extension("routes", list))),
        ..OnMatch::default()
    }
    .encode_to_vec()
}

fn extension(name: &str, config: Any) -> TypedExtensionConfig {
    TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    }
}

#[cfg(test)]
mod tests;
