//! Finds the route matches of a virtual host that are shadowed by earlier ones.

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_resource::http_match::{self, MatchRank};

use crate::gateway::precedence::SortKey;

/// Returns the entries whose requests are all matched by an earlier entry, each with a diagnostic
/// message. `keys` must be in precedence order. `get` returns the match of the entry at an index.
pub(crate) fn find<'k, 'm>(
    hostname: &str,
    keys: &[&'k SortKey],
    get: impl Fn(usize) -> Option<&'m Match>,
) -> Vec<(&'k SortKey, String)> {
    let ranks: Vec<&MatchRank> = keys.iter().map(|key| &key.rank).collect();
    let shadowed = http_match::find_shadowed(&ranks, get);
    let messages = shadowed.into_iter().map(|(later, earlier)| {
        let (later, earlier) = (keys[later], keys[earlier]);
        let reason = format!(
            "can never match on host {hostname}: shadowed by {} of {}, which has higher precedence ({})",
            earlier.field(),
            earlier.name,
            later.explain_order(earlier)
        );
        (later, reason)
    });
    messages.collect()
}
