//! The write path: authorize → decode → default → validate → propose. REST handlers, batches and
//! controllers all use it.
//!
//! `plan.rs` builds the proposal. This module commits it and plans again after a conflict.

mod dry_run;
mod prune;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::time::Instant;
use torii_auth::{AccessPolicy, Principal};
use torii_protection::ROUTE_KINDS;
use torii_resource::kinds::{ExternalService, RateLimit, access_role};
use torii_resource::meta::label;
use torii_resource::{Kind as _, ParsedResource, ResourceKey, Revision};
use torii_store::{Committed, Error as StoreError, IdempotencyKey, Outcome, Proposal, View};

use crate::api::Api;
use crate::authn::authz::{self, write::WriteContext};
use crate::authn::lockout;
use crate::ephemeral;
use crate::resources::edge_policies;
use crate::resources::owner_label::BatchOwner;
use crate::resources::plan::{IntentError, PlanInput, WriteIntent, WriteOp, plan};
use crate::resources::precondition::Precondition;
use crate::resources::protection::{self, Delivery};
use crate::resources::quota;
use crate::resources::system_change::split_into_proposals;
use crate::rollouts::admission::Admission;
use crate::rollouts::requirements::check_plain_write;
use crate::server::problem::{Problem, title};
pub(crate) use dry_run::{AdmittedBatch, DryRunResult, admit, differing, dry_run_result};
pub(crate) use prune::with_pruned;
use prune::{delete_orphans, pruned_earlier};

/// A request to create or replace a resource.
#[derive(Clone, Debug)]
pub struct WriteRequest {
    /// The decoded resource, before defaulting and validation.
    pub resource: ParsedResource,
    /// Condition on the stored resource. With [`Precondition::None`], conflicts are retried.
    pub precondition: Precondition,
    /// Makes the request safe to retry.
    pub idempotency_key: Option<IdempotencyKey>,
    /// Store metadata to update atomically with the resource.
    pub metadata: MetadataUpdates,
}

/// Store metadata values by key. `None` deletes the key.
pub type MetadataUpdates = BTreeMap<String, Option<Bytes>>;

/// Result of a committed write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedWrite {
    /// The resource that was written.
    pub key: ResourceKey,
    /// Revision of the batch, or the current revision if nothing changed.
    pub revision: Revision,
    /// Revision of the resource's last change, which is its ETag.
    pub modified: Revision,
    /// The change that was made.
    pub outcome: Outcome,
}

/// Maximum number of attempts per write. The first may use this node's local state, and the rest
/// use linearizable reads.
const MAX_ATTEMPTS: usize = 6;
/// How long a write waits for earlier ones that could together open requests.
const MAX_QUEUE_TIME: Duration = Duration::from_secs(30);
const TOO_MANY_CONFLICTS: &str =
    "too many concurrent changes to the same resources; nothing was stored. Try again";

/// Creates or replaces a resource.
///
/// # Errors
/// Returns a [`Problem`] if the write was rejected or its outcome is unknown.
pub async fn write(
    api: &Api,
    principal: &Principal,
    request: WriteRequest,
) -> Result<CommittedWrite, Problem> {
    let intent = WriteIntent {
        op: WriteOp::Put(Box::new(request.resource)),
        precondition: request.precondition,
        created: None,
    };
    commit_one(
        api,
        principal,
        intent,
        request.idempotency_key.as_ref(),
        &request.metadata,
    )
    .await
}

/// Returns what [`write()`] would propose, without the idempotency key. It reads only this node's
/// state, and so needs no quorum.
///
/// # Errors
/// Returns a [`Problem`] if the write is rejected.
pub fn plan_write(
    api: &Api,
    principal: &Principal,
    request: WriteRequest,
) -> Result<Proposal, Problem> {
    let intent = WriteIntent {
        op: WriteOp::Put(Box::new(request.resource)),
        precondition: request.precondition,
        created: None,
    };
    let (mut proposal, _) = plan_plain_write(api, principal, &api.store.view(), &[intent], None)
        .map_err(first_problem)?;
    proposal.metadata.extend(request.metadata);
    Ok(proposal)
}

