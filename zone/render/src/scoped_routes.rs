//! Splits large route configurations into scoped routes (SRDS), so that the cost of an update
//! depends only on the hosts that it changes.
//!
//! Envoy rebuilds a whole route configuration when one route changes. The route configuration of a
//! listener that serves any host is therefore split. Each virtual host with exact domains gets its
//! own route configuration, selected by a scope for each domain, and the remaining hosts share a
//! common one. Requests are routed the same way (decision 011).
//!
//! The split does not interpret the routes. It runs on the output of the renderer and of
//! ProxyTemplates.

mod listener;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use table::SplitRouteTable;

/// Internal header that holds a request's scope key, which consists of a listener prefix and the
/// host.
const SCOPE_KEY_HEADER: &str = "x-torii-table";
/// Name of the filter that falls back to the common route configuration for hosts without their
/// own.
const FALLBACK_FILTER: &str = "common-table";
/// Name of the filter that repeats the lookup for hosts with uppercase letters.
const LOWERCASE_FILTER: &str = "host-case";
/// Host part of the scope key of the common route configuration.
const ANY_HOST: &str = "*";

/// Returns whether a route configuration is split, which is the case if it serves any host on its
/// listener.
fn should_split(name: &str) -> bool {
    name.ends_with(":*")
}

/// Returns the scope key for a host. Colons in the listener prefix are replaced, because Envoy cuts
/// the key at the first colon to drop the port.
fn scope_key(table: &str, host: &str) -> String {
    let listener = table.trim_end_matches(ANY_HOST).replace(':', "/");
    format!("{listener}{host}")
}

/// Splits the route configurations of one gateway group. Unchanged results are reused between
/// calls.
#[derive(Debug, Default)]
pub struct ScopedRouteTables {
    /// Input and output of the previous call.
    last: Option<(XdsSnapshot, XdsSnapshot)>,
    /// Split state by route configuration name.
    split_tables: BTreeMap<String, SplitRouteTable>,
}

/// The scoped listeners of one proxy, each with the listener that it was converted from.
#[derive(Debug, Default)]
pub struct ScopedListeners(BTreeMap<Arc<str>, (Arc<XdsResource>, Arc<XdsResource>)>);

impl ScopedRouteTables {
    /// Returns `snapshot` converted to scoped routes.
    pub fn convert(
        &mut self,
        snapshot: &XdsSnapshot,
        listeners: &mut ScopedListeners,
    ) -> XdsSnapshot {
        let mut output = snapshot.clone();
        let tables = self.cached_split(snapshot);
        output.copy_type_from(TypeUrl::Route, tables);
        output.copy_type_from(TypeUrl::ScopedRoute, tables);
        listeners.update(&mut output);
        output
    }

    fn cached_split(&mut self, snapshot: &XdsSnapshot) -> &XdsSnapshot {
        let cached = self.last.take().filter(|(input, _)| {
            input.shares_type(TypeUrl::Route, snapshot)
                && input.shares_type(TypeUrl::ScopedRoute, snapshot)
        });
        let converted = match cached {
            Some((_, converted)) => converted,
            None => self.split_all(snapshot),
        };
        &self.last.insert((snapshot.clone(), converted)).1
    }

    fn split_all(&mut self, snapshot: &XdsSnapshot) -> XdsSnapshot {
        let mut output = XdsSnapshot::new();
        output.copy_type_from(TypeUrl::ScopedRoute, snapshot);
        let input = snapshot.of_type(TypeUrl::Route);
        self.split_tables
            .retain(|name, _| snapshot.get(TypeUrl::Route, name).is_some());
        for resource in input {
            if !should_split(&resource.name) {
                output.insert(TypeUrl::Route, resource.clone());
                continue;
            }
            let split = self.split_tables.entry(resource.name.clone()).or_default();
            split.update(resource);
            for (scopes, table) in split.tables() {
                output.insert(TypeUrl::Route, table.clone());
                for scope in scopes {
                    output.insert(TypeUrl::ScopedRoute, scope.clone());
                }
            }
        }
        output
    }
}

impl ScopedListeners {
    fn update(&mut self, snapshot: &mut XdsSnapshot) {
        let input: Vec<_> = snapshot.of_type(TypeUrl::Listener).cloned().collect();
        self.0
            .retain(|name, _| snapshot.get(TypeUrl::Listener, name).is_some());
        for resource in input {
            if !resource.routes.iter().any(|name| should_split(name)) {
                continue;
            }
            let cached = self.0.get(resource.name.as_str());
            let cached = cached.filter(|(input, _)| Arc::ptr_eq(input, &resource));
            let scoped = match cached {
                Some((_, scoped)) => scoped.clone(),
                None => Arc::new(listener::to_scoped(&resource)),
            };
            let name = Arc::from(resource.name.as_str());
            self.0.insert(name, (resource, scoped.clone()));
            snapshot.insert(TypeUrl::Listener, scoped);
        }
    }
}

#[cfg(test)]
mod tests;
