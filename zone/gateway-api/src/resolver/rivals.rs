//! Finds the HTTPRoutes and GRPCRoutes whose hostnames intersect with those of a route of the other
//! kind (`GRPCRouteSpec.hostnames`). A route that lists no hostname has no such rivals.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::acceptance::intersection;

use crate::model::{ResolvedRoute, RouteKind};
use crate::multimap::MultiMap;

/// Routes by their kind and by each hostname. That is reversed, so that the names under a wildcard
/// are adjacent.
#[derive(Debug, Default)]
pub(super) struct RivalIndex(MultiMap<(RouteKind, String), ResourceKey>);

impl RivalIndex {
    pub(super) fn insert(&mut self, key: &ResourceKey, route: &ResolvedRoute) {
        for name in reversed(route.kind, &route.hostnames) {
            self.0.insert((route.kind, name), key.clone());
        }
    }

    pub(super) fn remove(&mut self, key: &ResourceKey, route: &ResolvedRoute) {
        for name in reversed(route.kind, &route.hostnames) {
            self.0.remove((route.kind, name), key.clone());
        }
    }

    /// Returns the rivals of a route with this kind and these hostnames, on any listener.
    pub(super) fn find(&self, kind: RouteKind, hostnames: &[Arc<str>]) -> BTreeSet<&ResourceKey> {
        let other = match kind {
            RouteKind::Http => RouteKind::Grpc,
            _ => RouteKind::Http,
        };
        let mut found = BTreeSet::new();
        for name in reversed(kind, hostnames) {
            let dots = name.match_indices('.');
            let wildcards = dots.map(|(dot, _)| format!("{}*", &name[..=dot]));
            for covering in wildcards.chain([name.clone()]) {
                found.extend(self.0.get(&(other, covering)));
            }
            if let Some(domain) = name.strip_suffix('*') {
                let later = self.0.iter_from((other, domain.to_owned()));
                let covered = later
                    .take_while(|((kind, name), _)| *kind == other && name.starts_with(domain));
                found.extend(covered.map(|(_, route)| route));
            }
        }
        found
    }
}

/// Returns a hostname that two routes both list or cover, and that the listener matches.
pub(super) fn common_hostname<'a>(
    [own, other]: [&'a [Arc<str>]; 2],
    listener: &'a Arc<str>,
) -> Option<&'a Arc<str>> {
    listed(own).find_map(|own| {
        listed(other).find_map(|other| intersection(listener, intersection(own, other)?))
    })
}

fn listed(hostnames: &[Arc<str>]) -> impl Iterator<Item = &Arc<str>> {
    hostnames.iter().filter(|name| &***name != "*")
}

fn reversed(kind: RouteKind, hostnames: &[Arc<str>]) -> impl Iterator<Item = String> {
    let is_http = matches!(kind, RouteKind::Http | RouteKind::Grpc);
    let names = listed(hostnames).filter(move |_| is_http);
    names.map(|name| name.chars().rev().collect())
}
