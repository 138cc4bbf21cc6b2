//! Refuses a write that weakens a restriction as a side effect, or closes the requests (decision 050).

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::MutexGuard;
use torii_api_types::plan::RemovedRestrictions;
use torii_auth::{AccessVerb, Principal, Target};
use torii_protection::overlap::wildcard_advice;
use torii_protection::{
    Decision, LossCause, ProtectionIndex, RESTRICTION_KINDS, ROUTE_KINDS, WriteContext, decide,
};
use torii_resource::edge::{OnUnprotected, RetainedMatches};
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;
use torii_resource::labels::{Labels, ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::{Mode, Resource, ResourceKey, Stamp};
use torii_runtime::clock;
use torii_store::{Change, Op, Proposal, View};

use crate::api::Api;
use crate::resources::batch::truncate_list;
use crate::resources::system_change;
use crate::server::problem::{Parameter, Problem};

/// How many findings a refusal lists. A plan has more.
const MAX_REFUSED: usize = 10;
const HIDDEN_LOSS: &str = "removes a restriction that you may not read from some requests";

/// The index of one store, which follows the views that writes are planned on. It exists only while
/// there are restrictions.
#[derive(Debug)]
pub struct Protection {
    mode: Mode,
    indexed: Mutex<Option<(View, ProtectionIndex)>>,
    queue: tokio::sync::Mutex<()>,
}

impl Protection {
    /// Creates that of a control plane.
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            indexed: Mutex::default(),
            queue: tokio::sync::Mutex::default(),
        }
    }

    /// Waits for this node's earlier writes of routes, gateways and restrictions, because two that are each
    /// safe can together open requests. Plan and commit the write before dropping the result. Returns `None`
    /// at once if no restriction can depend on a write of `kinds`.
    pub async fn wait_for_turn(
        &self,
        view: &View,
        kinds: &BTreeSet<&str>,
    ) -> Option<MutexGuard<'_, ()>> {
        if !has_restrictions(view, |kind| kinds.contains(kind))
            || !ProtectionIndex::kinds().any(|kind| kinds.contains(kind))
        {
            return None;
        }
        Some(self.queue.lock().await)
    }

    /// Returns what to store with `changes` that cannot be refused, so that they open no request.
    pub fn close(&self, view: &View, changes: &[Change]) -> Vec<Change> {
        let decision = self.decide(view, changes, &|_| false);
        self.changes(view, decision.retained)
    }

    fn decide(
        &self,
        view: &View,
        changes: &[Change],
        is_confirmed: &dyn Fn(&Resource) -> bool,
    ) -> Decision {
        let is_written = |kind: &str| {
            changes
                .iter()
                .any(|change| change.key.kind.as_str() == kind)
        };
        if !has_restrictions(view, is_written) {
            *self.indexed.lock().unwrap_or_else(PoisonError::into_inner) = None;
            return Decision::default();
        }
        let stamp = Stamp {
            revision: view.revision().next(),
            time: clock::now(),
        };
        let relevant = changes
            .iter()
            .filter(|change| ProtectionIndex::kinds().any(|kind| kind == change.key.kind.as_str()));
        let written: Vec<_> = relevant
            .map(|change| (change.key.clone(), written(view, change, stamp)))
            .collect();
        if written.is_empty() {
            return Decision::default();
        }
        decide(
            &self.index(view),
            &written,
            WriteContext {
                now: stamp.time.as_second(),
                is_confirmed,
            },
        )
    }

    fn index(&self, view: &View) -> ProtectionIndex {
        let mut indexed = self.indexed.lock().unwrap_or_else(PoisonError::into_inner);
        let empty = ProtectionIndex::new(&self.mode);
        let (mut index, changes) =
            missed_changes(indexed.take(), empty, ProtectionIndex::kinds(), view);
        index.update(&changes);
        *indexed = Some((view.clone(), index.clone()));
        index
    }

    fn changes(
        &self,
        view: &View,
        retained: Vec<(ResourceKey, Option<RetainedMatches>)>,
    ) -> Vec<Change> {
        let origin = if self.mode == Mode::Global {
            ORIGIN_GLOBAL
        } else {
            ORIGIN_ZONE
        };
        let changes = retained.into_iter().filter_map(|(key, spec)| {
            let stored = view.get(&key).map(Arc::as_ref);
            let Some(spec) = spec else {
                return stored.map(system_change::remove);
            };
            let (name, namespace) = key.name.rsplit_once('.')?;
            let resource = Resource {
                labels: Labels::from_iter([
                    (label::ORIGIN, origin),
                    (label::NAMESPACE, namespace),
                    (label::DISPLAY_NAME, name),
                ]),
                spec: serde_json::to_vec(&spec).ok()?.into(),
                created: Stamp::default(),
                modified: Stamp::default(),
                key,
            };
            system_change::copy(resource, stored)
        });
        changes.collect()
    }
}

