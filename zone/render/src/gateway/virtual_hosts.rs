//! Virtual hosts of one listener port, and which routes each has (gateway-xds §1.5-§1.7 with its DO lines).
//!
//! Independent of the order of listeners and routes.
//!
//! Browsers send requests for one host on a connection that they opened for another, when its certificate is good for both
//! (RFC 9113 §9.1.1). A table has a host for every such name that is another listener's: it answers 421, and they connect
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::IndexedRoute;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::listener::Group;
use crate::upstream::name::{self, ANY_HOST as ANY};

/// A route with its hostnames in the form in which hosts are compared; none given: it takes every host.
#[derive(Debug)]
struct Candidate<'a> {
    route: &'a Arc<IndexedRoute>,
    hostnames: Vec<String>,
}

/// A virtual host.
#[derive(Debug)]
pub(crate) struct Host<'a> {
    pub(crate) hostname: String,
    /// Merged tags of the listener that it comes from.
    pub(crate) tags: &'a Arc<Tags>,
    /// In order of name, each once.
    pub(crate) routes: Vec<&'a Arc<IndexedRoute>>,
    /// Whether it is another listener's, which clients find by server name.
    pub(crate) misdirected: bool,
}

/// Hosts under construction: a listener's tags, and its routes, which may be there twice.
struct Draft<'a> {
    tags: &'a Arc<Tags>,
    routes: Vec<&'a Arc<IndexedRoute>>,
}

/// The virtual hosts of the listeners of one group, hostnames descending (so `*` is last). `served` are the hostnames of
/// all groups of the port that are served.
pub(crate) fn hosts<'a>(
    group: &Group<'a>,
    served: &BTreeSet<&str>,
    report: &mut RenderDiagnostics,
) -> Vec<Host<'a>> {
    let (listeners, part) = (&group.listeners, &*group.routes);
    let mut drafts: BTreeMap<String, Draft<'a>> = BTreeMap::new();
    let mut wildcard = None;
    for (hostname, listener) in listeners {
        let candidates = listener
            .routes
            .iter()
            .filter_map(|route| candidate(route, part, report));
        if hostname == ANY {
            wildcard = Some((&listener.tags, candidates.collect::<Vec<_>>()));
        }
        drafts.insert(
            hostname.clone(),
            Draft {
                tags: &listener.tags,
                routes: Vec::new(),
            },
        );
    }
    // Two passes, so that every host exists before a wildcard hostname looks for the hosts that it covers.
    if let Some((tags, candidates)) = &wildcard {
        for hostname in candidates.iter().flat_map(|candidate| &candidate.hostnames) {
            drafts.entry(hostname.clone()).or_insert_with(|| Draft {
                tags,
                routes: Vec::new(),
            });
        }
        distribute(candidates, &mut drafts);
    }
    for (hostname, listener) in listeners.iter().filter(|(hostname, _)| hostname != ANY) {
        let Some(draft) = drafts.get_mut(hostname) else {
            continue;
        };
        for route in &listener.routes {
            if candidate(route, part, report).is_some_and(|candidate| candidate.meets(hostname)) {
                draft.routes.push(route);
            }
        }
    }
    if let Some((_, listener)) = listeners.first() {
        let everything = (group.hostname != ANY).then_some(ANY);
        let narrower = served.iter().copied();
        let narrower = narrower.filter(|other| name::covers(&group.hostname, other));
        for hostname in narrower.filter(|other| *other != ANY).chain(everything) {
            drafts.entry(hostname.to_owned()).or_insert_with(|| Draft {
                tags: &listener.tags,
                routes: Vec::new(),
            });
        }
    }
    let hosts = drafts.into_iter().rev().map(|(hostname, mut draft)| {
        let misdirected = chosen(&hostname, served) != Some(&*group.hostname);
        if misdirected {
            draft.routes.clear();
        }
        // Linear when all are of one listener, which has them in order.
        draft.routes.sort_by(|one, other| one.name.cmp(&other.name));
        draft
            .routes
            .dedup_by(|one, other| Arc::ptr_eq(one, other) || one.name == other.name);
        Host {
            hostname,
            tags: draft.tags,
            routes: draft.routes,
            misdirected,
        }
    });
    hosts.collect()
}

/// Hostname that takes clients which ask for this one: itself, or the narrowest wildcard around it.
fn chosen<'s>(hostname: &str, served: &BTreeSet<&'s str>) -> Option<&'s str> {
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

/// Gives the routes of the `*` listener to the hosts that their hostnames name or cover.
fn distribute<'a>(candidates: &[Candidate<'a>], drafts: &mut BTreeMap<String, Draft<'a>>) {
    // Hostnames read from the end: those that a wildcard covers are neighbours.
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
            let ending: String = suffix.chars().rev().chain(['.']).collect();
            let first = reversed.partition_point(|(name, _)| *name < ending);
            let covered = reversed[first..]
                .iter()
                .take_while(|(name, _)| name.starts_with(&ending));
            for (_, covered) in covered {
                attach(covered, candidate.route);
            }
        }
    }
}

impl Candidate<'_> {
    /// Whether the route has anything for a host of this name.
    fn meets(&self, hostname: &str) -> bool {
        self.hostnames.is_empty()
            || self
                .hostnames
                .iter()
                .any(|own| name::covers(own, hostname) || name::covers(hostname, own))
    }
}

/// A route with its usable hostnames; none when it names hosts and none of them is usable.
fn candidate<'a>(
    route: &'a Arc<IndexedRoute>,
    part: &str,
    report: &mut RenderDiagnostics,
) -> Option<Candidate<'a>> {
    let given = &route.http()?.hostnames;
    let place = DiagnosticLocation {
        part,
        resource: &route.key,
    };
    let mut hostnames = Vec::with_capacity(given.len());
    for (i, hostname) in given.iter().enumerate() {
        match name::host(hostname) {
            Some(hostname) => hostnames.push(hostname),
            None => report.error(
                place,
                format!("conf.http.hostnames[{i}]"),
                format!(
                    "'{hostname}' is neither a DNS name nor '*.' and a DNS name: it is left out"
                ),
            ),
        }
    }
    (given.is_empty() || !hostnames.is_empty()).then_some(Candidate { route, hostnames })
}

#[cfg(test)]
mod tests;
