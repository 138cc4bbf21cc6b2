//! Policies of all kinds, indexed by kind.
//!
//! Every reader accesses policies as one [`AttachmentPoint`]. Reading a kind that does not declare
//! that attachment point is a compile error, because the index would not invalidate the reader when
//! such a policy changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::policy::{
    AnyPolicy, AttachmentPoint, Candidate, ConnectionPolicy, Policy, PolicyKind, applies_to,
};
use torii_resource::tags::{ANY, TagRank, Tags, match_rank};
use torii_resource::targetref::MatchedPolicies;

use crate::view::OutboundView;

type ByName = BTreeMap<Arc<str>, Arc<dyn AnyPolicy>>;

/// The policies of one mesh. Cheap to clone, because the view of every proxy contains them.
#[derive(Clone, Debug, Default)]
pub(crate) struct PolicySet {
    /// Contains no empty tables.
    by_kind: Arc<BTreeMap<&'static str, Arc<ByName>>>,
}

/// The old and new versions of a changed policy.
#[derive(Debug)]
pub(crate) struct ChangedPolicy {
    versions: Vec<Arc<dyn AnyPolicy>>,
}

impl ChangedPolicy {
    /// Returns whether either version selects these tags.
    pub(crate) fn selects(&self, tags: &Tags) -> bool {
        self.versions
            .iter()
            .any(|policy| policy.selects(tags).is_some())
    }
}

impl PolicySet {
    /// Returns the policies of kind `K`, sorted by name.
    pub(crate) fn of_kind<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        self.by_kind_name(K::DESCRIPTOR.name)
            .filter_map(|policy| policy.downcast())
    }

    /// Adds, replaces or removes a policy. Returns `None` if nothing changed.
    pub(crate) fn put(
        &mut self,
        kind: &'static str,
        name: &str,
        new: Option<Arc<dyn AnyPolicy>>,
    ) -> Option<ChangedPolicy> {
        let before = self.by_kind.get(kind).and_then(|table| table.get(name));
        // Keep the old value if it is equivalent, so that pointer comparisons see no change.
        let same = match (before, &new) {
            (Some(before), Some(new)) => before.is_equivalent(&**new),
            (before, new) => before.is_none() && new.is_none(),
        };
        if same {
            return None;
        }
        let versions = before.into_iter().chain(&new).cloned().collect();
        let by_kind = Arc::make_mut(&mut self.by_kind);
        let table = Arc::make_mut(by_kind.entry(kind).or_default());
        match new {
            Some(new) => table.insert(Arc::from(name), new),
            None => table.remove(name),
        };
        if table.is_empty() {
            by_kind.remove(kind);
        }
        Some(ChangedPolicy { versions })
    }

    /// Returns the policies of all kinds.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<dyn AnyPolicy>> {
        self.by_kind.values().flat_map(|table| table.values())
    }

    /// Returns the policies that apply to `point` and select these tags.
    pub(crate) fn selecting(&self, point: AttachmentPoint, tags: &Tags) -> Self {
        let by_kind = self.applying_to(point).filter_map(|(kind, table)| {
            let selecting: ByName = table
                .iter()
                .filter(|(_, policy)| policy.selects(tags).is_some())
                .map(|(name, policy)| (name.clone(), policy.clone()))
                .collect();
            (!selecting.is_empty()).then(|| (kind, Arc::new(selecting)))
        });
        Self {
            by_kind: Arc::new(by_kind.collect()),
        }
    }

    /// Returns the policies of kind `K`, sharing their table.
    pub(crate) fn only<K: PolicyKind>(&self) -> Self {
        let table = self.by_kind.get_key_value(K::DESCRIPTOR.name);
        let table = table.map(|(kind, table)| (*kind, table.clone()));
        Self {
            by_kind: Arc::new(table.into_iter().collect()),
        }
    }

    /// Returns the policies for a listener with these merged tags.
    pub(crate) fn for_listener(&self, tags: &Tags) -> ListenerPolicies {
        let mut policies = ListenerPolicies::default();
        for (kind, _) in self.applying_to(AttachmentPoint::Listener) {
            policies.update(kind, tags, self);
        }
        policies
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_kind.is_empty()
    }

    /// Returns whether both sets share the same tables. Compares pointers only, so equal sets may
    /// return `false`.
    pub(crate) fn ptr_eq(&self, other: &Self) -> bool {
        let mut tables = self.by_kind.iter().zip(&*other.by_kind);
        Arc::ptr_eq(&self.by_kind, &other.by_kind)
            || self.by_kind.len() == other.by_kind.len()
                && tables.all(|((kind, table), (other_kind, other))| {
                    kind == other_kind && Arc::ptr_eq(table, other)
                })
    }

    fn applying_to(&self, point: AttachmentPoint) -> impl Iterator<Item = (&'static str, &ByName)> {
        let tables = self.by_kind.iter().map(|(kind, table)| (*kind, &**table));
        tables.filter(move |(_, table)| {
            table
                .values()
                .next()
                .is_some_and(|policy| policy.attachment_points().contains(&point))
        })
    }

    fn by_kind_name(&self, kind: &str) -> impl Iterator<Item = &Arc<dyn AnyPolicy>> + Clone {
        let table = self.by_kind.get(kind).into_iter();
        table.flat_map(|table| table.values())
    }
}