/// Returns whether the store has a restriction, or a write has one.
fn has_restrictions(view: &View, is_written: impl Fn(&str) -> bool) -> bool {
    let mut kinds = RESTRICTION_KINDS.into_iter();
    kinds.any(|kind| view.list(kind).next().is_some() || is_written(kind))
}

/// Resources by their keys. `None` stands for a deleted one.
type Versions = Vec<(ResourceKey, Option<Arc<Resource>>)>;

/// Returns an index, and the changes that bring it to `view`: the `known` one if the history reaches its
/// view, and otherwise the `empty` one with all resources of its `kinds`.
pub(super) fn missed_changes<I>(
    known: Option<(View, I)>,
    empty: I,
    kinds: impl Iterator<Item = &'static str>,
    view: &View,
) -> (I, Versions) {
    let version = |key: &ResourceKey| (key.clone(), view.get(key).cloned());
    if let Some((other, index)) = known {
        // A concurrent write may have an older view.
        let changed = view
            .changed_since(&other)
            .or_else(|| other.changed_since(view));
        if let Some(keys) = changed {
            return (index, keys.into_iter().map(version).collect());
        }
    }
    let all = kinds.flat_map(|kind| view.list(kind));
    (empty, all.map(|resource| version(&resource.key)).collect())
}

/// Returns a resource as a change with this `stamp` stores it.
pub(super) fn written(view: &View, change: &Change, stamp: Stamp) -> Option<Arc<Resource>> {
    let Op::Put {
        labels,
        spec,
        created,
    } = &change.op
    else {
        return None;
    };
    let stored = view.get(&change.key).map(|resource| resource.created);
    Some(Arc::new(Resource {
        key: change.key.clone(),
        labels: labels.clone(),
        spec: spec.clone(),
        created: created.or(stored).unwrap_or(stamp),
        modified: stamp,
    }))
}

/// How a change takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    AtOnce,
    /// Canaries serve it before it is stored, and so before anything is closed.
    Staged,
}

