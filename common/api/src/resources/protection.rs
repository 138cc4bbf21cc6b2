//! The one admission of gateways, routes and policies. It resolves a write, and refuses one that exceeds a
//! budget or weakens a restriction as a side effect, or it closes the requests (decision 050).

mod state;

use std::cell::LazyCell;
use std::collections::BTreeSet;

use torii_api_types::plan::RemovedRestrictions;
use torii_auth::{AccessVerb, Principal, Target};
use torii_protection::overlap::wildcard_advice;
use torii_protection::{
    LossCause, ProtectionIndex, RESTRICTION_KINDS, ROUTE_KINDS, ResolvedWrite, WriteContext, decide,
};
use torii_resource::edge::OnUnprotected;
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Op, Proposal, UnchangedKinds, View};

use crate::api::Api;
use crate::resources::batch::truncate_list;
use crate::server::problem::{Parameter, Problem};
pub use state::Protection;
use state::Versions;
pub(super) use state::missed_changes;

/// How many findings a refusal lists. A plan has more.
const MAX_REFUSED: usize = 10;
const HIDDEN_LOSS: &str = "removes a restriction that you may not read from some requests";

/// How a change takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Delivery {
    AtOnce,
    /// Canaries serve it before it is stored, and so before anything is closed.
    Staged,
}

/// Adds the closed requests to a proposal, and the condition that what it was compared with has not changed.
/// Returns what it removes, and names only what the caller may read.
///
/// # Errors
/// Returns 409 if the write exceeds a budget.
pub(crate) fn review(
    api: &Api,
    principal: &Principal,
    view: &View,
    proposal: &mut Proposal,
    delivery: Delivery,
) -> Result<RemovedRestrictions, Problem> {
    let permissions = LazyCell::new(|| api.access.at(view).permissions(principal.identity()));
    let choice = principal.on_unprotected();
    let can_change =
        |policy: &Resource| permissions.allows(AccessVerb::Update, &Target::read(policy));
    let is_confirmed = |policy: &Resource| choice == OnUnprotected::Allow && can_change(policy);
    let can_read = |key: &ResourceKey| {
        view.get(key)
            .is_none_or(|resource| permissions.can_read(resource))
    };
    let can_close = choice == OnUnprotected::Close && delivery == Delivery::AtOnce;
    // Kubernetes has already stored what `torii-kube` writes.
    let is_forwarded = can_close && permissions.is_admin();

    let write = api.protection.read(view, &proposal.changes);
    if write.changes_routing {
        // Without restrictions, only a new one can make this write matter.
        let kinds = ProtectionIndex::routing_kinds()
            .filter(|kind| write.has_restrictions || RESTRICTION_KINDS.contains(kind));
        proposal.unchanged = Some(UnchangedKinds {
            kinds: kinds.map(str::to_owned).collect(),
            since: view.revision(),
        });
    }
    let checks_restrictions = write.changes_routing && write.has_restrictions;
    // Only a stored object gets a status, so the zone reports the budgets of those.
    let checks_budgets = write.has_shared_gateway && !is_forwarded;
    if !checks_restrictions && !checks_budgets {
        return Ok(RemovedRestrictions::default());
    }
    let index = api.protection.index(view);
    let resolved = index.resolve(&write.versions);
    if checks_budgets {
        check_budgets(view, &resolved, &write.versions, can_read)?;
    }
    if !checks_restrictions {
        return Ok(RemovedRestrictions::default());
    }
    let context = WriteContext {
        now: write.now,
        is_confirmed: &is_confirmed,
    };
    let decision = decide(&resolved, context);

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
    Ok(RemovedRestrictions {
        deliberate,
        side_effects,
    })
}

/// Returns 409 with the cost, the limit and who can raise it. Concurrent writes can each pass, and the zones
/// then reject the newer.
fn check_budgets(
    view: &View,
    resolved: &ResolvedWrite<'_>,
    versions: &Versions,
    can_read: impl Fn(&ResourceKey) -> bool,
) -> Result<(), Problem> {
    let mut changed = versions.clone();
    changed.retain(|(key, new)| {
        let both = view.get(key).zip(new.as_ref());
        both.is_none_or(|(old, new)| old.spec != new.spec || old.labels != new.labels)
    });
    let Some((key, cause)) = resolved.over_budget(&changed) else {
        return Ok(());
    };
    let object = if can_read(&key) {
        key.to_string()
    } else {
        "an object that you may not read".to_owned()
    };
    Err(Problem::conflict(format!(
        "the change leaves no room for {object}: {cause}. Nothing was stored"
    )))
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
    let removed = review(api, principal, view, proposal, delivery)?;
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
