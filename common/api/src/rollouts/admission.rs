//! Admits the change of a rollout as a plain write is admitted: when it starts, when it is retried, and
//! when it completes.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use torii_api_types::rollout::{Expectation, RolloutPhase};
use torii_auth::{Identity, Principal};
use torii_resource::{Mode, Outcome, ParsedResource, ResourceKey, Stamp, registry};
use torii_rollout::{
    Content, Document, LastAdmission, Record as _, Rollout, RolloutDocuments, Staging,
};
use torii_store::{Change, ClusterVersion, Op, Proposal, ResourceChange, View};

use super::duplicates::{newest_first, repeated_rollout};
use super::read::can_read_all;
use super::requirements::{Strategies, supersede};
use super::secrets::is_used_by_control_plane;
use crate::api::Api;
use crate::authn::authz;
use crate::resources::batch::put_intent;
use crate::resources::owner_label::{BatchOwner, owner_of};
use crate::resources::plan::{IntentError, WriteIntent, WriteOp};
use crate::resources::protection::{self, Delivery};
use crate::resources::write::{self, BatchError, DryRunResult, describe};
use crate::server::problem::{Problem, title};

/// Maximum size of a rollout's documents in all their versions, and their maximum number.
const MAX_BYTES: usize = 4 << 20;
const MAX_DOCUMENTS: usize = 1_000;
/// Maximum number of unfinished rollouts of one user.
const MAX_QUEUED: usize = 8;

/// The parameters of a request for a rollout.
pub(crate) struct RolloutRequest<'a> {
    /// The name to use if it needs a new rollout.
    pub(crate) name: String,
    pub(crate) strategy: Option<&'a str>,
    pub(crate) expected: BTreeSet<Expectation>,
    pub(crate) owner: Option<&'a BatchOwner>,
}

/// What a request for a rollout leads to.
pub(crate) struct StartResult {
    /// The name of the rollout that has its change.
    pub(crate) rollout: Option<String>,
    /// Whether the request creates that rollout or repeats it.
    pub(crate) outcome: Outcome,
    /// What completion does with each intent.
    pub(crate) results: Vec<DryRunResult>,
}

/// A change that has passed admission.
struct AdmittedChange {
    documents: Vec<Document>,
    /// Creates the new secrets.
    proposal: Proposal,
    results: Vec<DryRunResult>,
}

/// The state on which a change is admitted.
#[derive(Clone, Copy)]
pub(crate) struct Admission<'a> {
    pub(crate) api: &'a Api,
    pub(crate) view: &'a View,
    pub(crate) now: Timestamp,
}