/// Adds the closed requests to a proposal. Returns what it removes, and names only what the caller may read.
pub(crate) fn review(
    api: &Api,
    principal: &Principal,
    view: &View,
    proposal: &mut Proposal,
    delivery: Delivery,
) -> RemovedRestrictions {
    let permissions = LazyCell::new(|| api.access.at(view).permissions(principal.identity()));
    let choice = principal.on_unprotected();
    let can_change =
        |policy: &Resource| permissions.allows(AccessVerb::Update, &Target::read(policy));
    let is_confirmed = |policy: &Resource| choice == OnUnprotected::Allow && can_change(policy);
    let decision = api
        .protection
        .decide(view, &proposal.changes, &is_confirmed);
    let can_read = |key: &ResourceKey| {
        view.get(key)
            .is_none_or(|resource| permissions.can_read(resource))
    };
    let can_close = choice == OnUnprotected::Close && delivery == Delivery::AtOnce;
    // Kubernetes has already stored what `torii-kube` writes.
    let is_forwarded = can_close && permissions.is_admin();

    let mut deliberate = BTreeSet::new();
    let mut side_effects = BTreeSet::new();
    for loss in &decision.losses {
        let mut line = if can_read(&loss.policy) {
            loss.to_string()
        } else {
            HIDDEN_LOSS.to_owned()
        };
        let is_fallthrough = loss.cause == LossCause::Fallthrough;
        if loss.cause == LossCause::PolicyChange {
            deliberate.insert(line);
        } else if !(is_fallthrough && can_close) {
            if can_read(&loss.served_by) {
                line = format!("{line}, which {} would serve", loss.served_by);
            }
            if is_fallthrough
                && view
                    .get(&loss.policy)
                    .is_some_and(|policy| !can_change(policy))
            {
                line += " (after your confirmation they answer 500, until the owner of the policy opens them)";
            }
            side_effects.insert(line);
        }
    }
    let is_route = |change: &Change| {
        ROUTE_KINDS.contains(&change.key.kind.as_str()) && matches!(change.op, Op::Put { .. })
    };
    if delivery == Delivery::Staged || proposal.changes.iter().any(is_route) {
        for (policy, cause) in &decision.missing_targets {
            side_effects.insert(if can_read(policy) {
                format!("leaves {policy} without a target: {cause}")
            } else {
                HIDDEN_LOSS.to_owned()
            });
        }
    }
    for (route, prefix) in &decision.literal_wildcards {
        side_effects.insert(format!(
            "protects only the literal path {prefix} of {route}, because {}",
            wildcard_advice(prefix)
        ));
    }
    if decision.is_incomplete {
        side_effects.insert(
            "has more overlapping matches than can be compared at once: write it in parts"
                .to_owned(),
        );
    }
    if is_forwarded {
        side_effects.clear();
    }
    proposal
        .changes
        .extend(api.protection.changes(view, decision.retained));
    let [deliberate, side_effects] = [deliberate, side_effects].map(|all| {
        let mut lines: Vec<_> = all.into_iter().collect();
        truncate_list(&mut lines, |omitted| {
            format!("has {omitted} more such effects")
        });
        lines
    });
    RemovedRestrictions {
        deliberate,
        side_effects,
    }
}

/// Like [`review`], for a write. Adds the confirmed losses to the actor that the audit log records, and returns
/// all losses.
///
/// # Errors
/// See [`require_confirmation`].
pub(crate) fn enforce(
    api: &Api,
    principal: &Principal,
    view: &View,
    proposal: &mut Proposal,
    delivery: Delivery,
) -> Result<Vec<String>, Problem> {
    let removed = review(api, principal, view, proposal, delivery);
    require_confirmation(principal, &removed.side_effects)?;
    if !removed.side_effects.is_empty() {
        proposal.by = format!(
            "{}: the change {}",
            proposal.by,
            removed.side_effects.join("; it ")
        );
    }
    Ok([removed.side_effects, removed.deliberate].concat())
}

/// Checks that the caller has confirmed `side_effects`.
///
/// # Errors
/// Returns 409 with the first of them, and with the way to confirm.
pub(crate) fn require_confirmation(
    principal: &Principal,
    side_effects: &[String],
) -> Result<(), Problem> {
    if side_effects.is_empty() || principal.on_unprotected() == OnUnprotected::Allow {
        return Ok(());
    }
    let listed = side_effects[..side_effects.len().min(MAX_REFUSED)].join("; it ");
    let more = if side_effects.len() > MAX_REFUSED {
        "; `torii plan` lists more"
    } else {
        ""
    };
    let mut problem = Problem::conflict(format!(
        "the change {listed}{more}. Nothing was stored. Correct the routes or the policy, or confirm it: with --allow-unprotected, which is audited, or with a new value of the policy's label {ALLOW_UNPROTECTED}"
    ));
    // By this field, the console knows to ask.
    problem.parameters.push(Parameter {
        field: OnUnprotected::HEADER.to_owned(),
        reason: "over REST, this header with the value allow confirms it".to_owned(),
        ..Parameter::default()
    });
    Err(problem)
}
