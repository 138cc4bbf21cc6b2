//! Choice of the source/destination policy that governs something (policies §1.4, §3; gateway-xds §6.1, §6.2).
//!
//! PURE, and the same in every zone: ties are broken by creation at the origin, then by name. Knows no kind: a kind
//! says with [`ConnectionPolicy`] or [`ProxyPolicy`] where its selectors are and what it governs. What a policy does is
//! in the generators.
//!
//! A gateway finds the [`Candidate`]s for the tags of a listener once, and takes [`for_destination`] for every backend,
//! and [`for_route`] for what there is only one of in a route.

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
pub use kind::{AttachmentPoint, ConnectionPolicy, PolicyKind, ProxyPolicy, governs};
pub(crate) use kind::{connection_policy, proxy_policy};

/// A stored policy with its spec decoded.
pub struct Policy<K: Kind> {
    /// Identity.
    pub key: ResourceKey,
    /// Creation at the origin: what breaks ties.
    pub created: Stamp,
    /// The spec.
    pub spec: K::Spec,
}

impl<K: Kind> Policy<K> {
    /// Decodes a resource of kind `K`. A default policy of former days acts as today's (`defaults::renewed`).
    ///
    /// # Errors
    /// When the bytes are not that kind's message.
    pub fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        Ok(Self {
            key: resource.key.clone(),
            created: resource.created,
            spec: defaults::renewed::<K>(&resource.key, resource.decode::<K>()?),
        })
    }

    /// The greatest of these is the newest, then the first by name.
    fn newest(&self) -> (Revision, jiff::Timestamp, Reverse<&str>) {
        (
            self.created.revision,
            self.created.time,
            Reverse(&self.key.name),
        )
    }

    /// The least of these is the oldest, then the first by name.
    fn oldest(&self) -> (Revision, jiff::Timestamp, &str) {
        (self.created.revision, self.created.time, &self.key.name)
    }
}

impl<K: Kind> fmt::Debug for Policy<K> {
    /// Without the spec, which may be long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy")
            .field("key", &self.key)
            .field("created", &self.created)
            .finish_non_exhaustive()
    }
}

/// A policy whose sources match the merged tags of a gateway's listener (policies §3.2).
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

/// The policy of one backend, mirrors included: of the candidates whose destinations match the tags that the route
/// writes, the most specific, then the newest, then the first by name (policies §3.3).
///
/// For FaultInjection the caller adds the backend's `kuma.io/protocol` to the tags (policies §4.3).
pub fn for_destination<'a, K: ConnectionPolicy>(
    candidates: &[Candidate<'a, K>],
    destination: &Tags,
) -> Option<&'a Policy<K>> {
    most_specific(candidates.iter().filter_map(|candidate| {
        let rank = first_match(K::destinations(&candidate.policy.spec), destination)?;
        Some((candidate.rank + rank, candidate.policy))
    }))
}

/// All policies of one backend, the one that governs it ([`for_destination`]) first: what one leaves out, the next says.
pub fn layers_for_destination<'a, K: ConnectionPolicy>(
    candidates: &[Candidate<'a, K>],
    destination: &Tags,
) -> Vec<&'a Policy<K>> {
    layers(candidates.iter().filter_map(|candidate| {
        let rank = first_match(K::destinations(&candidate.policy.spec), destination)?;
        Some((candidate.rank + rank, candidate.policy))
    }))
}

/// The one policy of a route with these backends in order, mirrors not among them, each with what
/// [`for_destination`] gave for it (policies §3.5): one that names every service is preferred, then the **oldest**
/// wins, then the first by name.
///
/// A policy whose destinations do not name the backend's service is not found, and one that governs several backends
/// is looked at for the first of them only: both as in Kuma.
pub fn for_route<'a, 'b, K: ConnectionPolicy>(
    backends: impl IntoIterator<Item = (&'b Tags, Option<&'a Policy<K>>)>,
) -> Option<&'a Policy<K>> {
    let mut seen = BTreeSet::new();
    let (mut for_all, mut for_one) = (Vec::new(), Vec::new());
    for (destination, policy) in backends {
        let Some(policy) = policy.filter(|policy| seen.insert(policy.key.name.as_str())) else {
            continue;
        };
        for selector in K::destinations(&policy.spec) {
            match selector.r#match.get(SERVICE) {
                Some(service) if service == ANY => for_all.push(policy),
                Some(service) if destination.get(SERVICE) == Some(service) => for_one.push(policy),
                Some(_) | None => {}
            }
        }
    }
    let candidates = if for_all.is_empty() { for_one } else { for_all };
    candidates.into_iter().min_by_key(|policy| policy.oldest())
}

