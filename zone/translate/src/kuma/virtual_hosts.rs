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

use torii_ir::name::ANY_HOST as ANY;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_mesh::{IndexedRoute, ListenerView};
use torii_resource::hostname;

use crate::kuma::listener::ListenerGroup;

/// A route with its normalized hostnames. An empty list matches every host.
#[derive(Debug)]
struct Candidate<'a> {
    route: &'a Arc<IndexedRoute>,
    hostnames: Vec<String>,
}

/// A virtual host.
#[derive(Debug)]
pub(crate) struct Host<'a> {
    pub(crate) hostname: String,
    /// The listener that the virtual host belongs to.
    pub(crate) listener: &'a ListenerView,
    /// Sorted by name, without duplicates.
    pub(crate) routes: Vec<&'a Arc<IndexedRoute>>,
    /// Whether the hostname belongs to another listener, which clients select by SNI.
    pub(crate) misdirected: bool,
}

/// A virtual host under construction. `routes` may contain duplicates.
struct Draft<'a> {
    listener: &'a ListenerView,
    routes: Vec<&'a Arc<IndexedRoute>>,
}

/// Returns the virtual hosts of one listener group in descending hostname order, so `*` is last.
/// `served` contains the hostnames of all served groups on the port.
pub(crate) fn hosts<'a>(
    group: &ListenerGroup<'a>,
    served: &BTreeSet<&str>,
    report: &mut Diagnostics,
) -> Vec<Host<'a>> {
    let (listeners, resource_name) = (&group.listeners, &*group.routes);
    let mut drafts: BTreeMap<String, Draft<'a>> = BTreeMap::new();
    let mut wildcard = None;
    for (hostname, listener) in listeners {
        let candidates = listener
            .routes
            .iter()
            .filter_map(|route| parse_candidate(route, resource_name, report));
        if hostname == ANY {
            wildcard = Some((*listener, candidates.collect::<Vec<_>>()));
        }
        drafts.insert(
            hostname.clone(),
            Draft {
                listener,
                routes: Vec::new(),
            },
        );
    }
    // Use two passes, so that all hosts exist before wildcard hostnames are matched against them.
    if let Some((listener, candidates)) = &wildcard {
        for hostname in candidates.iter().flat_map(|candidate| &candidate.hostnames) {
            drafts.entry(hostname.clone()).or_insert_with(|| Draft {
                listener,
                routes: Vec::new(),
            });
        }
        attach_wildcard_routes(candidates, &mut drafts);
    }
    for (hostname, listener) in listeners.iter().filter(|(hostname, _)| hostname != ANY) {
        let Some(draft) = drafts.get_mut(hostname) else {
            continue;
        };
        for route in &listener.routes {
            if parse_candidate(route, resource_name, report)
                .is_some_and(|candidate| candidate.matches_host(hostname))
            {
                draft.routes.push(route);
            }
        }
    }
    if let Some((_, listener)) = listeners.first() {
        let catch_all = (group.hostname != ANY).then_some(ANY);
        let narrower = served.iter().copied();
        let narrower = narrower.filter(|other| hostname::covers(&group.hostname, other));
        for hostname in narrower.filter(|other| *other != ANY).chain(catch_all) {
            drafts.entry(hostname.to_owned()).or_insert_with(|| Draft {
                listener,
                routes: Vec::new(),
            });
        }
    }
    let hosts = drafts.into_iter().rev().map(|(hostname, mut draft)| {
        let misdirected = match_sni(&hostname, served) != Some(&*group.hostname);
        if misdirected {
            draft.routes.clear();
        }
        // Takes linear time if all routes come from one listener, because they are already sorted.
        draft
            .routes
            .sort_by(|left, right| left.name.cmp(&right.name));
        draft
            .routes
            .dedup_by(|left, right| Arc::ptr_eq(left, right) || left.name == right.name);
        Host {
            hostname,
            listener: draft.listener,
            routes: draft.routes,
            misdirected,
        }
    });
    hosts.collect()
}

/// Returns the served hostname that SNI matching selects for `hostname`: an exact match, or else
/// the most specific wildcard.
fn match_sni<'s>(hostname: &str, served: &BTreeSet<&'s str>) -> Option<&'s str> {
    let mut rest = hostname.strip_prefix("*.").unwrap_or(hostname);
    let mut found = served.get(hostname);
    while found.is_none()
        && let Some((_, parent)) = rest.split_once('.')
    {
        found = served.get(&*format!("*.{parent}"));
        rest = parent;
    }
    found.or_else(|| served.get(ANY)).copied()
}

/// Attaches the routes of the `*` listener to the hosts that their hostnames match.
fn attach_wildcard_routes<'a>(
    candidates: &[Candidate<'a>],
    drafts: &mut BTreeMap<String, Draft<'a>>,
) {
    // Sort by reversed hostname, so that the hosts covered by a wildcard are adjacent.
    let mut reversed: Vec<(String, String)> = drafts
        .keys()
        .map(|hostname| (hostname.chars().rev().collect(), hostname.clone()))
        .collect();
    reversed.sort_unstable();
    let mut attach = |hostname: &str, route: &'a Arc<IndexedRoute>| {
        if let Some(draft) = drafts.get_mut(hostname) {
            draft.routes.push(route);
        }
    };
    for candidate in candidates {
        if candidate.hostnames.is_empty() {
            attach(ANY, candidate.route);
        }
        for hostname in &candidate.hostnames {
            attach(hostname, candidate.route);
            let Some(suffix) = hostname.strip_prefix("*.") else {
                continue;
            };
            let reversed_suffix: String = suffix.chars().rev().chain(['.']).collect();
            let first = reversed.partition_point(|(name, _)| *name < reversed_suffix);
            let covered = reversed[first..]
                .iter()
                .take_while(|(name, _)| name.starts_with(&reversed_suffix));
            for (_, covered) in covered {
                attach(covered, candidate.route);
            }
        }
    }
}

impl Candidate<'_> {
    /// Returns whether the route applies to any request for this hostname.
    fn matches_host(&self, hostname: &str) -> bool {
        self.hostnames.is_empty()
            || self.hostnames.iter().any(|route_hostname| {
                hostname::covers(route_hostname, hostname)
                    || hostname::covers(hostname, route_hostname)
            })
    }
}

/// Pairs a route with its valid hostnames. Returns `None` if the route lists hostnames and none of
/// them is valid.
fn parse_candidate<'a>(
    route: &'a Arc<IndexedRoute>,
    resource_name: &str,
    report: &mut Diagnostics,
) -> Option<Candidate<'a>> {
    let configured = &route.http()?.hostnames;
    let location = DiagnosticLocation {
        xds_name: resource_name,
        resource: &route.key,
    };
    let mut hostnames = Vec::with_capacity(configured.len());
    for (i, hostname) in configured.iter().enumerate() {
        match hostname::normalize(hostname) {
            Some(hostname) => hostnames.push(hostname),
            None => report.error(
                location,
                format!("conf.http.hostnames[{i}]"),
                format!(
                    "'{hostname}' is ignored: must be a DNS name, optionally prefixed with '*.'"
                ),
            ),
        }
    }
    (configured.is_empty() || !hostnames.is_empty()).then_some(Candidate { route, hostnames })
}

#[cfg(test)]
mod tests;