impl OutboundView {
    /// Reduces one of the proxy's tag sets to what the sources of [its policies](Self::policies)
    /// require. A value that only wildcards match becomes `*`. Every source matches the result with
    /// the same rank as `tags`, or matches neither.
    pub fn selected_tags(&self, tags: &Tags) -> Tags {
        let tables = self.policies.applying_to(AttachmentPoint::Client);
        let policies = tables.flat_map(|(_, table)| table.values());
        let mut selected = Tags::new();
        for policy in policies.filter(|policy| policy.selects(tags).is_some()) {
            let sources = policy.selector_fields().into_iter().take(1);
            let sources = sources.flat_map(|(_, sources)| sources);
            let matching = sources.filter(|source| match_rank(&source.r#match, tags).is_some());
            for (key, value) in matching.flat_map(|source| &source.r#match) {
                if value != ANY || !selected.contains_key(key) {
                    selected.insert(key.clone(), value.clone());
                }
            }
        }
        selected
    }
}

/// The policies whose sources match the merged tags of a listener (policies §3.2).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListenerPolicies {
    /// The targetRef policies that select the listener, except routes.
    pub matched: MatchedPolicies,
    /// Sorted by name. Contains no empty lists.
    by_kind: BTreeMap<&'static str, Vec<RankedPolicy>>,
}

/// A policy whose sources match, with the specificity of the match.
#[derive(Clone, Debug)]
struct RankedPolicy {
    policy: Arc<dyn AnyPolicy>,
    rank: TagRank,
}

impl PartialEq for RankedPolicy {
    /// Compares the policy by identity and the rank by value.
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.policy, &other.policy) && self.rank == other.rank
    }
}

impl ListenerPolicies {
    /// Returns the policies of kind `K`, sorted by name.
    pub fn of_kind<K: ConnectionPolicy>(&self) -> Vec<Candidate<'_, K>> {
        const { assert_applies_to::<K>(AttachmentPoint::Listener) };
        let ranked = self.by_kind.get(K::DESCRIPTOR.name).into_iter().flatten();
        let candidates = ranked.filter_map(|entry| {
            Some(Candidate {
                policy: entry.policy.downcast()?,
                rank: entry.rank,
            })
        });
        candidates.collect()
    }

    /// Recomputes the policies of one kind.
    pub(crate) fn update(&mut self, kind: &'static str, tags: &Tags, all: &PolicySet) {
        let ranked: Vec<RankedPolicy> = all
            .by_kind_name(kind)
            .filter_map(|policy| {
                let rank = policy.selects(tags)?;
                Some(RankedPolicy {
                    policy: policy.clone(),
                    rank,
                })
            })
            .collect();
        if ranked.is_empty() {
            self.by_kind.remove(kind);
        } else {
            self.by_kind.insert(kind, ranked);
        }
    }
}

/// Fails compilation if policies of kind `K` do not apply to `point`.
pub(crate) const fn assert_applies_to<K: PolicyKind>(point: AttachmentPoint) {
    assert!(
        applies_to::<K>(point),
        "this policy kind does not declare the attachment point that reads it; add it to the kind's attachment points"
    );
}
