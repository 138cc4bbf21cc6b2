//! Splits a large virtual host into one route configuration per path prefix, so that Envoy rebuilds only
//! a part of it (decision 044). The host becomes an [index](super::path_index).
//!
//! The prefixes are chosen like those of a matcher tree. The table of a prefix has every route that can
//! match a path that selects it, unchanged and in the original order.
//!
//! The name of a table stands for the requests that it can serve. It changes with the longer prefixes that
//! take paths away from it, and with the filters that the index enables. Any version of an index is
//! therefore correct with any version of the tables that it names.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::route::v3::RouteConfiguration;

use super::host_routes::{HostRoute, HostRoutes};
use super::path_index;
use super::table;
use crate::filters;
use crate::resource::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};
use crate::route_tree::leaves::{self, Leaves};
use crate::slot::SlotFilters;
use crate::wire::view::{self, HostView, Node, TableView};
use crate::wire::{self, tag};

/// Each table repeats the settings of its host, which can be long lists of keys or addresses. It needs
/// [`PathSplit::table_routes`] more routes for each such number of bytes.
const SETTINGS_BYTES: usize = 4096;

/// When a virtual host is split by path. The numbers count Envoy routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PathSplit {
    /// The size from which a host is split, and its listener uses scoped routes. The listener keeps
    /// them until the host has less than half as many.
    pub host_routes: usize,
    /// The least number of its own routes for which a prefix gets a table.
    pub table_routes: usize,
}

impl Default for PathSplit {
    /// Envoy loads 1,000 routes in about 40 ms. Below that, a second lookup for every request is not
    /// worth it.
    fn default() -> Self {
        Self {
            host_routes: 1000,
            table_routes: 20,
        }
    }
}

/// Splits the large hosts of the route configurations that scopes select.
#[derive(Clone, Debug, Default)]
pub(super) struct PathTables {
    /// The route configurations and scopes before and after the previous call.
    input: XdsSnapshot,
    output: XdsSnapshot,
    /// By the name of a route configuration that has large hosts.
    hosts: BTreeMap<Arc<str>, Arc<LargeHosts>>,
}

/// By their first domain.
type LargeHosts = BTreeMap<String, LargeHost>;

impl PathTables {
    /// Returns the route configurations and scopes of `snapshot`, with the large hosts split.
    pub(super) fn convert(&mut self, snapshot: &XdsSnapshot, limits: PathSplit) -> &XdsSnapshot {
        let output = &mut self.output;
        for name in snapshot.changed_since(TypeUrl::ScopedRoute, &self.input) {
            match snapshot.get(TypeUrl::ScopedRoute, name) {
                Some(scope) => output.insert(TypeUrl::ScopedRoute, scope.clone()),
                None => output.remove(TypeUrl::ScopedRoute, name),
            };
        }
        for name in snapshot.changed_since(TypeUrl::Route, &self.input) {
            let before = output.get(TypeUrl::Route, name).cloned();
            let known = Arc::unwrap_or_clone(self.hosts.remove(name).unwrap_or_default());
            let after = snapshot.get(TypeUrl::Route, name).map(|table| {
                let Some((index, hosts)) = split_table(table, known, limits, output) else {
                    return table.clone();
                };
                self.hosts.insert(name.clone(), Arc::new(hosts));
                Arc::new(index)
            });
            let kept = after.as_ref().map_or(&[][..], |index| &index.routes);
            for unused in before.iter().flat_map(|index| &index.routes) {
                if kept.binary_search(unused).is_err() {
                    output.remove(TypeUrl::Route, unused);
                    output.remove(TypeUrl::ScopedRoute, unused);
                }
            }
            match after {
                Some(table) => output.upsert(TypeUrl::Route, table),
                None => drop(output.remove(TypeUrl::Route, name)),
            }
        }
        self.input.clone_from(snapshot);
        &self.output
    }
}

