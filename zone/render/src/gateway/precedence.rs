//! Orders the route entries of a virtual host, where Envoy uses the first match (gateway-xds §3.4,
//! including its DO lines).
//!
//! The order is total: two different entries of a host never compare equal.

use std::cmp::Ordering;
use std::sync::Arc;

use torii_mesh::IndexedRoute;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_resource::Stamp;
use torii_resource::http_match::MatchRank;

use crate::gateway::entry::RouteEntry;

/// The precedence of an entry within its virtual host. Fields are compared in declaration order.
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
    /// Returns the field path of the match in its route.
    pub(crate) fn field(&self) -> String {
        format!("conf.http.rules[{}].matches[{}]", self.rule, self.r#match)
    }

    /// Looks up the match in `route`.
    pub(crate) fn find<'a>(&self, route: &'a IndexedRoute) -> Option<&'a Match> {
        route
            .http()?
            .rules
            .get(self.rule)?
            .matches
            .get(self.r#match)
    }

    /// Explains why this entry has lower precedence than `earlier`.
    pub(crate) fn explain_order(&self, earlier: &Self) -> &'static str {
        if let Some(reason) = self.rank.explain_order(&earlier.rank) {
            reason
        } else if self.created != earlier.created {
            "the older route comes first"
        } else if self.name != earlier.name {
            "equal matches are ordered by route name"
        } else {
            "equal matches in one route keep their document order"
        }
    }
}

/// Compares two entries of one virtual host by precedence.
pub(crate) fn compare(left: &RouteEntry<'_>, right: &RouteEntry<'_>) -> Ordering {
    sort_key(left).cmp(&sort_key(right))
}

/// Returns the sort key of an entry.
pub(crate) fn sort_key(entry: &RouteEntry<'_>) -> SortKey {
    let origin = &entry.origin;
    SortKey {
        rank: MatchRank::new(entry.criteria),
        created: origin.route.created,
        name: origin.route.name.clone(),
        rule: origin.rule,
        r#match: origin.r#match,
    }
}

#[cfg(test)]
mod tests;