impl Admission<'_> {
    /// Plans the start of a rollout.
    pub(crate) fn start(
        self,
        principal: &Principal,
        intents: &[WriteIntent],
        request: &RolloutRequest<'_>,
    ) -> Result<(Proposal, StartResult), BatchError> {
        let Self { api, view, now } = self;
        let intents = &*write::with_pruned(api, principal, view, intents, request.owner)?;
        let AdmittedChange {
            documents,
            mut proposal,
            results,
        } = self.admit(principal, intents, request.owner)?;
        self.check_cluster_version()?;
        let strategies = Strategies::new(view);
        let strategy = strategies.choose(request.strategy, &documents, principal)?;
        let mut new = Rollout::default();
        new.status.name.clone_from(&request.name);
        strategy.clone_into(&mut new.status.strategy);
        new.status.expected.clone_from(&request.expected);
        new.author.owner = request.owner.map(|owner| owner.name.as_str().to_owned());
        new.author.take_over = request.owner.is_some_and(|owner| owner.take_over);
        new.author
            .confirmations
            .clone_from(principal.confirmations());
        set_author(&mut new, principal);
        new.enqueue(strategies.resolve(strategy, &api.mode)?, now);

        let all = newest_first(view);
        let repeated = repeated_rollout(view, &all, &new, &documents)
            .filter(|earlier| earlier.has_same_source(&new) || self.is_shared(principal, earlier));
        let replaced = self.replaced_keys(principal, request.owner);
        let mut keys: BTreeSet<_> = intents
            .iter()
            .map(WriteIntent::key)
            .chain(&replaced)
            .collect();
        let mut rollout = None;
        let mut outcome = Outcome::Unchanged;
        if let Some(repeated) = repeated {
            for key in repeated.keys() {
                keys.remove(key);
            }
            rollout = Some(repeated.status.name.clone());
        } else if !documents.is_empty() {
            outcome = Outcome::Created;
            proposal.changes.extend(self.store(&mut new, documents)?);
            strategies.check_expected(&new, principal)?;
            rollout = Some(new.status.name.clone());
        }
        let ended = supersede(view, keys.into_iter(), &new.status.name, now);
        proposal.changes.extend(ended);
        Ok((
            proposal,
            StartResult {
                rollout,
                outcome,
                results,
            },
        ))
    }

    fn check_cluster_version(self) -> Result<(), Problem> {
        if *self.api.mode == Mode::Global && self.view.cluster_version() < ClusterVersion::V4 {
            let reason = "rollouts need cluster version 4, because an earlier leader could not read or advance them. Upgrade all nodes, and run `torii global finalize-upgrade`";
            return Err(Problem::conflict(reason));
        }
        Ok(())
    }

    /// Plans the next attempt of a rollout. The caller becomes its author, so that a tenant does not use
    /// the rights of an admin. An admin's retry keeps the author, so that a tenant's change gains no rights.
    pub(super) fn retry(
        self,
        caller: &Principal,
        mut rollout: Rollout,
    ) -> Result<Vec<Change>, Problem> {
        let Self { api, view, now } = self;
        self.check_cluster_version()?;
        let name = rollout.status.name.clone();
        let is_admin = api
            .access
            .at(view)
            .permissions(caller.identity())
            .is_admin();
        if user_name(caller.identity()) == Some(&rollout.status.author) || !is_admin {
            set_author(&mut rollout, caller);
        }
        let author = self.author(&rollout)?;
        let mut intents = intents(view, &stored_documents(view, &rollout)?);
        if let Some(owner) = rollout.author.owner.as_deref() {
            // The owner prunes only what it still owns.
            let is_owned = |key: &ResourceKey| {
                view.get(key)
                    .is_some_and(|resource| owner_of(&resource.labels) == Some(owner))
            };
            intents.retain(|intent| matches!(intent.op, WriteOp::Put(_)) || is_owned(intent.key()));
        }
        // An old creation time would win over the resources that were created since.
        intents.iter_mut().for_each(|intent| intent.created = None);
        let admitted = self.admit(&author, &intents, owner(&rollout).as_ref());
        let AdmittedChange {
            documents, results, ..
        } = admitted.map_err(describe)?;
        // The later write may have revoked a key, and no diff would show its return.
        let overwritten = rollout.overwritten(view);
        for result in &results {
            if matches!(result.outcome, Outcome::Created | Outcome::Updated)
                && Staging::of(&result.key) == Some(Staging::Secret)
                && overwritten.contains(&result.key)
            {
                return Err(Problem::conflict(format!(
                    "{} was deleted or changed after rollout {name} began, and a retry does not bring back an earlier secret. Apply the files again",
                    result.key
                )));
            }
        }
        if documents.is_empty() {
            let reason = format!(
                "the change of rollout {name} is stored already, or prunes only what its owner no longer owns"
            );
            return Err(Problem::conflict(reason));
        }
        let strategies = Strategies::new(view);
        let strategy = rollout.status.strategy.clone();
        strategies.choose(Some(&strategy), &documents, caller)?;
        rollout.enqueue(strategies.resolve(&strategy, &api.mode)?, now);
        let mut changes = Vec::from(self.store(&mut rollout, documents)?);
        strategies.check_expected(&rollout, caller)?;
        changes.extend(supersede(view, rollout.keys(), &name, now));
        Ok(changes)
    }

    /// Plans the write that stores the change of a rollout, with the permissions that its author has now.
    pub(super) fn complete(self, rollout: &Rollout) -> Result<Proposal, Problem> {
        let author = self.author(rollout)?;
        let intents = intents(self.view, &stored_documents(self.view, rollout)?);
        let owner = owner(rollout);
        let planned =
            write::plan_authorized(self.api, &author, self.view, &intents, owner.as_ref());
        let mut proposal = planned.map_err(describe)?;
        protection::enforce(
            self.api,
            &author,
            self.view,
            &mut proposal,
            None,
            Delivery::Staged,
        )?;
        Ok(proposal)
    }

    /// Checks that a caller could make the change of a rollout.
    pub(super) fn check_writer(self, caller: &Principal, rollout: &Rollout) -> Result<(), Problem> {
        let Self { api, view, .. } = self;
        let policy = api.access.at(view);
        if policy.permissions(caller.identity()).is_admin() {
            return Ok(());
        }
        let intents = intents(view, &stored_documents(view, rollout)?);
        authz::write::check(write::write_context(api, caller, view, &policy), &intents).map(drop)
    }

    /// Returns whether the rollout of another user can stand for the caller's request. The caller must be able
    /// to read it, and its author to complete it.
    fn is_shared(self, caller: &Principal, rollout: &Rollout) -> bool {
        let permissions = self.api.permissions(caller.identity());
        stored_documents(self.view, rollout).is_ok_and(|all| can_read_all(&permissions, &all))
            && self.complete(rollout).is_ok()
    }

    /// Returns the keys of the rollouts that a request with `prune` replaces. It states all that its owner
    /// wants, so a staged resource that it lacks must not be created later.
    fn replaced_keys(self, caller: &Principal, owner: Option<&BatchOwner>) -> Vec<ResourceKey> {
        let Some(owner) = owner.filter(|owner| owner.prune) else {
            return Vec::new();
        };
        let replaced = Rollout::unfinished(self.view).filter(|rollout| {
            rollout.author.owner.as_deref() == Some(owner.name.as_str())
                && self.check_writer(caller, rollout).is_ok()
        });
        replaced
            .flat_map(|rollout| rollout.status.resources)
            .map(|change| change.resource)
            .collect()
    }

    /// Adds to the `changes` of a plain write those that end the rollouts which cannot go on after it.
    pub(crate) fn end_rollouts(
        self,
        caller: &Principal,
        intents: &[WriteIntent],
        owner: Option<&BatchOwner>,
        changes: &mut Vec<Change>,
    ) {
        changes.extend(self.superseded_by(caller, intents, owner));
        changes.extend(self.endangered_by(changes));
    }

    /// Returns the changes that end the rollouts of what a plain write names or prunes. Writing the stable
    /// version again does that too.
    pub(crate) fn superseded_by(
        self,
        caller: &Principal,
        intents: &[WriteIntent],
        owner: Option<&BatchOwner>,
    ) -> Vec<Change> {
        let replaced = self.replaced_keys(caller, owner);
        let keys = intents.iter().map(WriteIntent::key).chain(&replaced);
        if keys
            .clone()
            .all(|key| Staging::of(key) == Some(Staging::Impossible))
        {
            return Vec::new();
        }
        supersede(self.view, keys, "", self.now)
    }

    /// Returns the changes that end the running rollouts whose canaries would open requests after a plain
    /// write. The reconciler would notice that only after the canaries have served both.
    fn endangered_by(self, changes: &[Change]) -> Vec<Change> {
        let Self { api, view, now } = self;
        let mut ended = Vec::new();
        for mut rollout in Rollout::unfinished(view).filter(|rollout| rollout.has_started) {
            let record = Rollout::key(&rollout.status.name);
            let documents = stored_documents(view, &rollout).unwrap_or_default();
            let staged = torii_rollout::candidate_changes(view, &documents, false);
            if changes.iter().all(|change| change.key != record)
                && api.protection.opens_with(view, changes, &staged)
            {
                let cause = "after a later write, it would remove a restriction from some requests";
                rollout.roll_back(RolloutPhase::Failed, cause, now);
                ended.push(rollout.to_change(view));
            }
        }
        ended
    }

    pub(super) fn author(self, rollout: &Rollout) -> Result<Principal, Problem> {
        let name = &rollout.status.author;
        let author = &rollout.author;
        let keys = self.api.keys.load();
        let principal = Principal::rollout_author(name, &author.groups, &author.token_id, &keys);
        principal
            .map(|principal| principal.with_confirmations(author.confirmations.clone()))
            .ok_or_else(|| {
                Problem::conflict(format!(
                    "the token with which user {name} started it is revoked"
                ))
            })
    }

    fn admit(
        self,
        principal: &Principal,
        intents: &[WriteIntent],
        owner: Option<&BatchOwner>,
    ) -> Result<AdmittedChange, BatchError> {
        let Self { api, view, now } = self;
        let mut whole = write::plan_authorized(api, principal, view, intents, owner)?;
        protection::enforce(api, principal, view, &mut whole, owner, Delivery::Staged)?;
        let requested = whole.changes.iter().take(intents.len()).cloned();
        let results: Vec<_> = requested
            .map(|change| write::dry_run_result(view, change))
            .collect();
        let mut secrets = Vec::new();
        let mut errors = Vec::new();
        for (index, (intent, result)) in intents.iter().zip(&results).enumerate() {
            let reason = match (Staging::of(&result.key), result.outcome) {
                (Some(Staging::Secret), Outcome::Created) => {
                    secrets.push(intent.clone());
                    continue;
                }
                (Some(Staging::Secret), Outcome::Updated)
                    if is_used_by_control_plane(view, &result.key) =>
                {
                    "the control plane itself uses it, so a change cannot be staged. Apply it first, by itself and without a rollout"
                }
                (Some(Staging::Impossible), outcome) if outcome != Outcome::Unchanged => {
                    "this kind cannot be staged. Apply it first, without a rollout"
                }
                _ => continue,
            };
            errors.push(IntentError {
                index,
                key: result.key.clone(),
                problem: Problem::invalid_field(title::PROCESS, "name", reason),
            });
        }
        if !errors.is_empty() {
            return Err(BatchError::Intents(errors));
        }
        let intents: BTreeMap<_, _> = intents
            .iter()
            .map(|intent| (intent.key(), &intent.op))
            .collect();
        let after = view.preview(whole, now).map_err(Problem::from)?;
        let changes = after.iter().flat_map(|(_, batch)| &batch.changes);
        let documents =
            changes.filter_map(|change| document(change, intents.get(&change.key).copied()));
        Ok(AdmittedChange {
            documents: documents.collect(),
            proposal: write::plan_authorized(api, principal, view, &secrets, owner)?,
            results,
        })
    }

    /// Returns the changes that store a rollout with these documents.
    fn store(
        self,
        rollout: &mut Rollout,
        documents: Vec<Document>,
    ) -> Result<[Change; 3], Problem> {
        rollout.set_documents(self.view, &documents);
        let count = documents.len();
        let name = &rollout.status.name;
        let documents = RolloutDocuments(documents).put(self.view, name);
        if count > MAX_DOCUMENTS
            || matches!(&documents.op, Op::Put { spec, .. } if spec.len() > MAX_BYTES)
        {
            return Err(Problem::bad_request(format!(
                "a rollout can change at most {MAX_DOCUMENTS} resources, with {} MiB for all their versions; roll the change out in parts",
                MAX_BYTES >> 20
            )));
        }
        let others = Rollout::unfinished(self.view).filter(|other| other.status.name != *name);
        if others
            .filter(|other| other.has_same_source(rollout))
            .count()
            >= MAX_QUEUED
        {
            return Err(Problem::conflict(format!(
                "this user already has {MAX_QUEUED} unfinished rollouts. Wait for one, or abort it; see `torii rollout list`"
            )));
        }
        let admission = LastAdmission::change(self.view, rollout);
        Ok([rollout.to_change(self.view), documents, admission])
    }
}

