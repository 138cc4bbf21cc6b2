//! Splits route configurations with many hosts into scoped routes (SRDS), so that the cost of an
//! update depends only on the hosts that it changes.
//!
//! Envoy rebuilds a whole route configuration when one route changes. The route configuration of a
//! listener that serves any host is therefore split. Each virtual host with exact domains gets its
//! own route configuration, selected by a scope for each domain, and the remaining hosts share a
//! common one. Requests are routed the same way (decision 011).
//!
//! A snapshot always has both the whole and the split form, and the number of hosts decides only
//! which form the listener uses. Envoy gets only what it subscribes to. A listener that is replaced
//! keeps its subscriptions while it drains, so its connections still follow every change.
//!
//! The split runs on the output of the renderer and of ProxyTemplates. For the Gateway API, the
//! renderer produces only the split form unless a patch needs the whole, and the listeners use the split
//! form whenever it is equivalent.
//!
//! A host with very many routes is split further, by path prefix (decision 044).

mod host_routes;
mod listener;
mod path_index;
mod paths;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use crate::wire::view;
pub use paths::PathSplit;
use paths::PathTables;
use table::SplitRouteTable;
pub(crate) use table::{insert_part, remove_part};

/// Internal header that holds a request's scope key, which consists of a listener prefix and the
/// host.
pub(crate) const SCOPE_KEY_HEADER: &str = "x-torii-table";
/// Name of the filter that repeats the lookup if no scope has the host as the client wrote it.
const FALLBACK_FILTER: &str = "host-table";
/// Name of the filter that selects a part of a large host, and of the routes that lead to it.
const PATH_FILTER: &str = "path-table";
/// Host part of the scope key of the common route configuration.
const ANY_HOST: &str = "*";

/// Returns the scope key for a host. Colons in the listener prefix are replaced, because Envoy cuts
/// the key at the first colon to drop the port.
fn scope_key(table: &str, host: &str) -> String {
    let listener = table.trim_end_matches(ANY_HOST).replace(':', "/");
    format!("{}/{host}", listener.trim_end_matches('/'))
}

/// Returns whether `snapshot` has only the split form of a route configuration.
fn is_rendered_split(snapshot: &XdsSnapshot, table: &str) -> bool {
    let common = snapshot.get(TypeUrl::ScopedRoute, &scope_key(table, ANY_HOST));
    common.is_some() && snapshot.get(TypeUrl::Route, table).is_none()
}

/// Splits the route configurations of one gateway group. Unchanged results are reused between
/// calls.
#[derive(Clone, Debug, Default)]
pub struct ScopedRouteTables {
    /// The route configurations of the previous call.
    input: XdsSnapshot,
    /// The same route configurations, their split forms and the scopes.
    output: XdsSnapshot,
    /// Split state by route configuration name.
    split_tables: BTreeMap<Arc<str>, SplitRouteTable>,
    limits: PathSplit,
    paths: PathTables,
}

/// The scoped listeners of one proxy, by name.
#[derive(Debug, Default)]
pub struct ScopedListeners(BTreeMap<Arc<str>, ScopedListener>);

#[derive(Debug)]
struct ScopedListener {
    input: Arc<XdsResource>,
    /// The route configurations to use in their split form.
    tables: BTreeSet<Arc<str>>,
    output: Arc<XdsResource>,
}

impl ScopedRouteTables {
    /// Creates tables that split hosts by path from other sizes than the default ones.
    pub fn new(limits: PathSplit) -> Self {
        Self {
            limits,
            ..Self::default()
        }
    }

    /// Returns `snapshot` with the split forms added, and with the listeners for many hosts or
    /// a large one converted to use them.
    pub fn convert(
        &mut self,
        snapshot: &XdsSnapshot,
        listeners: &mut ScopedListeners,
    ) -> XdsSnapshot {
        self.convert_preferring(snapshot, listeners, &|_| false)
    }

