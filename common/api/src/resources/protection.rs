//! The one admission of gateways, routes and policies. It resolves a write, and refuses one that exceeds a
//! budget or weakens a restriction as a side effect, or it closes the requests (decision 050).

mod certificates;
mod host_ports;
mod refusal;
mod state;

use std::cell::LazyCell;
use std::collections::BTreeSet;

use torii_auth::{AccessVerb, Principal, Target};
use torii_protection::overlap::wildcard_advice;
use torii_protection::{
    Loss, LossCause, ProtectionIndex, RESTRICTION_KINDS, ROUTE_KINDS, ResolvedWrite, WriteContext,
    decide,
};
use torii_resource::edge::OnUnprotected;
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Op, Proposal, UnchangedKinds, View};

use crate::api::Api;
use crate::resources::owner_label::BatchOwner;
use crate::server::problem::Problem;
pub(crate) use refusal::{Removals, SideEffect, require_confirmation};
pub use state::Protection;
use state::Versions;
pub(super) use state::missed_changes;

/// What confirms the loss of a policy that the writer may not read.
const HIDDEN_NAME: &str = "unreadable-policies";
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
    owner: Option<&BatchOwner>,
    delivery: Delivery,
) -> Result<Removals, Problem> {
    let permissions = LazyCell::new(|| api.access.at(view).permissions(principal.identity()));
    let choice = principal.on_unprotected();
    let can_change =
        |policy: &Resource| permissions.allows(AccessVerb::Update, &Target::read(policy));
    let is_confirmed = |policy: &Resource, path: Option<&str>| {
        principal.confirmations().contains(&policy.key.name, path) && can_change(policy)
    };
    let can_read = |key: &ResourceKey| {
        view.get(key)
            .is_none_or(|resource| permissions.can_read(resource))
    };
    let can_close = matches!(choice, OnUnprotected::Close | OnUnprotected::Review)
        && delivery == Delivery::AtOnce;
    // Kubernetes has already stored what `torii-kube` writes.
    let is_forwarded = can_close && choice == OnUnprotected::Close && permissions.is_admin();

    let mut removals = Removals::default();
    if !is_forwarded {
        removals.side_effects = certificates::invalid_replacements(view, &proposal.changes);
    }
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
    let mut hosts = Vec::new();
    if !is_forwarded && host_ports::may_conflict(view, &proposal.changes) {
        hosts = api.admission_hooks.host_zones(view);
    }
    if !checks_restrictions && !checks_budgets && hosts.is_empty() {
        return Ok(removals);
    }
    let index = api.protection.index(view);
    let resolved = index.resolve(&write.versions);
    if checks_budgets {
        check_shares(view, &resolved, &write.versions, can_read)?;
    }
    if !hosts.is_empty() {
        host_ports::check(view, &resolved, &write.versions, &hosts, can_read)?;
    }
    if !checks_restrictions {
        return Ok(removals);
    }
    let context = WriteContext {
        now: write.now,
        is_confirmed: &is_confirmed,
    };
    let decision = decide(&resolved, context);

    let hidden = || SideEffect::new(HIDDEN_LOSS.to_owned(), HIDDEN_NAME);
    let mut deliberate = BTreeSet::new();
    let mut side_effects = BTreeSet::new();
    for loss in &decision.losses {
        let mut effect = hidden();
        if can_read(&loss.policy) {
            effect = SideEffect::new(loss.to_string(), &loss.policy.name);
            effect.path.clone_from(&loss.path);
        }
        if loss.cause == LossCause::PolicyChange {
            // Nobody has looked at what a missing file would change.
            let files = owner.and_then(|owner| owner.files.as_ref());
            if files.is_some_and(|files| files.removed.contains(&loss.policy)) {
                return Err(Problem::conflict(format!(
                    "{} is no longer in the files, so the change {}. Nothing was stored. Restore its document, or confirm this with `torii delete {} {}`",
                    loss.policy,
                    effect.text,
                    loss.policy.kind.as_str().to_lowercase(),
                    loss.policy.name
                )));
            }
            deliberate.insert(effect.text);
            continue;
        }
        if can_read(&loss.served_by) {
            effect.text = format!("{}, which {} would serve", effect.text, loss.served_by);
            effect.advice = can_read(&loss.policy).then(|| loss.advice.clone());
        }
        let is_fallthrough = loss.cause == LossCause::Fallthrough;
        let policy = view.get(&loss.policy);
        if is_fallthrough
            && can_close
            && !policy.is_some_and(|policy| is_confirmed(policy, loss.path.as_deref()))
        {
            if can_read(&loss.policy) {
                let Loss {
                    requests, policy, ..
                } = loss;
                deliberate.insert(format!("closes {requests}, which would lose {policy}"));
            }
            continue;
        }
        if is_fallthrough && policy.is_some_and(|policy| !can_change(policy)) {
            effect.text += " (after your confirmation they answer 500, until the owner of the policy opens them)";
        }
        side_effects.insert(effect);
    }
    let is_route = |change: &Change| {
        ROUTE_KINDS.contains(&change.key.kind.as_str()) && matches!(change.op, Op::Put { .. })
    };
    if delivery == Delivery::Staged || proposal.changes.iter().any(is_route) {
        for (policy, cause) in &decision.missing_targets {
            side_effects.insert(if can_read(policy) {
                SideEffect::new(
                    format!("leaves {policy} without a target: {cause}"),
                    &policy.name,
                )
            } else {
                hidden()
            });
        }
    }
    for (route, prefix) in &decision.literal_wildcards {
        let text = format!(
            "protects only the literal path {prefix} of {route}, because {}",
            wildcard_advice(prefix)
        );
        side_effects.insert(SideEffect::new(text, &route.name));
    }
    if !decision.uncompared.is_empty() {
        side_effects.insert(uncompared(&decision.uncompared, can_read));
    }
    if is_forwarded {
        side_effects.clear();
    }
    proposal
        .changes
        .extend(api.protection.changes(view, decision.retained));
    removals.deliberate.extend(deliberate);
    removals.side_effects.extend(side_effects);
    Ok(removals)
}

/// Names the first few of the resources whose matches were not compared.
fn uncompared(all: &BTreeSet<ResourceKey>, can_read: impl Fn(&ResourceKey) -> bool) -> SideEffect {
    const MAX_NAMED: usize = 10;
    let readable = all.iter().filter(|key| can_read(key));
    let mut names: Vec<_> = readable.take(MAX_NAMED).map(ToString::to_string).collect();
    if names.len() < all.len() {
        names.push(format!("{} more resources", all.len() - names.len()));
    }
    let text = format!(
        "may take restrictions from {}, which overlap with more matches than can be compared at once: write it in parts",
        names.join(", ")
    );
    SideEffect::new(text, "uncompared-matches")
}

/// Checks what namespaces take of the Gateways of others. Returns 409 with the port, or with the cost, the
/// limit and who can raise it. Concurrent writes can each pass, and the zones
/// then reject the newer.
fn check_shares(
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
    for (key, _) in &changed {
        if let Some(cause) = resolved.forbidden_port(key) {
            return Err(Problem::conflict(format!(
                "{key}: {cause}. Nothing was stored"
            )));
        }
    }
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
    owner: Option<&BatchOwner>,
    delivery: Delivery,
) -> Result<Vec<String>, Problem> {
    let removed = review(api, principal, view, proposal, owner, delivery)?;
    require_confirmation(principal, &removed.side_effects)?;
    if !removed.side_effects.is_empty() {
        proposal.by = format!(
            "{}: the change {}",
            proposal.by,
            removed.side_effect_lines().join("; it ")
        );
    }
    Ok(removed.lines())
}
