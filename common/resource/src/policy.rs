//! Selects the source/destination policy that applies to a proxy, backend or route
//! (policies §1.4, §3; gateway-xds §6.1, §6.2).
//!
//! Every zone makes the same choice, because ties are broken by creation order at the origin and
//! then by name. Selection is generic: each kind declares its selectors and attachment points
//! through [`ConnectionPolicy`] or [`ProxyPolicy`]. The renderers implement the effect of a policy.
//!
//! A gateway computes the [`Candidate`]s for a listener's tags once. It then calls
//! [`for_destination`] for each backend, and [`for_route`] for settings that exist once per route.

mod any;
mod kind;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use torii_proto::kuma::mesh::v1alpha1::Selector;

use crate::defaults;
use crate::kind::Kind;
use crate::meta::{Resource, ResourceKey, Revision, Stamp};
use crate::tags::{ANY, SERVICE, TagRank, TagSet, Tags, match_rank};

pub use any::{AnyPolicy, PolicyEntry};
pub use kind::{AttachmentPoint, ConnectionPolicy, PolicyKind, ProxyPolicy, applies_to};
pub(crate) use kind::{connection_policy, proxy_policy};

/// A stored policy with its spec decoded.
pub struct Policy<K: Kind> {
    /// Kind, mesh and name.
    pub key: ResourceKey,
    /// When the policy was created at its origin. Used to break ties.
    pub created: Stamp,
    /// The decoded spec.
    pub spec: K::Spec,
}

impl<K: Kind> Policy<K> {
    /// Decodes a resource of kind `K`. An unmodified legacy default policy gets the current
    /// defaults (`defaults::upgrade_legacy_default`).
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        Ok(Self {
            key: resource.key.clone(),
            created: resource.created,
            spec: defaults::upgrade_legacy_default::<K>(&resource.key, resource.decode::<K>()?),
        })
    }

    /// Returns a key whose maximum is the newest policy, then the first by name.
    fn newest_key(&self) -> (Revision, jiff::Timestamp, Reverse<&str>) {
        (
            self.created.revision,
            self.created.time,
            Reverse(&self.key.name),
        )
    }

    /// Returns a key whose minimum is the oldest policy, then the first by name.
    fn oldest_key(&self) -> (Revision, jiff::Timestamp, &str) {
        (self.created.revision, self.created.time, &self.key.name)
    }
}

impl<K: Kind> fmt::Debug for Policy<K> {
    /// Omits the spec, which may be long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy")
            .field("key", &self.key)
            .field("created", &self.created)
            .finish_non_exhaustive()
    }
}

/// A policy whose sources match the merged tags of a gateway listener (policies §3.2).
pub struct Candidate<'a, K: Kind> {
    /// The policy.
    pub policy: &'a Policy<K>,
    /// Rank of its **first** matching source.
    pub rank: TagRank,
}

impl<K: Kind> Clone for Candidate<'_, K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K: Kind> Copy for Candidate<'_, K> {}

impl<K: Kind> fmt::Debug for Candidate<'_, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Candidate")
            .field("policy", self.policy)
            .field("rank", &self.rank)
            .finish()
    }
}

/// Selects the policy for one backend or mirror. Among the candidates whose destinations match the
/// backend's tags in the route, the most specific wins, then the newest, then the first by name
/// (policies §3.3).
///
/// For FaultInjection, the caller adds the backend's `kuma.io/protocol` to the tags
/// (policies §4.3).
pub fn for_destination<'a, K: ConnectionPolicy>(
    candidates: &[Candidate<'a, K>],
    destination: &Tags,
) -> Option<&'a Policy<K>> {
    most_specific(candidates.iter().filter_map(|candidate| {
        let rank = first_match(K::destinations(&candidate.policy.spec), destination)?;
        Some((candidate.rank + rank, candidate.policy))
    }))
}

/// Returns all policies that match one backend in order of precedence, starting with
/// [`for_destination`]'s. A setting that one policy omits comes from the next.
pub fn layers_for_destination<'a, K: ConnectionPolicy>(
    candidates: &[Candidate<'a, K>],
    destination: &Tags,
) -> Vec<&'a Policy<K>> {
    sort_by_precedence(candidates.iter().filter_map(|candidate| {
        let rank = first_match(K::destinations(&candidate.policy.spec), destination)?;
        Some((candidate.rank + rank, candidate.policy))
    }))
}

/// Selects the single policy for a route (policies §3.5). `backends` are in route order, exclude
/// mirrors, and are paired with their results from [`for_destination`]. A policy for all services
/// wins, then the **oldest**, then the first by name.
///
/// As in Kuma, a policy is ignored if its destinations do not name the backend's service, and a
/// policy that applies to several backends is only evaluated for the first one.
pub fn for_route<'a, 'b, K: ConnectionPolicy>(
    backends: impl IntoIterator<Item = (&'b Tags, Option<&'a Policy<K>>)>,
) -> Option<&'a Policy<K>> {
    let mut seen = BTreeSet::new();
    let mut wildcard = Vec::new();
    let mut specific = Vec::new();
    for (destination, policy) in backends {
        let Some(policy) = policy.filter(|policy| seen.insert(policy.key.name.as_str())) else {
            continue;
        };
        for selector in K::destinations(&policy.spec) {
            match selector.r#match.get(SERVICE) {
                Some(service) if service == ANY => wildcard.push(policy),
                Some(service) if destination.get(SERVICE) == Some(service) => specific.push(policy),
                Some(_) | None => {}
            }
        }
    }
    let candidates = if wildcard.is_empty() {
        specific
    } else {
        wildcard
    };
    candidates
        .into_iter()
        .min_by_key(|policy| policy.oldest_key())
}