    /// Like [`Self::convert`], but a table whose name `prefers_split` accepts is used in its split form at
    /// any size, if that routes requests the same way.
    pub fn convert_preferring(
        &mut self,
        snapshot: &XdsSnapshot,
        listeners: &mut ScopedListeners,
        prefers_split: &dyn Fn(&str) -> bool,
    ) -> XdsSnapshot {
        self.update(snapshot, prefers_split);
        let mut output = snapshot.clone();
        let tables = self.paths.convert(&self.output, self.limits);
        output.copy_type_from(TypeUrl::Route, tables);
        output.copy_type_from(TypeUrl::ScopedRoute, tables);
        let mut previous = std::mem::take(&mut listeners.0);
        for input in snapshot.of_type(TypeUrl::Listener) {
            let is_preferred = |name: &&Arc<str>| {
                let split = self.split_tables.get(*name);
                split.is_some_and(|split| {
                    split.is_equivalent() && (split.is_large() || prefers_split(name))
                }) || is_rendered_split(snapshot, name)
            };
            let tables: BTreeSet<_> = input.routes.iter().filter(is_preferred).cloned().collect();
            if tables.is_empty() {
                continue;
            }
            let cached = previous
                .remove(input.name.as_str())
                .filter(|cached| cached.input == *input && cached.tables == tables);
            let scoped = cached.unwrap_or_else(|| {
                let has_whole_form = !tables.iter().any(|name| is_rendered_split(snapshot, name));
                let scoped = listener::to_scoped(input, &tables).map(|scoped| XdsResource {
                    unscoped: has_whole_form.then(|| input.clone()),
                    ..scoped
                });
                ScopedListener {
                    input: input.clone(),
                    output: scoped.map_or_else(|| input.clone(), Arc::new),
                    tables,
                }
            });
            output.insert(TypeUrl::Listener, scoped.output.clone());
            listeners.0.insert(input.shared_name(), scoped);
        }
        output
    }

    fn update(&mut self, snapshot: &XdsSnapshot, prefers_split: &dyn Fn(&str) -> bool) {
        let changed = |type_url| snapshot.changed_since(type_url, &self.input);
        // Removals come first, because the parts of a table keep their names when the renderer
        // starts or stops splitting it.
        for type_url in [TypeUrl::Route, TypeUrl::ScopedRoute] {
            for name in changed(type_url).filter(|name| snapshot.get(type_url, name).is_none()) {
                self.output.remove(type_url, name);
                if let Some(split) = self.split_tables.remove(name) {
                    split.remove_from(&mut self.output);
                }
            }
        }
        for resource in
            changed(TypeUrl::Route).filter_map(|name| snapshot.get(TypeUrl::Route, name))
        {
            self.output.insert(TypeUrl::Route, resource.clone());
            if prefers_split(&resource.name) || self.needs_split_form(resource) {
                let split = self.split_tables.entry(resource.shared_name()).or_default();
                split.update(resource, self.limits, &mut self.output);
            }
        }
        // Scopes from the renderer or a ProxyTemplate.
        let scopes = changed(TypeUrl::ScopedRoute);
        for scope in scopes.filter_map(|name| snapshot.get(TypeUrl::ScopedRoute, name)) {
            self.output.insert(TypeUrl::ScopedRoute, scope.clone());
        }
        self.input.copy_type_from(TypeUrl::Route, snapshot);
        self.input.copy_type_from(TypeUrl::ScopedRoute, snapshot);
    }

    /// Returns whether a route configuration needs a split form. Once it has one, it keeps it for the
    /// connections that drain.
    fn needs_split_form(&self, resource: &XdsResource) -> bool {
        let head = view::decode_config_options(&resource.body);
        !head.is_some_and(|head| table::is_part(&head))
            && (table::serves_any_host(&resource.name)
                || self.split_tables.contains_key(resource.name.as_str())
                || table::has_host_with(&resource.body, self.limits.host_routes / 2))
    }
}

/// Returns `snapshot` without its scopes and their route configurations, unless a listener uses
/// scoped routes. Envoy then does not request them.
pub fn without_unused_scopes(snapshot: &XdsSnapshot) -> XdsSnapshot {
    let mut output = snapshot.clone();
    let mut listeners = snapshot.of_type(TypeUrl::Listener);
    if !listeners.any(|listener| listener.scoped) {
        for scope in snapshot.of_type(TypeUrl::ScopedRoute) {
            output.remove(TypeUrl::ScopedRoute, &scope.name);
            for table in &scope.routes {
                output.remove(TypeUrl::Route, table);
            }
        }
    }
    output
}

#[cfg(test)]
mod tests;
