//! The structure of encoded messages: a route table has hosts, and a host has settings and routes. Hosts
//! and routes share the bytes of their table.
//!
//! No other module walks the wire format.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};

use super::fields::fields;
use crate::wire::tag;

/// The type of the leaves of a matcher tree.
pub(crate) const ROUTE_LIST: &str = "type.googleapis.com/envoy.config.route.v3.RouteList";

/// An encoded route configuration, without its name.
pub(crate) struct TableView {
    /// All fields except the name and the virtual hosts.
    pub(crate) head: Vec<u8>,
    pub(crate) hosts: Vec<Bytes>,
}

impl TableView {
    pub(crate) fn new(table: &Bytes) -> Self {
        let hosts = values(table, tag::table::VIRTUAL_HOSTS);
        Self {
            head: without(table, &[tag::table::NAME, tag::table::VIRTUAL_HOSTS]),
            hosts: hosts.map(|host| table.slice_ref(host)).collect(),
        }
    }
}

/// An encoded virtual host.
pub(crate) struct HostView {
    pub(crate) routes: Vec<Bytes>,
    /// All other fields.
    pub(crate) settings: Bytes,
}

impl HostView {
    pub(crate) fn new(host: &Bytes) -> Self {
        let mut routes = Vec::new();
        let mut settings = Vec::new();
        for field in fields(host) {
            match field.tag {
                tag::host::ROUTES => routes.push(host.slice_ref(field.content)),
                _ => settings.extend_from_slice(field.raw),
            }
        }
        Self {
            routes,
            settings: settings.into(),
        }
    }

    pub(crate) fn decode_settings(&self) -> VirtualHost {
        VirtualHost::decode(&*self.settings).unwrap_or_default()
    }
}

/// Decodes a route configuration without its virtual hosts.
pub(crate) fn decode_config_head(table: &[u8]) -> Option<RouteConfiguration> {
    RouteConfiguration::decode(&*without(table, &[tag::table::VIRTUAL_HOSTS])).ok()
}

/// Like [`decode_config_head`], but also without the filter configurations, which are most of the head
/// in the table of one host.
pub(crate) fn decode_config_options(table: &[u8]) -> Option<RouteConfiguration> {
    let skipped = [
        tag::table::VIRTUAL_HOSTS,
        tag::table::TYPED_PER_FILTER_CONFIG,
    ];
    RouteConfiguration::decode(&*without(table, &skipped)).ok()
}

/// A message of a route table that can hold filter configurations, or leads to one that can.
#[derive(Clone, Copy)]
pub(crate) enum Node {
    Table,
    Host,
    Route,
    Metadata,
    Action,
    WeightedClusters,
    WeightedCluster,
    Matcher,
    MatcherList,
    MatcherTree,
    MatchMap,
    /// An entry of a `MatchMap` or a `MatcherList`. Both have their `OnMatch` in the same field.
    Case,
    OnMatch,
    MatchAction,
    RouteList,
}