/// The policy of a whole proxy with these tag sets (of its inbounds, or its gateway tags): the most specific, then the
/// newest, then the first by name (policies §1.4, M1).
pub fn for_proxy<'a, K: ProxyPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
) -> Option<&'a Policy<K>> {
    most_specific(policies.into_iter().filter_map(|policy| {
        let rank = best_selector(K::selectors(&policy.spec), proxy)?;
        Some((rank, policy))
    }))
}

/// The policy of a proxy's connections to a service (policies §1.4, M2): its best source and the service alone are
/// ranked. A gateway's TrafficLog is that for [`PASS_THROUGH`].
pub fn for_outbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
    service: &str,
) -> Option<&'a Policy<K>> {
    layers_for_outbound(policies, proxy, service)
        .into_iter()
        .next()
}

/// All policies of a proxy's connections to a service, the one that governs them ([`for_outbound`]) first: what one leaves
/// out, the next says.
pub fn layers_for_outbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    proxy: &[&Tags],
    service: &str,
) -> Vec<&'a Policy<K>> {
    let destination = Tags::from([(SERVICE.to_owned(), service.to_owned())]);
    layers(policies.into_iter().filter_map(|policy| {
        let source = best_match(K::sources(&policy.spec), proxy)?;
        let rank = best_match(K::destinations(&policy.spec), &[&destination])?;
        Some((source + rank, policy))
    }))
}

/// The service of connections to nothing that the mesh knows.
pub const PASS_THROUGH: &str = "pass_through";

/// The policy in front of something with these tags, whoever connects (policies §1.4, M3): a TrafficPermission hides all
/// less specific ones. See [`has_source`] for whom it lets through.
pub fn for_inbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    destination: &impl TagSet,
) -> Option<&'a Policy<K>> {
    most_specific(policies.into_iter().filter_map(|policy| {
        let rank = best_match(K::destinations(&policy.spec), &[destination])?;
        Some((rank, policy))
    }))
}

/// The policies in front of an inbound with these tags that all act on it (policies §1.4, M4): those whose **first** source
/// is the most specific first, then the newest, then by name.
///
/// Each is there once: Kuma lists a policy as often as its destinations match, which injects a fault as often.
pub fn all_for_inbound<'a, K: ConnectionPolicy>(
    policies: impl IntoIterator<Item = &'a Policy<K>>,
    inbound: &Tags,
) -> Vec<&'a Policy<K>> {
    let matching = policies
        .into_iter()
        .filter(|policy| first_match(K::destinations(&policy.spec), inbound).is_some());
    let mut matching: Vec<_> = matching.collect();
    matching.sort_by_cached_key(|policy| {
        let first = K::sources(&policy.spec).first().map(written_rank);
        (
            Reverse((first, policy.created.revision, policy.created.time)),
            policy.key.name.clone(),
        )
    });
    matching
}

/// Rank of a selector by what is written in it, whatever it matches.
fn written_rank(selector: &Selector) -> TagRank {
    let exact = selector.r#match.values().filter(|value| *value != ANY);
    TagRank {
        tags: selector.r#match.len(),
        exact: exact.count(),
    }
}

/// Whether any source of a policy matches any tag set of a proxy.
pub fn has_source<K: ConnectionPolicy>(policy: &Policy<K>, proxy: &[&Tags]) -> bool {
    best_match(K::sources(&policy.spec), proxy).is_some()
}

fn most_specific<'a, K: Kind>(
    ranked: impl Iterator<Item = (TagRank, &'a Policy<K>)>,
) -> Option<&'a Policy<K>> {
    ranked
        .max_by_key(|(rank, policy)| (*rank, policy.newest()))
        .map(|(_, policy)| policy)
}

/// The most specific first; of two alike the newest.
fn layers<'a, K: Kind>(
    ranked: impl Iterator<Item = (TagRank, &'a Policy<K>)>,
) -> Vec<&'a Policy<K>> {
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by(|(a, one), (b, other)| (*b, other.newest()).cmp(&(*a, one.newest())));
    ranked.into_iter().map(|(_, policy)| policy).collect()
}

/// Rank of the first selector that matches.
pub(crate) fn first_match(selectors: &[Selector], tags: &Tags) -> Option<TagRank> {
    selectors
        .iter()
        .find_map(|selector| match_rank(&selector.r#match, tags))
}

/// Rank of the best selector of whole proxies; none at all select everything, as least specific.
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