/// Selects the policy for a whole proxy, given the tag sets of its inbounds or gateway. The most
/// specific wins, then the newest, then the first by name (policies §1.4, M1).
pub fn for_proxy<'a, K: ProxyPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
) -> Option<&'a Policy<K>> {
    most_specific(policies.into_iter().filter_map(|policy| {
        let rank = best_selector(K::selectors(&policy.spec), proxy)?;
        Some((rank, policy))
    }))
}

/// Selects the policy for a proxy's connections to a service (policies §1.4, M2). Ranking uses the
/// best matching source and only the destination's service tag. A gateway uses the TrafficLog for
/// [`PASS_THROUGH`].
pub fn for_outbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
    service: &str,
) -> Option<&'a Policy<K>> {
    layers_for_outbound(policies, proxy, service)
        .into_iter()
        .next()
}

/// Returns all policies for a proxy's connections to a service in order of precedence, starting
/// with [`for_outbound`]'s. A setting that one policy omits comes from the next.
pub fn layers_for_outbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
    service: &str,
) -> Vec<&'a Policy<K>> {
    let destination = Tags::from([(SERVICE.to_owned(), service.to_owned())]);
    sort_by_precedence(policies.into_iter().filter_map(|policy| {
        let source = best_match(K::sources(&policy.spec), proxy)?;
        let rank = best_match(K::destinations(&policy.spec), &[&destination])?;
        Some((source + rank, policy))
    }))
}

/// Service name for connections to destinations outside the mesh.
pub const PASS_THROUGH: &str = "pass_through";

/// Selects the policy for a destination with these tags, regardless of the client (policies §1.4,
/// M3). A TrafficPermission shadows all less specific ones. Use [`has_source`] to check which
/// clients it allows.
pub fn for_inbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    destination: &impl TagSet,
) -> Option<&'a Policy<K>> {
    most_specific(policies.into_iter().filter_map(|policy| {
        let rank = best_match(K::destinations(&policy.spec), &[destination])?;
        Some((rank, policy))
    }))
}

/// Returns all policies that apply to an inbound with these tags (policies §1.4, M4). They are
/// sorted by the specificity of their **first** source, then newest first, then by name.
///
/// Each policy appears once. Kuma lists a policy once per matching destination, which injects a
/// fault several times.
pub fn all_for_inbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    inbound: &Tags,
) -> Vec<&'a Policy<K>> {
    let mut matching: Vec<_> = policies
        .into_iter()
        .filter(|policy| first_match(K::destinations(&policy.spec), inbound).is_some())
        .collect();
    matching.sort_by_cached_key(|policy| {
        let first = K::sources(&policy.spec).first().map(selector_rank);
        (
            Reverse((first, policy.created.revision, policy.created.time)),
            policy.key.name.clone(),
        )
    });
    matching
}

/// Returns the rank that a selector has when it matches.
fn selector_rank(selector: &Selector) -> TagRank {
    let exact = selector.r#match.values().filter(|value| *value != ANY);
    TagRank {
        tags: selector.r#match.len(),
        exact: exact.count(),
    }
}

/// Returns whether any source of a policy matches any tag set of a proxy.
pub fn has_source<K: ConnectionPolicy>(policy: &Policy<K>, proxy: &[&Tags]) -> bool {
    best_match(K::sources(&policy.spec), proxy).is_some()
}

/// Returns whether any destination of a policy matches these tags.
pub fn has_destination<K: ConnectionPolicy>(policy: &Policy<K>, tags: &Tags) -> bool {
    first_match(K::destinations(&policy.spec), tags).is_some()
}

fn most_specific<'a, K: Kind>(
    ranked: impl Iterator<Item = (TagRank, &'a Policy<K>)>,
) -> Option<&'a Policy<K>> {
    ranked
        .max_by_key(|(rank, policy)| (*rank, policy.newest_key()))
        .map(|(_, policy)| policy)
}

/// Sorts policies by specificity, then newest first.
fn sort_by_precedence<'a, K: Kind>(
    ranked: impl Iterator<Item = (TagRank, &'a Policy<K>)>,
) -> Vec<&'a Policy<K>> {
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by(|(a, left), (b, right)| (*b, right.newest_key()).cmp(&(*a, left.newest_key())));
    ranked.into_iter().map(|(_, policy)| policy).collect()
}

/// Returns the rank of the first matching selector.
pub(crate) fn first_match(selectors: &[Selector], tags: &Tags) -> Option<TagRank> {
    selectors
        .iter()
        .find_map(|selector| match_rank(&selector.r#match, tags))
}

/// Returns the rank of the best matching proxy selector. An empty list matches every proxy with the
/// lowest rank.
pub(crate) fn best_selector(selectors: &[Selector], proxy: &[&Tags]) -> Option<TagRank> {
    if selectors.is_empty() {
        return Some(TagRank::default());
    }
    best_match(selectors, proxy)
}

fn best_match(selectors: &[Selector], tag_sets: &[&impl TagSet]) -> Option<TagRank> {
    selectors
        .iter()
        .flat_map(|selector| {
            tag_sets
                .iter()
                .filter_map(|tags| match_rank(&selector.r#match, *tags))
        })
        .max()
}

#[cfg(test)]
mod tests;