/// Authorizes, checks and plans a write that takes effect at once. Also returns the restrictions that it
/// takes from requests.
fn plan_plain_write(
    api: &Api,
    principal: &Principal,
    view: &View,
    intents: &[WriteIntent],
    owner: Option<&BatchOwner>,
) -> Result<(Proposal, Vec<String>), BatchError> {
    let mut draft = plan_authorized(api, principal, view, intents, owner)?;
    check_plain_write(api, view, principal, &draft.changes[..intents.len()])?;
    let losses = protection::enforce(api, principal, view, &mut draft, owner, Delivery::AtOnce)?;
    let now = Timestamp::now();
    Admission { api, view, now }.end_rollouts(principal, intents, owner, &mut draft.changes);
    Ok((draft, losses))
}

/// Deletes a resource and its dependents.
///
/// # Errors
/// Returns a [`Problem`] if the delete was rejected or its outcome is unknown.
pub async fn delete(
    api: &Api,
    principal: &Principal,
    key: ResourceKey,
    precondition: Precondition,
    idempotency_key: Option<&IdempotencyKey>,
) -> Result<CommittedWrite, Problem> {
    let intent = WriteIntent {
        op: WriteOp::Delete(key),
        precondition,
        created: None,
    };
    commit_one(
        api,
        principal,
        intent,
        idempotency_key,
        &MetadataUpdates::new(),
    )
    .await
}

async fn commit_one(
    api: &Api,
    principal: &Principal,
    intent: WriteIntent,
    idempotency_key: Option<&IdempotencyKey>,
    metadata: &MetadataUpdates,
) -> Result<CommittedWrite, Problem> {
    let batch = commit_all(api, principal, &[intent], None, idempotency_key, metadata)
        .await
        .map_err(first_problem)?;
    // There is exactly one result per intent.
    batch
        .written
        .into_iter()
        .next()
        .ok_or_else(|| Problem::internal(title::PROCESS))
}

/// Returns the first error of a batch.
pub(crate) fn first_problem(error: BatchError) -> Problem {
    match error {
        BatchError::Intents(errors) => match errors.into_iter().next() {
            Some(error) => error.problem,
            None => Problem::internal(title::PROCESS),
        },
        BatchError::Batch(problem) => problem,
    }
}

/// Returns the first error of a batch, with its resource and field in the text.
pub(crate) fn describe(error: BatchError) -> Problem {
    let key = match &error {
        BatchError::Intents(errors) => errors.first().map(|error| error.key.clone()),
        BatchError::Batch(_) => None,
    };
    let problem = first_problem(error);
    let Some(key) = key else { return problem };
    Problem::conflict(match problem.parameters.first() {
        Some(first) => format!("{key}: {}: {}", first.field, first.reason),
        None => format!("{key}: {}: {}", problem.title, problem.detail),
    })
}

/// Why a batch failed.
#[derive(Clone, Debug)]
pub(crate) enum BatchError {
    /// Individual intents were rejected.
    Intents(Vec<IntentError>),
    /// The batch failed as a whole.
    Batch(Problem),
}

impl From<Problem> for BatchError {
    fn from(problem: Problem) -> Self {
        Self::Batch(problem)
    }
}

/// Result of [`commit_all`].
pub(crate) struct CommittedBatch {
    /// For each intent, and then for each pruned resource.
    pub(crate) written: Vec<CommittedWrite>,
    /// What the write takes from requests, each in words that follow "the change". A repeated request has none.
    pub(crate) losses: Vec<String>,
}

