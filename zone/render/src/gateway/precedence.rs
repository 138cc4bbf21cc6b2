//! The order of entries in a virtual host: Envoy takes the first match (gateway-xds §3.4 with its DO lines).
//!
//! A total order: two different entries of a host never compare equal.

use std::cmp::Ordering;
use std::sync::Arc;

use torii_mesh::IndexedRoute;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_resource::Stamp;
use torii_resource::http_match::MatchRank;

use crate::gateway::entry::RouteEntry;

/// An entry's place in the order of its host. The order of the fields is the order of the rules.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SortKey {
    pub(crate) rank: MatchRank,
    created: Stamp,
    /// Name of the route.
    pub(crate) name: Arc<str>,
    rule: usize,
    r#match: usize,
}

impl SortKey {
    /// Path of the match in its route.
    pub(crate) fn field(&self) -> String {
        format!("conf.http.rules[{}].matches[{}]", self.rule, self.r#match)
    }

    /// The match, in the rules of its route.
    pub(crate) fn find<'a>(&self, route: &'a IndexedRoute) -> Option<&'a Match> {
        route
            .http()?
            .rules
            .get(self.rule)?
            .matches
            .get(self.r#match)
    }

    /// Why this entry stands after the other, in words.
    pub(crate) fn why_after(&self, earlier: &Self) -> &'static str {
        if let Some(why) = self.rank.why_after(&earlier.rank) {
            why
        } else if self.created != earlier.created {
            "the older route comes first"
        } else if self.name != earlier.name {
            "of equals the route that is first by name comes first"
        } else {
            "of equals in one route the first in the document comes first"
        }
    }
}

/// Compares two entries of one host.
pub(crate) fn compare(one: &RouteEntry<'_>, other: &RouteEntry<'_>) -> Ordering {
    key(one).cmp(&key(other))
}

/// The place of an entry, without the entry.
pub(crate) fn key(entry: &RouteEntry<'_>) -> SortKey {
    let origin = &entry.origin;
    SortKey {
        rank: MatchRank::of(entry.criteria),
        created: origin.route.created,
        name: origin.route.name.clone(),
        rule: origin.rule,
        r#match: origin.r#match,
    }
}

#[cfg(test)]
mod tests;