/// Calls `visit` with the name and the encoded `Any` of each `typed_per_filter_config` in and below
/// `message`, in any form of table. Also calls it, with no bytes, for each name in a route's metadata, by
/// which the route selects a configuration of its host.
pub(crate) fn visit_filter_configs(
    node: Node,
    message: &[u8],
    visit: &mut dyn FnMut(&[u8], &[u8]),
) {
    // Matchers can nest to any depth, so this does not recurse.
    let mut parents = Vec::new();
    let mut current = (node, fields(message));
    loop {
        let Some(field) = current.1.next() else {
            let Some(parent) = parents.pop() else { return };
            current = parent;
            continue;
        };
        let mut content = field.content;
        let child = match (current.0, field.tag) {
            (Node::Table, tag::table::TYPED_PER_FILTER_CONFIG)
            | (Node::Host, tag::host::TYPED_PER_FILTER_CONFIG)
            | (Node::Route, tag::route::TYPED_PER_FILTER_CONFIG)
            | (Node::WeightedCluster, tag::cluster_weight::TYPED_PER_FILTER_CONFIG) => {
                let (name, config) = map_entry(content);
                visit(name, config);
                continue;
            }
            (Node::Table, tag::table::VIRTUAL_HOSTS) => Node::Host,
            (Node::Host, tag::host::ROUTES) | (Node::RouteList, tag::route_list::ROUTES) => {
                Node::Route
            }
            (Node::Route, tag::route::METADATA) => Node::Metadata,
            (Node::Metadata, tag::metadata::FILTER_METADATA) => {
                visit(map_entry(content).0, &[]);
                continue;
            }
            (Node::Route, tag::route::ROUTE) => Node::Action,
            (Node::Action, tag::route_action::WEIGHTED_CLUSTERS) => Node::WeightedClusters,
            (Node::WeightedClusters, tag::weighted_cluster::CLUSTERS) => Node::WeightedCluster,
            (Node::Host, tag::host::MATCHER) | (Node::OnMatch, tag::on_match::MATCHER) => {
                Node::Matcher
            }
            (Node::Matcher, tag::matcher::MATCHER_LIST) => Node::MatcherList,
            (Node::Matcher, tag::matcher::MATCHER_TREE) => Node::MatcherTree,
            (
                Node::MatcherTree,
                tag::matcher_tree::EXACT_MATCH_MAP | tag::matcher_tree::PREFIX_MATCH_MAP,
            ) => Node::MatchMap,
            (Node::MatcherList, tag::matcher_list::MATCHERS)
            | (Node::MatchMap, tag::match_map::MAP) => Node::Case,
            (Node::Matcher, tag::matcher::ON_NO_MATCH)
            | (Node::Case, tag::field_matcher::ON_MATCH) => Node::OnMatch,
            (Node::OnMatch, tag::on_match::ACTION) => Node::MatchAction,
            (Node::MatchAction, tag::typed_extension_config::TYPED_CONFIG) => {
                let is_list = value(content, tag::any::TYPE_URL) == ROUTE_LIST.as_bytes();
                content = value(content, tag::any::VALUE);
                if is_list {
                    Node::RouteList
                } else {
                    Node::Route
                }
            }
            _ => continue,
        };
        parents.push(std::mem::replace(&mut current, (child, fields(content))));
    }
}

/// Returns the elements of a repeated field of messages or strings.
pub(crate) fn values(message: &[u8], tag: u32) -> impl Iterator<Item = &[u8]> {
    fields(message)
        .filter(move |field| field.tag == tag)
        .map(|field| field.content)
}

/// Returns a message or string field, which is empty if it is not set.
pub(crate) fn value(message: &[u8], tag: u32) -> &[u8] {
    values(message, tag).last().unwrap_or_default()
}

/// Returns the key and the value of an entry of a map.
pub(crate) fn map_entry(entry: &[u8]) -> (&[u8], &[u8]) {
    (value(entry, 1), value(entry, 2))
}

/// Copies the fields for whose number and content `keep` returns true.
pub(crate) fn retain(message: &[u8], mut keep: impl FnMut(u32, &[u8]) -> bool) -> Vec<u8> {
    let mut output = Vec::new();
    for field in fields(message).filter(|field| keep(field.tag, field.content)) {
        output.extend_from_slice(field.raw);
    }
    output
}

/// Copies all fields except `tags`.
pub(crate) fn without(message: &[u8], tags: &[u32]) -> Vec<u8> {
    retain(message, |tag, _| !tags.contains(&tag))
}

/// Replaces the first field `tag` for which `change` returns encoded fields with those. Returns `None`
/// if there is no such field.
pub(crate) fn splice(
    message: &[u8],
    tag: u32,
    mut change: impl FnMut(&[u8]) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut start = 0;
    for field in fields(message) {
        let end = start + field.raw.len();
        if field.tag == tag
            && let Some(replacement) = change(field.content)
        {
            return Some([&message[..start], &replacement, &message[end..]].concat());
        }
        start = end;
    }
    None
}
