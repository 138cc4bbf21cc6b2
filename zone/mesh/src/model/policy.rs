//! Policies of all kinds, found by kind.
//!
//! Whoever reads them reads as one [`AttachmentPoint`], and the compiler refuses kinds that do not say that they govern it: the index
//! would not tell that side when one of them changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_resource::policy::{
    AnyPolicy, AttachmentPoint, Candidate, ConnectionPolicy, Policy, PolicyKind, governs,
};
use torii_resource::tags::{TagRank, Tags};

type ByName = BTreeMap<Arc<str>, Arc<dyn AnyPolicy>>;

/// Policies of one mesh. Cheap to clone: every proxy's view has them.
#[derive(Clone, Debug, Default)]
pub(crate) struct PolicySet {
    /// None is empty.
    by_kind: Arc<BTreeMap<&'static str, Arc<ByName>>>,
}

/// The former and the new value of a policy that has changed.
#[derive(Debug)]
pub(crate) struct ChangedPolicy {
    values: Vec<Arc<dyn AnyPolicy>>,
}

impl ChangedPolicy {
    /// Whether either selects who has these tags.
    pub(crate) fn selects(&self, tags: &Tags) -> bool {
        self.values.iter().any(|one| one.selects(tags).is_some())
    }
}

impl PolicySet {
    /// Policies of a kind, in order of name.
    pub(crate) fn of<K: PolicyKind>(&self) -> impl Iterator<Item = &Policy<K>> + Clone {
        self.named(K::DESCRIPTOR.name)
            .filter_map(|policy| policy.of_kind())
    }

    /// Puts one in, or takes it out; none when that changes nothing.
    pub(crate) fn put(
        &mut self,
        kind: &'static str,
        name: &str,
        new: Option<Arc<dyn AnyPolicy>>,
    ) -> Option<ChangedPolicy> {
        let before = self.by_kind.get(kind).and_then(|table| table.get(name));
        // The former value stays then: whoever holds it sees that it is the same.
        let same = match (before, &new) {
            (Some(before), Some(new)) => before.is_like(&**new),
            (before, new) => before.is_none() && new.is_none(),
        };
        if same {
            return None;
        }
        let values = before.into_iter().chain(&new).cloned().collect();
        let by_kind = Arc::make_mut(&mut self.by_kind);
        let table = Arc::make_mut(by_kind.entry(kind).or_default());
        match new {
            Some(new) => table.insert(Arc::from(name), new),
            None => table.remove(name),
        };
        if table.is_empty() {
            by_kind.remove(kind);
        }
        Some(ChangedPolicy { values })
    }

    /// All of them.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<dyn AnyPolicy>> {
        self.by_kind.values().flat_map(|table| table.values())
    }

    /// Policies that govern a side and select who has these tags.
    pub(crate) fn selecting(&self, side: AttachmentPoint, tags: &Tags) -> Self {
        let by_kind = self.governing(side).filter_map(|(kind, table)| {
            let selecting = table.iter().filter(|(_, one)| one.selects(tags).is_some());
            let selecting: ByName = selecting
                .map(|(name, one)| (name.clone(), one.clone()))
                .collect();
            (!selecting.is_empty()).then(|| (kind, Arc::new(selecting)))
        });
        Self {
            by_kind: Arc::new(by_kind.collect()),
        }
    }

    /// Policies for a listener with these merged tags.
    pub(crate) fn of_listener(&self, tags: &Tags) -> ListenerPolicies {
        let mut found = ListenerPolicies::default();
        for (kind, _) in self.governing(AttachmentPoint::Listener) {
            found.update(kind, tags, self);
        }
        found
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_kind.is_empty()
    }

    /// Whether both have the very same tables; false when that cannot be told without looking at them.
    pub(crate) fn shares(&self, other: &Self) -> bool {
        let mut tables = self.by_kind.iter().zip(&*other.by_kind);
        Arc::ptr_eq(&self.by_kind, &other.by_kind)
            || self.by_kind.len() == other.by_kind.len()
                && tables.all(|((kind, one), (other_kind, other))| {
                    kind == other_kind && Arc::ptr_eq(one, other)
                })
    }

    fn governing(&self, side: AttachmentPoint) -> impl Iterator<Item = (&'static str, &ByName)> {
        let tables = self.by_kind.iter().map(|(kind, table)| (*kind, &**table));
        tables.filter(move |(_, table)| {
            let mut policies = table.values();
            policies
                .next()
                .is_some_and(|one| one.governs().contains(&side))
        })
    }

    fn named(&self, kind: &str) -> impl Iterator<Item = &Arc<dyn AnyPolicy>> + Clone {
        let table = self.by_kind.get(kind).into_iter();
        table.flat_map(|table| table.values())
    }
}

/// The policies whose sources match the merged tags of a listener (policies §3.2).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListenerPolicies {
    /// In order of name; none is empty.
    by_kind: BTreeMap<&'static str, Vec<Ranked>>,
}

/// A policy whose sources match, and how specifically they do.
#[derive(Clone, Debug)]
struct Ranked {
    policy: Arc<dyn AnyPolicy>,
    rank: TagRank,
}

impl PartialEq for Ranked {
    /// The same stored policy, in the same way.
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.policy, &other.policy) && self.rank == other.rank
    }
}

impl ListenerPolicies {
    /// Policies of a kind, in order of name.
    pub fn of<K: ConnectionPolicy>(&self) -> Vec<Candidate<'_, K>> {
        const { assert_governs::<K>(AttachmentPoint::Listener) };
        let ranked = self.by_kind.get(K::DESCRIPTOR.name).into_iter().flatten();
        let candidates = ranked.filter_map(|one| {
            Some(Candidate {
                policy: one.policy.of_kind()?,
                rank: one.rank,
            })
        });
        candidates.collect()
    }

    /// Brings those of one kind up to date.
    pub(crate) fn update(&mut self, kind: &'static str, tags: &Tags, all: &PolicySet) {
        let ranked = all.named(kind).filter_map(|policy| {
            let rank = policy.selects(tags)?;
            Some(Ranked {
                policy: policy.clone(),
                rank,
            })
        });
        let ranked: Vec<Ranked> = ranked.collect();
        if ranked.is_empty() {
            self.by_kind.remove(kind);
        } else {
            self.by_kind.insert(kind, ranked);
        }
    }
}

/// Refuses to compile what would read policies of a kind that do not govern it.
pub(crate) const fn assert_governs<K: PolicyKind>(side: AttachmentPoint) {
    assert!(
        governs::<K>(side),
        "this kind of policies does not say that it governs what reads it here: add that to what its file says"
    );
}
