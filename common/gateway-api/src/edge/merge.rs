//! Decides which policy sets each field where several of one kind apply.
//!
//! A policy changes only the fields that it sets. For each, the most specific policy wins. At one level a
//! restriction beats a setting, a smaller body limit a larger one, and otherwise the older policy the newer.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use torii_ir::edge::FieldOrigin;
use torii_resource::edge::{FieldRole, SetField};

use super::{AttachedPolicy, PolicyContent, ResolvedPolicy};

/// Why a field of a policy is not in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defeat {
    /// A more specific policy sets it.
    Overridden,
    /// The AuthenticationPolicy of a broader object is not `overridable`.
    NotOverridable,
    /// A policy at the same level sets it, and no protection is lost.
    Conflicted,
    /// A policy at the same level sets it, and requests would lose this one's protection. They must fail.
    Irreconcilable,
}

/// A field of a policy that has another value in effect.
#[derive(Clone, Copy, Debug)]
pub struct LostField<'a> {
    /// The policy.
    pub policy: &'a ResolvedPolicy,
    /// Its field.
    pub field: &'a SetField,
    /// The policy that it lost to.
    pub winner: &'a ResolvedPolicy,
    /// Why it did.
    pub defeat: Defeat,
}

impl LostField<'_> {
    /// Returns the path of the field.
    pub fn path(&self) -> String {
        format!("spec.{}", self.field.path)
    }
}

/// The policies of one listener or rule, merged by field.
#[derive(Debug, Default)]
pub struct MergedPolicies<'a> {
    /// Those that have an effect, each once, from the broadest to the most specific and then by age.
    pub selected: Vec<&'a AttachedPolicy>,
    /// The fields that have none. It omits those whose winner has the same value.
    pub lost: Vec<LostField<'a>>,
    /// By the kind and the name of the field.
    winners: BTreeMap<(&'static str, &'static str), (&'a AttachedPolicy, &'a SetField)>,
}

impl<'a> MergedPolicies<'a> {
    /// Merges policies of any kinds. An invalid one takes part only if its requests must fail.
    pub fn new(attached: impl IntoIterator<Item = &'a AttachedPolicy>) -> Self {
        let mut all: Vec<_> = attached.into_iter().collect();
        all.retain(|entry| entry.policy.content.is_ok() || entry.policy.fails_closed());
        // The sort is stable, which keeps the order of a rule's filters.
        all.sort_by_key(|entry| (entry.level, &entry.policy.precedence));

        let mut candidates = Vec::new();
        for &entry in all.iter().filter(|entry| !entry.policy.adds_up()) {
            for (name, field) in entry.policy.fields.iter() {
                candidates.push((entry, name, field));
            }
        }
        // The owner of a broader object comes first, because it can forbid that its policy is overridden.
        candidates.sort_by_key(|(entry, _, field)| {
            let limit = match entry.policy.content {
                Ok(PolicyContent::BodyLimit(bytes)) => bytes,
                _ => 0,
            };
            (
                entry.level.owner(),
                Reverse((entry.level, field.role)),
                limit,
            )
        });
        let mut merged = Self::default();
        for (entry, name, field) in candidates {
            merged.add(entry, name, field);
        }

        for entry in all {
            let policy = &entry.policy;
            let mut fields = policy.fields.iter().peekable();
            let has_effect = policy.adds_up()
                || fields.peek().is_none()
                || fields.any(|(name, _)| merged.sets(policy, name));
            let mut selected = merged.selected.iter();
            if has_effect && selected.all(|other| other.policy.source != policy.source) {
                merged.selected.push(entry);
            }
        }
        merged
    }

    fn add(&mut self, entry: &'a AttachedPolicy, name: &'static str, field: &'a SetField) {
        let key = (entry.policy.kind, name);
        let Some(&(earlier, earlier_field)) = self.winners.get(&key) else {
            self.winners.insert(key, (entry, field));
            return;
        };
        let is_narrower = earlier.level.owner() < entry.level.owner();
        let is_same_policy = earlier.policy.source == entry.policy.source;
        let mut lost = LostField {
            policy: &entry.policy,
            field,
            winner: &earlier.policy,
            defeat: Defeat::Overridden,
        };
        if is_narrower && !is_same_policy && earlier.policy.forbids_override() {
            lost.defeat = Defeat::NotOverridable;
            self.lost.push(lost);
            return;
        }
        if is_narrower {
            // A policy that is attached twice keeps its veto.
            if !(is_same_policy && earlier.policy.forbids_override()) {
                self.winners.insert(key, (entry, field));
            }
            lost.policy = &earlier.policy;
            lost.field = earlier_field;
            lost.winner = &entry.policy;
        } else if earlier.level == entry.level {
            let is_implied = matches!(entry.policy.content, Ok(PolicyContent::BodyLimit(_)));
            lost.defeat = if field.role == FieldRole::Setting || is_implied {
                Defeat::Conflicted
            } else {
                Defeat::Irreconcilable
            };
        }
        if field != earlier_field {
            self.lost.push(lost);
        }
    }

    /// Returns whether the field with this name has the value of `policy`.
    pub fn sets(&self, policy: &ResolvedPolicy, name: &'static str) -> bool {
        let winner = self.winner(policy.kind, name);
        winner.is_some_and(|winner| winner.source == policy.source)
    }

    /// Returns the policy that sets a field, if any does.
    pub fn winner(&self, kind: &'static str, name: &'static str) -> Option<&'a ResolvedPolicy> {
        let (entry, _) = self.winners.get(&(kind, name))?;
        Some(&entry.policy)
    }

    /// Marks in `origins` the fields that a direct response leaves without effect.
    pub fn override_forwarding(&self, origins: &mut Vec<FieldOrigin>) {
        for (entry, field) in self.winners.values() {
            if let Some(path) = field.path_for_backends() {
                let source = entry.policy.source.resource.field(format!("spec.{path}"));
                origins.retain(|origin| origin.source != source);
                origins.push(FieldOrigin {
                    source,
                    is_overridden: true,
                });
            }
        }
    }

    /// Returns the fields of the `wanted` kinds with their policies. It leaves out a kind whose settings
    /// are all those of one policy.
    pub fn origins(&self, wanted: impl Fn(&str) -> bool) -> Vec<FieldOrigin> {
        let origin = |policy: &ResolvedPolicy, field: &SetField, is_overridden| FieldOrigin {
            source: policy.source.resource.field(format!("spec.{}", field.path)),
            is_overridden,
        };
        let mut origins = Vec::new();
        for (&(kind, _), (entry, field)) in &self.winners {
            let mut selected = self.selected.iter().map(|other| &other.policy);
            let is_merged = self.lost.iter().any(|lost| lost.policy.kind == kind)
                || selected.any(|other| other.kind == kind && other.source != entry.policy.source);
            if is_merged && wanted(kind) {
                origins.push(origin(&entry.policy, field, false));
            }
        }
        for lost in self.lost.iter().filter(|lost| wanted(lost.policy.kind)) {
            let overridden = origin(lost.policy, lost.field, true);
            // A policy can lose at one level, and win at another.
            if origins
                .iter()
                .all(|other| other.source != overridden.source)
            {
                origins.push(overridden);
            }
        }
        origins
    }
}