/// Adds the tables and scopes of the large hosts of `original` to `output`. Returns `original` with
/// their indexes, or `None` if no host is split.
fn split_table(
    original: &XdsResource,
    mut known: LargeHosts,
    limits: PathSplit,
    output: &mut XdsSnapshot,
) -> Option<(XdsResource, LargeHosts)> {
    let config = view::decode_config_options(&original.body)?;
    if !table::is_part(&config) || config.ignore_path_parameters_in_path_matching {
        return None;
    }
    let mut hosts = LargeHosts::new();
    let mut names = Vec::new();
    let body = wire::rewrite_fields(&original.body, &[tag::table::VIRTUAL_HOSTS], |encoded| {
        let mut host = LargeHost::read(encoded, &mut known, limits)?;
        // Envoy rejects a duplicate domain. Its tables would replace those of the first host.
        if hosts.contains_key(&host.domain) {
            return None;
        }
        let index = host.split(original, limits, &mut names, output)?;
        hosts.insert(host.domain.clone(), host);
        Some(index)
    })?;
    let index = XdsResource {
        version: XdsResourceVersion::from_body(&body),
        filters: SlotFilters::configured_by(Node::Table, &body),
        body: Bytes::from(body),
        ..original.clone()
    };
    Some((index.with_routes(names), hosts))
}

/// A virtual host that is large enough, and whose copies would behave like one host.
#[derive(Clone, Debug, Default)]
struct LargeHost {
    domain: String,
    /// All encoded fields except the routes.
    settings: Bytes,
    /// Like [`HostRoute::filters`].
    filters: Vec<String>,
    routes: HostRoutes,
    tables: BuiltTables,
}

/// What the tables of a host in the output were built from.
#[derive(Clone, Debug, Default)]
struct BuiltTables {
    common: CommonInputs,
    /// The IDs of the routes of each table, by its name.
    routes: BTreeMap<Arc<str>, Vec<u64>>,
}

/// Everything but the name and the routes that a table depends on.
#[derive(Clone, Debug, Default, PartialEq)]
struct CommonInputs {
    /// Encoded fields of the route configuration.
    head: Vec<u8>,
    /// Encoded fields of the virtual host.
    settings: Bytes,
    policy_clusters: Vec<Arc<str>>,
    extensions: Vec<Arc<str>>,
}

impl LargeHost {
    /// Takes the previous version of the host from `known`.
    fn read(encoded: &Bytes, known: &mut LargeHosts, limits: PathSplit) -> Option<Self> {
        let fields = HostView::new(encoded);
        if fields.routes.len() < limits.host_routes {
            return None;
        }
        let host = fields.decode_settings();
        let mut configs = host.typed_per_filter_config.iter();
        if !configs.all(|(name, config)| filters::is_stateless(name, config)) {
            return None;
        }
        let domain = host.domains.first()?.clone();
        let mut previous = known.remove(&domain).unwrap_or_default();
        previous.routes.update(fields.routes);
        Some(Self {
            filters: filters::enabled_by(&host.typed_per_filter_config).collect(),
            settings: fields.settings,
            domain,
            ..previous
        })
    }