/// Returns the document of a change, or `None` if it is not staged.
fn document(change: &ResourceChange, intent: Option<&WriteOp>) -> Option<Document> {
    let mut stable = change.before.as_deref().map(Content::from);
    match Staging::of(&change.key)? {
        Staging::Staged => {}
        // The record outlives the secret. A new one is stored at once.
        Staging::Secret => stable.as_mut()?.spec.clear(),
        Staging::Impossible => return None,
    }
    Some(Document {
        key: change.key.clone(),
        stable,
        candidate: change.after.as_deref().map(Content::from),
        written: match intent {
            Some(WriteOp::Put(parsed)) => Some(Content {
                labels: parsed.labels.clone(),
                spec: parsed.spec.clone(),
                created: Stamp::default(),
            }),
            _ => None,
        },
        is_requested: intent.is_some(),
    })
}

/// Returns the author's request again, without the deletes of what is gone.
fn intents(view: &View, documents: &[Document]) -> Vec<WriteIntent> {
    let requested = documents.iter().filter(|document| document.is_requested);
    let intents = requested.filter_map(|document| {
        let key = document.key.clone();
        let Some(Content { labels, spec, .. }) = document.written.clone() else {
            return view.get(&key).map(|_| WriteIntent::delete(key));
        };
        let kind = registry::by_name(key.kind.as_str())?;
        Some(WriteIntent {
            created: document.candidate.as_ref().map(|content| content.created),
            ..put_intent(ParsedResource {
                kind,
                key,
                labels,
                spec,
            })
        })
    });
    intents.collect()
}

