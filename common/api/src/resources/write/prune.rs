//! Deletes what a write leaves behind: the resources that its owner no longer lists, and orphans.

use std::borrow::Cow;

use torii_auth::Principal;
use torii_resource::Revision;
use torii_store::{Committed, Outcome, Proposal, View};

use super::CommittedWrite;
use crate::api::Api;
use crate::resources::owner_label::{BatchOwner, PruneScope};
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::{cascade, owner_label};
use crate::server::problem::Problem;

/// Returns the intents, followed by the deletes that `owner` prunes from `view`.
pub(crate) fn with_pruned<'a>(
    api: &Api,
    principal: &Principal,
    view: &View,
    intents: &'a [WriteIntent],
    owner: Option<&BatchOwner>,
) -> Result<Cow<'a, [WriteIntent]>, Problem> {
    let Some(owner) = owner else {
        return Ok(Cow::Borrowed(intents));
    };
    let scope = PruneScope {
        mode: &api.mode,
        view,
        caller: &api.access.at(view).permissions(principal.identity()),
    };
    let deletes = owner.deletes(scope, intents)?;
    if deletes.is_empty() {
        return Ok(Cow::Borrowed(intents));
    }
    Ok(Cow::Owned([intents, &deletes].concat()))
}

/// Returns the deletes of a request that was already committed. Its cached result has no keys, so
/// they come from the history, as long as that has the revision.
pub(super) fn pruned_earlier(
    api: &Api,
    owner: &BatchOwner,
    committed: &Committed,
) -> Vec<CommittedWrite> {
    // Otherwise the revision may be that of another request.
    if !committed.outcomes.contains(&Outcome::Deleted) {
        return Vec::new();
    }
    let revision = committed.revision;
    let previous = Revision(revision.0.saturating_sub(1));
    let changes = api.store.changes(previous, revision).unwrap_or_default();
    let pruned = changes
        .into_iter()
        .filter(|change| {
            let before = change
                .before
                .as_ref()
                .and_then(|before| owner_label::owner_of(&before.labels));
            change.after.is_none() && before == Some(owner.name.as_str())
        })
        .map(|change| CommittedWrite {
            key: change.key,
            revision,
            modified: revision,
            outcome: Outcome::Deleted,
        });
    pruned.collect()
}

/// Deletes resources that were created in a mesh between planning its deletion and committing it.
/// None can be created later, because creation is conditional on the mesh. If this fails, the
/// global control plane's garbage collector deletes the orphans.
pub(super) async fn delete_orphans(api: &Api, actor: &str, intents: &[WriteIntent]) {
    let deleted = intents.iter().filter_map(|intent| match &intent.op {
        WriteOp::Delete(key) if cascade::is_mesh(key) => Some(&key.name),
        WriteOp::Delete(_) | WriteOp::Put(_) => None,
    });
    for mesh in deleted {
        let cleanup = api.store.update(actor, |view| {
            let changes = cascade::orphan_deletes(view, mesh);
            let proposal = Proposal {
                changes,
                ..Proposal::default()
            };
            (vec![proposal], ())
        });
        if let Err(error) = cleanup.await {
            tracing::warn!(%mesh, %error, "failed to delete remaining resources of deleted mesh");
        }
    }
}