/// Commits all intents, and the deletes that `owner` prunes, atomically in one revision.
pub(crate) async fn commit_all(
    api: &Api,
    principal: &Principal,
    intents: &[WriteIntent],
    owner: Option<&BatchOwner>,
    idempotency_key: Option<&IdempotencyKey>,
    metadata: &MetadataUpdates,
) -> Result<CommittedBatch, BatchError> {
    ephemeral::check_write(api, principal, intents)?;
    let pruning = owner.filter(|owner| owner.prune);
    let mut kinds: BTreeSet<&str> = intents
        .iter()
        .map(|intent| intent.key().kind.as_str())
        .collect();
    if pruning.is_some() {
        kinds.extend(ROUTE_KINDS);
    }
    let local = api.store.view();
    let turn = tokio::time::timeout(MAX_QUEUE_TIME, api.protection.wait_for_turn(&local, &kinds));
    let mut turn = turn.await.map_err(|_| {
        Problem::unavailable(
            "earlier writes of routes and policies have not finished; nothing was changed",
        )
    })?;
    let deadline = Instant::now() + MAX_QUEUE_TIME;
    let mut max_attempts = MAX_ATTEMPTS;
    let mut attempts = 0;
    while attempts < max_attempts {
        attempts += 1;
        let use_latest =
            attempts > 1 || turn.is_some() || pruning.is_some() || needs_latest_state(intents);
        let view = if use_latest {
            api.store.linearizable().await.map_err(read_error)?
        } else {
            api.store.view()
        };
        // The request was already committed. Planning it again could fail or produce a different
        // write.
        if let Some(idempotency_key) = idempotency_key
            && let Some(committed) = view.cached_result(idempotency_key).map_err(Problem::from)?
        {
            // This node may not have applied a restore that discarded the write.
            if !use_latest {
                continue;
            }
            let mut written = committed_writes(intents, &view, &committed);
            if let Some(owner) = pruning {
                written.extend(pruned_earlier(api, owner, &committed));
            }
            return Ok(CommittedBatch {
                written,
                losses: Vec::new(),
            });
        }
        let intents = &*with_pruned(api, principal, &view, intents, owner)?;
        let superseded = |view: &View| {
            let now = Timestamp::now();
            Admission { api, view, now }.superseded_by(principal, intents, owner)
        };
        let (mut proposal, losses) = match plan_plain_write(api, principal, &view, intents, owner) {
            Ok(planned) => planned,
            // Local state may be stale, so reject only on the basis of the latest state.
            Err(_) if !use_latest => continue,
            Err(error) => return Err(error),
        };
        proposal.metadata.extend(metadata.clone());
        let proposed = match idempotency_key {
            Some(idempotency_key) => {
                api.store
                    .propose_idempotent(idempotency_key, proposal)
                    .await
            }
            None => api.store.propose(proposal).await,
        };
        match proposed {
            Ok(committed) => {
                turn.take();
                let written = committed_writes(intents, &view, &committed);
                for (intent, write) in intents.iter().zip(&written) {
                    torii_audit::note::change(intent.key(), write.outcome);
                }
                // A write that changes nothing does not conflict with a rollout that this node had yet to see.
                if !use_latest
                    && written
                        .iter()
                        .any(|write| write.outcome == Outcome::Unchanged)
                {
                    let end =
                        |view: &View| (split_into_proposals(superseded(view), BTreeMap::new()), ());
                    api.store
                        .update(&actor(principal), end)
                        .await
                        .map_err(Problem::from)?;
                }
                delete_orphans(api, &principal.identity().to_string(), intents).await;
                return Ok(CommittedBatch { written, losses });
            }
            Err(StoreError::Conflict { key, found }) => {
                let conflicting = intents.iter().find(|intent| *intent.key() == key);
                if conflicting.is_some_and(|intent| intent.precondition != Precondition::None) {
                    return Err(
                        Problem::stale(&key, Some(found.0).filter(|found| *found > 0)).into(),
                    );
                }
                // Each other node has one such write at a time, so this is still the wait for a turn.
                if conflicting.is_none() && turn.is_some() && Instant::now() < deadline {
                    max_attempts += 1;
                }
            }
            Err(StoreError::Rejected(reason)) if pruning.is_some() => {
                let reason = format!("{reason}. Parts with the same owner would prune each other");
                return Err(BatchError::Batch(StoreError::Rejected(reason).into()));
            }
            Err(error) => return Err(BatchError::Batch(error.into())),
        }
    }
    Err(Problem::conflict(TOO_MANY_CONFLICTS).into())
}

/// Commits what `plan` makes of the latest state, and plans again after a conflict.
pub(crate) async fn commit_planned<T>(
    api: &Api,
    principal: &Principal,
    mut plan: impl FnMut(&View) -> Result<(Proposal, T), BatchError>,
) -> Result<(Revision, T), BatchError> {
    api.store.linearizable().await.map_err(read_error)?;
    let actor = actor(principal);
    let committed = api.store.update(&actor, |view| match plan(view) {
        Ok((proposal, output)) => (vec![proposal], Ok(output)),
        Err(error) => (Vec::new(), Err(error)),
    });
    match committed.await {
        Ok((revision, output)) => Ok((revision, output?)),
        Err(StoreError::Conflict { .. }) => Err(Problem::conflict(TOO_MANY_CONFLICTS).into()),
        Err(error) => Err(Problem::from(error).into()),
    }
}