fn stored_documents(view: &View, rollout: &Rollout) -> Result<Vec<Document>, Problem> {
    let name = &rollout.status.name;
    let documents = RolloutDocuments::get(view, name).map(|stored| stored.0);
    let is_known = |document: &Document| Staging::of(&document.key).is_some();
    documents
        .filter(|all| all.iter().all(is_known))
        .ok_or_else(|| {
            Problem::conflict(format!(
                "this version cannot read the documents of rollout {name}; apply them again"
            ))
        })
}

/// Returns the owner of the author's request. What it pruned is among the documents.
fn owner(rollout: &Rollout) -> Option<BatchOwner> {
    Some(BatchOwner {
        name: rollout.author.owner.as_ref()?.parse().ok()?,
        prune: false,
        take_over: rollout.author.take_over,
        skipped: Vec::new(),
        files: None,
    })
}

pub(crate) const fn user_name(identity: &Identity) -> Option<&String> {
    match identity {
        Identity::User { name, .. } => Some(name),
        _ => None,
    }
}

fn set_author(rollout: &mut Rollout, principal: &Principal) {
    if let Identity::User { name, groups } = principal.identity() {
        rollout.status.author.clone_from(name);
        rollout.author.groups.clone_from(groups);
    }
    let token_id = principal.token_id().unwrap_or_default();
    token_id.clone_into(&mut rollout.author.token_id);
}
