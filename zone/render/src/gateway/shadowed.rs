//! Matches of a virtual host that no request comes to, in words.

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_resource::http_match::{self, MatchRank};

use crate::gateway::precedence::SortKey;

/// Of entries in their order, those whose requests an earlier one takes all; each with the reason. `get` gives the match of
/// an entry by its place.
pub(crate) fn find<'k, 'm>(
    hostname: &str,
    keys: &[&'k SortKey],
    get: impl Fn(usize) -> Option<&'m Match>,
) -> Vec<(&'k SortKey, String)> {
    let ranks: Vec<&MatchRank> = keys.iter().map(|key| &key.rank).collect();
    let hidden = http_match::overshadowed(&ranks, get);
    let told = hidden.into_iter().map(|(later, earlier)| {
        let (later, earlier) = (keys[later], keys[earlier]);
        let reason = format!(
            "can never match on host {hostname}: {} of {} takes all its requests and comes first ({})",
            earlier.field(),
            earlier.name,
            later.why_after(earlier)
        );
        (later, reason)
    });
    told.collect()
}
