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
//! The split runs on the output of the renderer and of ProxyTemplates.

mod listener;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ecds;
use crate::policy::{fault_injection, permission, rate_limit};
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use table::SplitRouteTable;

/// Internal header that holds a request's scope key, which consists of a listener prefix and the
/// host.
const SCOPE_KEY_HEADER: &str = "x-torii-table";
/// Name of the filter that repeats the lookup if no scope has the host as the client wrote it.
const FALLBACK_FILTER: &str = "host-table";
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

/// Returns whether `name` is one of Torii's HTTP filters that do nothing unless the route
/// configures them.
///
/// Envoy decides which filters are enabled from the first route lookup, which finds no route if
/// [`FALLBACK_FILTER`] is needed. Scoped routes are therefore only correct if routes enable or
/// disable no other filters than these, which can run for every request.
fn is_policy_filter(name: &str) -> bool {
    [permission::FILTER, rate_limit::FILTER].contains(&name)
        || name.starts_with(fault_injection::FILTER)
        || ecds::is_rate_limit_filter(name)
}

/// Splits the route configurations of one gateway group. Unchanged results are reused between
/// calls.
#[derive(Debug, Default)]
pub struct ScopedRouteTables {
    /// The route configurations of the previous call.
    input: XdsSnapshot,
    /// The same route configurations, their split forms and the scopes.
    output: XdsSnapshot,
    /// Split state by route configuration name.
    split_tables: BTreeMap<Arc<str>, SplitRouteTable>,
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
    /// Returns `snapshot` with the split forms added, and with the listeners for many hosts
    /// converted to use them.
    pub fn convert(
        &mut self,
        snapshot: &XdsSnapshot,
        listeners: &mut ScopedListeners,
    ) -> XdsSnapshot {
        self.update(snapshot);
        let mut output = snapshot.clone();
        output.copy_type_from(TypeUrl::Route, &self.output);
        output.copy_type_from(TypeUrl::ScopedRoute, &self.output);
        // Scopes that a ProxyTemplate added.
        for scope in snapshot.of_type(TypeUrl::ScopedRoute) {
            output.insert(TypeUrl::ScopedRoute, scope.clone());
        }
        let mut previous = std::mem::take(&mut listeners.0);
        for input in snapshot.of_type(TypeUrl::Listener) {
            let is_preferred = |name: &&Arc<str>| {
                let split = self.split_tables.get(*name);
                split.is_some_and(SplitRouteTable::is_preferred)
            };
            let tables: BTreeSet<_> = input.routes.iter().filter(is_preferred).cloned().collect();
            if tables.is_empty() {
                continue;
            }
            let cached = previous.remove(input.name.as_str());
            let cached = cached.filter(|cached| cached.input == *input && cached.tables == tables);
            let scoped = cached.unwrap_or_else(|| ScopedListener {
                input: input.clone(),
                output: listener::to_scoped(input, &tables).map_or_else(|| input.clone(), Arc::new),
                tables,
            });
            output.insert(TypeUrl::Listener, scoped.output.clone());
            listeners.0.insert(input.shared_name(), scoped);
        }
        output
    }

    fn update(&mut self, snapshot: &XdsSnapshot) {
        for name in snapshot.changed_since(TypeUrl::Route, &self.input) {
            let Some(resource) = snapshot.get(TypeUrl::Route, name) else {
                self.output.remove(TypeUrl::Route, name);
                if let Some(split) = self.split_tables.remove(name) {
                    split.remove_from(&mut self.output);
                }
                continue;
            };
            self.output.insert(TypeUrl::Route, resource.clone());
            if should_split(name) {
                let split = self.split_tables.entry(name.clone()).or_default();
                split.update(resource, &mut self.output);
            }
        }
        self.input.copy_type_from(TypeUrl::Route, snapshot);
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
