//! Admits a batch and computes its result, without storing it.

use std::sync::Arc;

use torii_auth::Principal;
use torii_resource::{Resource, ResourceKey, Stamp};
use torii_store::{Change, Op, Outcome, Proposal, View};

use super::{BatchError, plan_input, read_error, with_pruned, write_context};
use crate::api::{Api, NoopAdmissionHooks};
use crate::authn::authz;
use crate::resources::edge_policies::Author;
use crate::resources::owner_label::BatchOwner;
use crate::resources::plan::{WriteIntent, WriteOp, plan};
use crate::resources::protection::{Delivery, Removals};
use crate::resources::{protection, quota};

/// What a write would do.
#[derive(Debug)]
pub(crate) struct DryRunResult {
    pub(crate) key: ResourceKey,
    pub(crate) outcome: Outcome,
    pub(crate) before: Option<Arc<Resource>>,
    /// The resulting resource, without the stamps that a commit assigns.
    pub(crate) after: Option<Resource>,
}

/// A batch that has passed admission, and that is not committed.
pub(crate) struct AdmittedBatch {
    pub(crate) view: View,
    pub(crate) proposal: Proposal,
    pub(crate) removed: Removals,
    /// Whether the caller may commit it, and not only read it.
    pub(crate) can_write: bool,
    /// Number of intents, including the pruned resources.
    requested: usize,
}

impl AdmittedBatch {
    pub(crate) fn results(&self) -> Vec<DryRunResult> {
        // A proposal starts with the requested changes, in order.
        let requested = self.proposal.changes.iter().take(self.requested).cloned();
        requested
            .map(|change| dry_run_result(&self.view, change))
            .collect()
    }
}

/// Authorizes and plans a dry run.
pub(crate) async fn admit(
    api: &Api,
    principal: &Principal,
    intents: &[WriteIntent],
    owner: Option<&BatchOwner>,
) -> Result<AdmittedBatch, BatchError> {
    let view = api.store.linearizable().await.map_err(read_error)?;
    let intents = &*with_pruned(api, principal, &view, intents, owner)?;
    let policy = api.access.at(&view);
    let context = write_context(api, principal, &view, &policy);
    let can_write = authz::write::check_dry_run(context, intents)?;
    let mut input = plan_input(api, principal, &view, owner);
    if !can_write {
        // Hooks look at secrets and generate keys, which a reader must not make them do.
        input.admission_hooks = &NoopAdmissionHooks;
        input.author = Author::Reader;
    }
    let mut proposal = plan(input, intents).map_err(BatchError::Intents)?;
    if can_write {
        quota::check(&api.quotas, context, &proposal.changes[..intents.len()])?;
    }
    Ok(AdmittedBatch {
        removed: protection::review(
            api,
            principal,
            &view,
            &mut proposal,
            owner,
            Delivery::AtOnce,
        )?,
        requested: intents.len(),
        view,
        proposal,
        can_write,
    })
}

/// Returns the resources that a write of `documents` would change, or that it could not write.
pub(crate) fn differing(
    api: &Api,
    principal: &Principal,
    view: &View,
    documents: &[WriteIntent],
) -> Vec<ResourceKey> {
    // Only a document that gets defaults needs a plan.
    let mut suspects = Vec::new();
    for document in documents {
        let stored = view.get(document.key());
        if let WriteOp::Put(parsed) = &document.op
            && stored
                .is_none_or(|stored| stored.spec != parsed.spec || stored.labels != parsed.labels)
        {
            suspects.push(document.clone());
        }
    }
    let proposal = match plan(plan_input(api, principal, view, None), &suspects) {
        Ok(proposal) => proposal,
        Err(errors) => return errors.into_iter().map(|error| error.key).collect(),
    };
    let mut keys = Vec::new();
    for change in proposal.changes.into_iter().take(suspects.len()) {
        let result = dry_run_result(view, change);
        if result.outcome != Outcome::Unchanged {
            keys.push(result.key);
        }
    }
    keys
}

pub(crate) fn dry_run_result(view: &View, change: Change) -> DryRunResult {
    let before = view.get(&change.key).cloned();
    let Op::Put { labels, spec, .. } = change.op else {
        return DryRunResult {
            key: change.key,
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
        key: change.key.clone(),
        labels,
        spec,
        created: before
            .as_ref()
            .map(|stored| stored.created)
            .unwrap_or_default(),
        modified: Stamp::default(),
    };
    DryRunResult {
        key: change.key,
        outcome,
        before,
        after: Some(after),
    }
}