/// Returns how the audit log names the caller.
fn actor(principal: &Principal) -> String {
    let mut actor = principal.identity().to_string();
    if !principal.confirmations().is_empty() {
        actor.push_str(" (allow-unprotected)");
    }
    match principal.emergency() {
        Some(reason) => format!("{actor} (emergency: {reason})"),
        None => actor,
    }
}

/// Authorizes and plans the intents. The proposal commits only while its authorization holds.
pub(crate) fn plan_authorized(
    api: &Api,
    principal: &Principal,
    view: &View,
    intents: &[WriteIntent],
    owner: Option<&BatchOwner>,
) -> Result<Proposal, BatchError> {
    let policy = api.access.at(view);
    let context = write_context(api, principal, view, &policy);
    let mut guards = authz::write::check(context, intents)?;
    let mut proposal =
        plan(plan_input(api, principal, view, owner), intents).map_err(BatchError::Intents)?;
    quota::check(&api.quotas, context, &proposal.changes[..intents.len()])?;
    proposal.by = actor(principal);
    guards.extend(authz::write::check_dependents(
        context,
        intents,
        &proposal.changes,
    )?);
    for guard in guards {
        if proposal
            .changes
            .iter()
            .all(|change| change.key != guard.key)
        {
            proposal.changes.push(guard);
        }
    }
    Ok(proposal)
}

pub(crate) fn write_context<'a>(
    api: &'a Api,
    principal: &'a Principal,
    view: &'a View,
    policy: &'a AccessPolicy,
) -> WriteContext<'a> {
    WriteContext {
        mode: &api.mode,
        view,
        policy,
        identity: principal.identity(),
    }
}

/// Returns whether the intents must be planned against the latest state, because their validation reads
/// resources that the proposal's preconditions do not cover: deletes, the mutually exclusive ExternalService and
/// RateLimit, user token keys, roles and bindings, edge policies and their data, and zone-scoped resources.
fn needs_latest_state(intents: &[WriteIntent]) -> bool {
    let exclusive = [ExternalService::DESCRIPTOR.name, RateLimit::DESCRIPTOR.name];
    let is_scoped = |op: &WriteOp| match op {
        WriteOp::Put(parsed) => parsed.labels.contains_key(label::ZONES),
        WriteOp::Delete(_) => true,
    };
    intents.iter().any(|intent| {
        is_scoped(&intent.op)
            || exclusive.contains(&intent.key().kind.as_str())
            || lockout::affects_user_auth(intent.key())
            || access_role::is_kind(intent.key().kind.as_str())
            || edge_policies::is_cross_checked(intent.key().kind.as_str())
    })
}

fn plan_input<'a>(
    api: &'a Api,
    principal: &'a Principal,
    view: &'a View,
    owner: Option<&'a BatchOwner>,
) -> PlanInput<'a> {
    PlanInput {
        mode: &api.mode,
        view,
        admission_hooks: &*api.admission_hooks,
        writer: principal,
        author: edge_policies::author(
            &api.access.at(view).permissions(principal.identity()),
            &api.mode,
        ),
        now: Timestamp::now(),
        owner,
    }
}

/// Maps a failed read. Nothing was written, so the outcome is never unknown.
fn read_error(error: StoreError) -> Problem {
    match error {
        StoreError::Unknown(_) => {
            Problem::unavailable("failed to read the latest state; nothing was changed")
        }
        other => other.into(),
    }
}

/// Returns the result of each intent. A proposal starts with the requested changes, in order.
fn committed_writes(
    intents: &[WriteIntent],
    before: &View,
    committed: &Committed,
) -> Vec<CommittedWrite> {
    let written = intents.iter().enumerate().map(|(index, intent)| {
        let outcome = committed
            .outcomes
            .get(index)
            .copied()
            .unwrap_or(Outcome::Unchanged);
        let stored = before.get(intent.key());
        CommittedWrite {
            key: intent.key().clone(),
            revision: committed.revision,
            modified: match (outcome, stored) {
                (Outcome::Unchanged, Some(stored)) => stored.modified.revision,
                _ => committed.revision,
            },
            outcome,
        }
    });
    written.collect()
}
