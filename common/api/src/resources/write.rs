//! The one door in: authorize → decode → default → validate → propose. REST, batches and controllers come through it.
//!
//! The rules are in `plan.rs`; this file tries a plan against the store and again when somebody was faster.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use torii_auth::rbac::Action;
use torii_auth::{Identity, Principal};
use torii_resource::kinds::{Dataplane, ExternalService, RateLimit};
use torii_resource::meta::label;
use torii_resource::registry;
use torii_resource::{Kind as _, ParsedResource, Resource, ResourceKey, Revision, Stamp};
use torii_store::{
    Change, Committed, Error as StoreError, IdempotencyKey, Op, Outcome, Proposal, View,
};

use crate::api::Api;
use crate::resources::plan::{IntentError, PlanInput, WriteIntent, WriteOp, plan};
use crate::resources::precondition::Precondition;
use crate::server::problem::{Problem, title};
use crate::{authn::authz, authn::lockout, resources::cascade};

/// A resource to create or to replace.
#[derive(Clone, Debug)]
pub struct WriteRequest {
    /// Resource as decoded from a document; defaults and validation come at the door.
    pub resource: ParsedResource,
    /// Condition on the stored resource; [`Precondition::None`] lets a lost race be tried again.
    pub precondition: Precondition,
    /// Makes it safe to send the same request again.
    pub once: Option<IdempotencyKey>,
    /// Marks of the store that change with it; `None` removes one.
    pub marks: MetadataUpdates,
}

/// Marks of the store by name.
pub type MetadataUpdates = BTreeMap<String, Option<Bytes>>;

/// A write that is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedWrite {
    /// Revision of the batch; the present revision when nothing changed.
    pub revision: Revision,
    /// Revision of the resource's last change: its entity tag.
    pub modified: Revision,
    /// Change that was made to the resource.
    pub outcome: Outcome,
}

/// Number of times that a write is planned: once from this node's state, then from the newest.
const ATTEMPTS: usize = 6;

/// Creates or replaces a resource.
///
/// # Errors
/// A [`Problem`] says why it was not done, or that it is unknown whether it was.
pub async fn write(
    api: &Api,
    proof: &Principal,
    request: WriteRequest,
) -> Result<CommittedWrite, Problem> {
    let intent = WriteIntent {
        what: WriteOp::Put(Box::new(request.resource)),
        precondition: request.precondition,
        created: None,
    };
    one(api, proof, intent, request.once.as_ref(), &request.marks).await
}

/// Removes a resource and what belongs to it.
///
/// # Errors
/// A [`Problem`] says why it was not done, or that it is unknown whether it was.
pub async fn delete(
    api: &Api,
    proof: &Principal,
    key: ResourceKey,
    precondition: Precondition,
    once: Option<&IdempotencyKey>,
) -> Result<CommittedWrite, Problem> {
    let intent = WriteIntent {
        what: WriteOp::Delete(key),
        precondition,
        created: None,
    };
    one(api, proof, intent, once, &MetadataUpdates::new()).await
}

async fn one(
    api: &Api,
    proof: &Principal,
    intent: WriteIntent,
    once: Option<&IdempotencyKey>,
    marks: &MetadataUpdates,
) -> Result<CommittedWrite, Problem> {
    let written = all(api, proof, &[intent], once, marks)
        .await
        .map_err(first)?;
    // One intent in, one result out.
    written
        .into_iter()
        .next()
        .ok_or_else(|| Problem::internal(title::PROCESS))
}

/// The first reason of several.
pub(crate) fn first(refusal: BatchError) -> Problem {
    match refusal {
        BatchError::Faults(faults) => match faults.into_iter().next() {
            Some(fault) => fault.problem,
            None => Problem::internal(title::PROCESS),
        },
        BatchError::Whole(problem) => problem,
    }
}

/// Why a batch was not done.
#[derive(Clone, Debug)]
pub(crate) enum BatchError {
    /// Because of some of its intents.
    Faults(Vec<IntentError>),
    /// Problem of the batch as a whole.
    Whole(Problem),
}

impl From<Problem> for BatchError {
    fn from(problem: Problem) -> Self {
        Self::Whole(problem)
    }
}

/// Does all intents as one revision, or none.
pub(crate) async fn all(
    api: &Api,
    proof: &Principal,
    intents: &[WriteIntent],
    once: Option<&IdempotencyKey>,
    marks: &MetadataUpdates,
) -> Result<Vec<CommittedWrite>, BatchError> {
    authorize(proof.identity(), intents)?;
    for attempt in 0..ATTEMPTS {
        let newest = attempt > 0 || needs_newest(intents);
        let view = if newest {
            api.store.linearizable().await.map_err(unread)?
        } else {
            api.store.view()
        };
        // Planned anew it would be refused, or be another write: it has been done.
        if let Some(once) = once
            && let Some(committed) = view.answered(once).map_err(Problem::from)?
        {
            return Ok(results(intents, &view, &committed));
        }
        let planned = match planned(api, proof, &view, intents) {
            Ok(proposal) => proposal,
            // What this node knows may be old: only the newest state may refuse.
            Err(_) if !newest => continue,
            Err(faults) => return Err(BatchError::Faults(faults)),
        };
        let mut proposal = Proposal {
            by: proof.identity().to_string(),
            ..planned
        };
        proposal.marks.extend(marks.clone());
        let proposed = match once {
            Some(once) => api.store.propose_once(once, proposal).await,
            None => api.store.propose(proposal).await,
        };
        match proposed {
            Ok(committed) => {
                sweep(api, &proof.identity().to_string(), intents).await;
                return Ok(results(intents, &view, &committed));
            }
            Err(StoreError::Conflict { key, found }) => {
                let given = intents.iter().find(|intent| *intent.key() == key);
                if given.is_some_and(|intent| intent.precondition != Precondition::None) {
                    return Err(
                        Problem::stale(&key, Some(found.0).filter(|found| *found > 0)).into(),
                    );
                }
            }
            Err(error) => return Err(BatchError::Whole(error.into())),
        }
    }
    Err(BatchError::Whole(Problem::conflict(
        "others keep changing the same resources: nothing was stored; try again",
    )))
}

