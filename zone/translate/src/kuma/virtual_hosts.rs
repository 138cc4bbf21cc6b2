//! Computes the virtual hosts of a listener port and assigns routes to them (gateway-xds §1.5-§1.7,
//! including its DO lines).
//!
//! The result does not depend on the order of listeners and routes.
//!
//! Browsers reuse a connection for a different host if its certificate is valid for both (RFC
//! 9113 §9.1.1). A route configuration therefore has a virtual host for each such hostname that
//! belongs to another listener. That virtual host responds with 421, which makes the browser open a
//! new connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::{IndexedRoute, ListenerView};
use torii_ir::name::ANY_HOST as ANY;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_resource::hostname;
use torii_resource::wildcard::best_match;

use crate::kuma::listener::ListenerGroup;
use crate::mesh_routes::listener_rules::HostRule;

/// Routes sorted by name, without duplicates.
type Routes = Vec<Arc<IndexedRoute>>;

/// The HTTP routes of a listener by hostname.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoutesByHostname {
    /// By normalized hostname, which is `*` for routes that list none. No list is empty.
    valid: BTreeMap<String, Routes>,
    /// The routes that list an invalid hostname, by name.
    invalid: BTreeMap<Arc<str>, Arc<IndexedRoute>>,
}

/// A virtual host.
#[derive(Debug)]
pub(crate) struct Host<'a> {
    pub(crate) hostname: String,
    /// The listener that the virtual host belongs to.
    pub(crate) listener: &'a ListenerView,
    /// Sorted by name, without duplicates.
    pub(crate) routes: Vec<&'a Arc<IndexedRoute>>,
    /// The rules of MeshHTTPRoutes, sorted by key. Empty if there are `routes`.
    pub(crate) rules: Vec<&'a Arc<HostRule>>,
    /// Whether the hostname belongs to another listener, which clients select by SNI.
    pub(crate) misdirected: bool,
}

/// A virtual host under construction.
struct Draft<'a> {
    listener: &'a ListenerView,
    /// The lists may have routes in common.
    routes: Vec<&'a Routes>,
}

/// Returns the virtual hosts of one listener group in descending hostname order, so `*` is last.
/// `routes_of` returns the routes of the listener with an index. `served` contains the hostnames of
/// all served groups on the port.
pub(crate) fn hosts<'a>(
    group: &ListenerGroup<'a>,
    routes_of: impl Fn(usize) -> &'a RoutesByHostname,
    served: &BTreeSet<&str>,
    report: &mut Diagnostics,
) -> Vec<Host<'a>> {
    let listeners = &group.listeners;
    let mut drafts: BTreeMap<&str, Draft<'a>> = BTreeMap::new();
    let mut wildcard = None;
    for (hostname, listener) in listeners {
        let index = routes_of(listener.index);
        index.report_invalid(&group.routes, report);
        let draft = drafts.entry(hostname).or_insert_with(|| Draft {
            listener,
            routes: Vec::new(),
        });
        draft.listener = listener;
        if hostname == ANY {
            wildcard = Some((*listener, index));
            continue;
        }
        let matching = index.valid.iter().filter(|(named, _)| {
            hostname::covers(named, hostname) || hostname::covers(hostname, named)
        });
        draft.routes.extend(matching.map(|(_, routes)| routes));
    }
    // Use two passes, so that all hosts exist before wildcard hostnames are matched against them.
    if let Some((listener, index)) = wildcard {
        for (hostname, routes) in &index.valid {
            let draft = drafts.entry(hostname).or_insert_with(|| Draft {
                listener,
                routes: Vec::new(),
            });
            draft.routes.push(routes);
        }
        attach_wildcard_routes(index, &mut drafts);
    }
    if let Some((_, listener)) = listeners.first() {
        let catch_all = (group.hostname != ANY).then_some(ANY);
        let narrower = served
            .iter()
            .copied()
            .filter(|other| hostname::covers(&group.hostname, other));
        for hostname in narrower.filter(|other| *other != ANY).chain(catch_all) {
            drafts.entry(hostname).or_insert_with(|| Draft {
                listener,
                routes: Vec::new(),
            });
        }
    }
    let hosts = drafts.into_iter().rev().map(|(hostname, mut draft)| {
        let misdirected = best_match(hostname, served) != Some(&*group.hostname);
        if misdirected {
            draft.routes.clear();
        }
        let mut routes: Vec<_> = draft.routes.iter().copied().flatten().collect();
        if draft.routes.len() > 1 {
            routes.sort_by(|left, right| left.name.cmp(&right.name));
            routes.dedup_by(|left, right| left.name == right.name);
        }
        Host {
            hostname: hostname.to_owned(),
            listener: draft.listener,
            routes,
            rules: Vec::new(),
            misdirected,
        }
    });
    hosts.collect()
}

/// Attaches the routes of the `*` listener that name a wildcard to the hosts below it.
fn attach_wildcard_routes<'a>(index: &'a RoutesByHostname, drafts: &mut BTreeMap<&str, Draft<'a>>) {
    let by_suffix: BTreeMap<&str, &Routes> = index
        .valid
        .iter()
        .filter_map(|(name, routes)| Some((name.strip_prefix('*')?, routes)))
        .collect();
    for (hostname, draft) in drafts {
        let suffixes = hostname.match_indices('.').map(|(dot, _)| &hostname[dot..]);
        draft
            .routes
            .extend(suffixes.filter_map(|suffix| by_suffix.get(suffix).copied()));
    }
}

impl RoutesByHostname {
    /// Adds a route under each of its valid hostnames.
    pub(crate) fn insert(&mut self, route: &Arc<IndexedRoute>) {
        for hostname in hostnames(route) {
            let Some(hostname) = hostname else {
                self.invalid.insert(route.name.clone(), route.clone());
                continue;
            };
            let routes = self.valid.entry(hostname).or_default();
            if let Err(index) = routes.binary_search_by(|other| other.name.cmp(&route.name)) {
                routes.insert(index, route.clone());
            }
        }
    }

    /// Removes the version of a route that was added.
    pub(crate) fn remove(&mut self, route: &IndexedRoute) {
        self.invalid.remove(&route.name);
        for hostname in hostnames(route).flatten() {
            let Some(routes) = self.valid.get_mut(&hostname) else {
                continue;
            };
            if let Ok(index) = routes.binary_search_by(|other| other.name.cmp(&route.name)) {
                routes.remove(index);
            }
            if routes.is_empty() {
                self.valid.remove(&hostname);
            }
        }
    }

    fn report_invalid(&self, xds_name: &str, report: &mut Diagnostics) {
        for route in self.invalid.values() {
            let location = DiagnosticLocation {
                xds_name,
                resource: &route.key,
            };
            let configured = route.http().into_iter().flat_map(|http| &http.hostnames);
            for (i, hostname) in configured.enumerate() {
                if hostname::normalize(hostname).is_none() {
                    let reason = format!(
                        "'{hostname}' is ignored: must be a DNS name, optionally prefixed with '*.'"
                    );
                    report.error(location, format!("conf.http.hostnames[{i}]"), reason);
                }
            }
        }
    }
}

/// Returns the normalized hostnames of an HTTP route, with `None` for each invalid one.
fn hostnames(route: &IndexedRoute) -> impl Iterator<Item = Option<String>> {
    route.http().into_iter().flat_map(|http| {
        let configured = http.hostnames.iter().map(|name| hostname::normalize(name));
        configured.chain(http.hostnames.is_empty().then(|| Some(ANY.to_owned())))
    })
}

#[cfg(test)]
mod tests;