    /// Adds a table and a scope for each prefix to `output`, and their names to `names`. Returns the
    /// index, or `None` if the paths do not divide the routes.
    fn split(
        &mut self,
        original: &XdsResource,
        limits: PathSplit,
        names: &mut Vec<Arc<str>>,
        output: &mut XdsSnapshot,
    ) -> Option<Vec<u8>> {
        let all = &self.routes.list;
        let places: Vec<_> = all
            .iter()
            .map(|route| route.place.as_ref())
            .collect::<Option<_>>()?;
        let min_routes = limits.table_routes * (1 + self.settings.len() / SETTINGS_BYTES);
        let mut leaves = leaves::partition(places, min_routes);
        if leaves.len() < 2 {
            return None;
        }
        leaves.entry("").or_default();

        let filters: BTreeSet<_> = all
            .iter()
            .flat_map(|route| &route.filters[..])
            .chain(&self.filters)
            .map(String::as_str)
            .collect();
        let head = TableView::new(&original.body).head;
        // Only the first lookup of a request enables and disables filters.
        let mut switches = view::retain(&head, |field, _| {
            field == tag::table::TYPED_PER_FILTER_CONFIG
        });
        switches.extend(filters.iter().flat_map(|name| name.bytes()));
        let head = view::without(&head, &[tag::table::TYPED_PER_FILTER_CONFIG]);
        let of_routes = self.routes.clusters();
        let of_policies = original
            .clusters
            .iter()
            .filter(|name| !of_routes.contains(name));
        let common = CommonInputs {
            head,
            settings: self.settings.clone(),
            policy_clusters: of_policies.cloned().collect(),
            extensions: original.extensions.clone(),
        };
        let mut built = std::mem::take(&mut self.tables.routes);
        if self.tables.common != common {
            self.tables.common = common;
            built.clear();
        }

        let mut longer = longer_prefixes(&leaves);
        let mut keys = BTreeMap::new();
        for (prefix, indexes) in &leaves {
            let mut identity = longer.remove(prefix).unwrap_or_default();
            identity.extend_from_slice(&switches);
            let name: Arc<str> = self.table_name(&original.name, prefix, &identity).into();
            // A key from the first lookup starts with the name of a gateway, so no host selects this one.
            let key = format!("#{}", name.replace(':', "/"));
            let routes = indexes.iter().map(|index| &all[*index]);
            let ids: Vec<_> = routes.clone().map(|route| route.id).collect();
            if built.get(&name) != Some(&ids) {
                output.upsert(TypeUrl::ScopedRoute, table::scope(&name, &key, &name));
                output.upsert(TypeUrl::Route, self.tables.common.table(&name, routes));
            }
            self.tables.routes.insert(name.clone(), ids);
            names.push(name);
            keys.insert(*prefix, key);
        }
        Some(path_index::encode(&self.settings, &keys, &filters))
    }

    /// Returns `PART#DOMAIN#PREFIX#HASH`, which is also the name of the table's scope.
    fn table_name(&self, part: &str, prefix: &str, identity: &[u8]) -> String {
        let mut name = part.to_owned();
        for text in [&*self.domain, prefix] {
            name.push('#');
            for byte in text.bytes() {
                if byte.is_ascii_alphanumeric() || b"/._-*".contains(&byte) {
                    name.push(byte.into());
                } else {
                    // Writing to a string cannot fail.
                    let _ = write!(name, "%{byte:02X}");
                }
            }
        }
        format!("{name}#{}", XdsResourceVersion::from_body(identity))
    }
}

impl CommonInputs {
    fn table<'a>(
        &'a self,
        name: &str,
        routes: impl Iterator<Item = &'a HostRoute> + Clone,
    ) -> XdsResource {
        let mut host = self.settings.to_vec();
        for route in routes.clone() {
            wire::append(&mut host, tag::host::ROUTES, &route.encoded);
        }
        let named = RouteConfiguration {
            name: name.to_owned(),
            ..RouteConfiguration::default()
        };
        let mut body = [&named.encode_to_vec(), &*self.head].concat();
        wire::append(&mut body, tag::table::VIRTUAL_HOSTS, &host);
        let filters = SlotFilters::configured_by(Node::Host, &self.settings)
            | routes.clone().map(|route| route.slot_filters).collect();
        let policy_clusters = if filters.is_empty() {
            &[]
        } else {
            &self.policy_clusters[..]
        };
        let clusters = routes
            .flat_map(|route| &route.clusters[..])
            .chain(policy_clusters);
        XdsResource::from_body(name, Bytes::from(body.into_boxed_slice()))
            .with_filters(filters)
            .with_clusters(clusters.cloned())
            .with_extensions(self.extensions.iter().cloned())
    }
}

/// Returns for each prefix an encoded list of those that take paths away from it.
fn longer_prefixes<'a>(leaves: &Leaves<'a>) -> BTreeMap<&'a str, Vec<u8>> {
    let mut longer: BTreeMap<&str, Vec<u8>> = BTreeMap::new();
    for &prefix in leaves.keys() {
        let mut shorter = (0..prefix.len()).rev().map(|length| &prefix[..length]);
        if let Some(parent) = shorter.find(|shorter| leaves.contains_key(shorter)) {
            wire::append(longer.entry(parent).or_default(), 1, prefix.as_bytes());
        }
    }
    longer
}

#[cfg(test)]
mod tests;