/// A write that is not done: what it would do.
#[derive(Debug)]
pub(crate) struct DryRunResult {
    pub(crate) outcome: Outcome,
    pub(crate) before: Option<Arc<Resource>>,
    /// Without the stamps that only a commit can give.
    pub(crate) after: Option<Resource>,
}

/// Says what [`all`] would do or refuse now, and does nothing.
pub(crate) async fn foresee(
    api: &Api,
    proof: &Principal,
    intents: &[WriteIntent],
) -> Result<Vec<DryRunResult>, BatchError> {
    authorize(proof.identity(), intents)?;
    let view = api.store.linearizable().await.map_err(unread)?;
    let proposal = planned(api, proof, &view, intents).map_err(BatchError::Faults)?;
    // The changes that were asked for come first in a proposal, in order.
    let asked = proposal.changes.into_iter().take(intents.len());
    Ok(asked.map(|change| foreseen(&view, change)).collect())
}

fn foreseen(view: &View, change: Change) -> DryRunResult {
    let before = view.get(&change.key).cloned();
    let Op::Put { labels, spec, .. } = change.op else {
        return DryRunResult {
            outcome: Outcome::Deleted,
            before,
            after: None,
        };
    };
    let outcome = match &before {
        None => Outcome::Created,
        Some(stored) if stored.labels == labels && stored.spec == spec => Outcome::Unchanged,
        Some(_) => Outcome::Updated,
    };
    let after = Resource {
        key: change.key,
        labels,
        spec,
        created: before
            .as_ref()
            .map(|stored| stored.created)
            .unwrap_or_default(),
        modified: Stamp::default(),
    };
    DryRunResult {
        outcome,
        before,
        after: Some(after),
    }
}

fn authorize(identity: &Identity, intents: &[WriteIntent]) -> Result<(), Problem> {
    for intent in intents {
        let name = intent.key().kind.as_str();
        let kind = registry::by_name(name)
            .ok_or_else(|| Problem::bad_request(format!("unknown resource type {name:?}")))?;
        if is_own(identity, intent.key()) {
            authz::check(identity, Action::Register)?;
        } else {
            authz::write(identity, &kind.descriptor)?;
        }
    }
    Ok(())
}

/// Whether it is what the proxy that writes is stored as.
fn is_own(identity: &Identity, key: &ResourceKey) -> bool {
    match identity {
        Identity::Dataplane { mesh, name } => *key == ResourceKey::of::<Dataplane>(mesh, name),
        Identity::ZoneProxy { scope, name } => Some(key) == scope.proxy(name).as_ref(),
        _ => false,
    }
}

/// A removal is judged by what else there is, which no condition of a proposal covers; so are the two kinds of which one
/// excludes the other, what decides who gets in, and for which zones something is.
fn needs_newest(intents: &[WriteIntent]) -> bool {
    let exclusive = [ExternalService::DESCRIPTOR.name, RateLimit::DESCRIPTOR.name];
    let is_scoped = |what: &WriteOp| match what {
        WriteOp::Put(parsed) => parsed.labels.contains_key(label::ZONES),
        WriteOp::Delete(_) => true,
    };
    intents.iter().any(|intent| {
        is_scoped(&intent.what)
            || exclusive.contains(&intent.key().kind.as_str())
            || lockout::concerns(intent.key())
    })
}

fn planned(
    api: &Api,
    proof: &Principal,
    view: &View,
    intents: &[WriteIntent],
) -> Result<Proposal, Vec<IntentError>> {
    let scene = PlanInput {
        mode: &api.mode,
        view,
        companions: &*api.companions,
        writer: proof,
        now: Timestamp::now(),
    };
    plan(scene, intents)
}

/// A read that failed: nothing was written, so nothing is unknown.
fn unread(error: StoreError) -> Problem {
    match error {
        StoreError::Unknown(_) => {
            Problem::unavailable("the newest state could not be read; nothing was changed")
        }
        other => other.into(),
    }
}

/// The changes that were asked for come first in a proposal, in order.
fn results(intents: &[WriteIntent], before: &View, committed: &Committed) -> Vec<CommittedWrite> {
    let written = intents.iter().enumerate().map(|(index, intent)| {
        let outcome = committed.outcomes.get(index).copied();
        let outcome = outcome.unwrap_or(Outcome::Unchanged);
        let stored = before.get(intent.key());
        CommittedWrite {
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

/// Removes what came into a mesh between the plan for its removal and the commit. Nothing can come after it: the
/// creation of a resource is tied to its mesh. Failing here leaves an orphan, which a keeper of the global takes away.
async fn sweep(api: &Api, by: &str, intents: &[WriteIntent]) {
    let gone = intents.iter().filter_map(|intent| match &intent.what {
        WriteOp::Delete(key) if cascade::is_mesh(key) => Some(&key.name),
        WriteOp::Delete(_) | WriteOp::Put(_) => None,
    });
    for mesh in gone {
        let left = api.store.update(by, |view| {
            let changes = cascade::orphans(view, mesh);
            let proposal = Proposal {
                changes,
                ..Proposal::default()
            };
            (vec![proposal], ())
        });
        if let Err(error) = left.await {
            tracing::warn!(%mesh, %error, "what was left of a removed mesh is not removed yet");
        }
    }
}
