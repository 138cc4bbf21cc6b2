//! Revision history: `GET /torii/changes/{revisions}` and `POST /torii/undo/{revisions}`.
//!
//! `12` means the changes of revision 12. `12..20` means the changes after 12, up to and including
//! 20.

use std::sync::Arc;

use axum::response::Response;
use http::StatusCode;
use torii_api_types::gateway_api::is_written_by_control_plane;
use torii_api_types::parameters::{DryRunParameter, WriteHeaders};
use torii_auth::{Permissions, TokenFamily};
use torii_resource::kinds::{Config, GlobalSecret, Mesh};
use torii_resource::labels::OWNER;
use torii_resource::meta::label;
use torii_resource::violation::Violations;
use torii_resource::{
    Kind as _, Mode, ParsedResource, Resource, ResourceKey, Revision, Scope, registry,
};
use torii_store::{Outcome, ResourceChange, View};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::batch::{self, AppliedBatch, AppliedDocument, ParsedBatch};
use crate::resources::owner_label;
use crate::resources::ownership::{self, Verb};
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::precondition::Precondition;
use crate::resources::read::{current_view, revision_unavailable, with_revision};
use crate::server::path::UrlPath;
use crate::server::problem::{Parameter, Problem};
use crate::{authn::authz, resources::redact, server::json};

const UNDO_TITLE: &str = "Could not undo the changes";

/// Returns each changed resource that the caller may read, before and after the change.
#[utoipa::path(
    get, path = "/torii/changes/{revisions}", operation_id = "listChanges", tag = "Changes",
    params(
        (
            "revisions" = String, Path, pattern = r"^[0-9]+(\.\.[0-9]+)?$",
            description = "A revision (`12`), or a range that excludes its start (`12..20`)."
        ),
    ),
    responses(
        (status = 200, description = "The changed resources.", body = AppliedBatch),
        (status = 410),
    ),
)]
pub(crate) async fn changes(
    UrlPath(revisions): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let changes = net_changes(&request, &revisions).await?;
    let permissions = request.permissions();
    let redaction = authz::redaction_mode(&permissions);
    let readable = changes
        .iter()
        .filter(|change| can_read(&permissions, change));
    let documents = readable.enumerate().map(|(index, change)| {
        let to_json = |resource: &Option<Arc<Resource>>| {
            resource
                .as_ref()
                .map(|resource| redact::universal(resource, redaction))
        };
        AppliedDocument::new(index, &change.key, outcome(change))
            .with_contents(to_json(&change.before), to_json(&change.after))
    });
    let revision = request.api.store.view().revision();
    let body = AppliedBatch {
        differing: Vec::new(),
        revision,
        documents: documents.collect(),
        warnings: Vec::new(),
    };
    Ok(with_revision(
        json::response(StatusCode::OK, &body),
        revision,
    ))
}

/// Atomically reverts the changed resources in one new revision.
#[utoipa::path(
    post, path = "/torii/undo/{revisions}", operation_id = "undoChanges", tag = "Changes",
    params(
        (
            "revisions" = String, Path, pattern = r"^[0-9]+(\.\.[0-9]+)?$",
            description = "A revision (`12`), or a range that excludes its start (`12..20`)."
        ),
        DryRunParameter, WriteHeaders,
    ),
    responses(
        (status = 200, description = "The outcome for each resource.", body = AppliedBatch),
        (status = 404), (status = 405), (status = 410), (status = 412),
        (status = 409, description = "There is nothing to undo, or a resource has changed again."),
    ),
)]
pub(crate) async fn undo(
    UrlPath(revisions): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let mut changes = net_changes(&request, &revisions).await?;
    let view = current_view(&request).await?;
    changes.retain(|change| {
        is_local_user_change(&request.api.mode, change) && !controls_access(&view, &change.key)
    });
    if changes.is_empty() {
        let detail = format!(
            "nothing to undo: revision {revisions} has no user changes on this control plane other than to credentials, which are never undone"
        );
        return Err(Problem::new(StatusCode::CONFLICT, UNDO_TITLE, detail));
    }
    // Every later response can name the resources.
    let permissions = request.permissions();
    let can_read_current = |key| {
        view.get(key)
            .is_none_or(|current| permissions.can_read(current))
    };
    if !changes
        .iter()
        .all(|change| can_read(&permissions, change) && can_read_current(&change.key))
    {
        let hint = "requires a rule that allows access READ for every resource that it changed";
        return Err(permissions
            .denied(&format!("undo revision {revisions}"), hint)
            .into());
    }
    let mut intents = Vec::new();
    let mut conflicts = Vec::new();
    for change in &changes {
        match undo_intent(&view, change) {
            Ok(intent) => intents.extend(intent),
            Err(reason) => conflicts.push(Parameter {
                reason,
                resource: Some(change.key.to_string()),
                ..Parameter::default()
            }),
        }
    }
    if !conflicts.is_empty() {
        return Err(Problem {
            parameters: conflicts,
            ..Problem::new(
                StatusCode::CONFLICT,
                UNDO_TITLE,
                "undoing would overwrite later changes, so nothing was changed. Undo the later changes first, or use a range that includes them, such as 12..20",
            )
        });
    }
    batch::execute(&request, ParsedBatch::from_intents(intents)).await
}

/// Returns whether the caller may read both sides of a change.
fn can_read(permissions: &Permissions, change: &ResourceChange) -> bool {
    let mut versions = change.before.iter().chain(&change.after);
    versions.all(|resource| permissions.can_read(resource))
}

/// Returns whether a user made the change on this control plane. Self-registered proxies and
/// resources owned by another control plane are not undone.
fn is_local_user_change(mode: &Mode, change: &ResourceChange) -> bool {
    let resource = change.after.as_ref().or(change.before.as_ref());
    resource.is_some_and(|resource| {
        resource.label(label::REGISTERED).is_none()
            && !is_written_by_control_plane(resource.key.kind.as_str())
            && ownership::check_owner(mode, resource, Verb::Put).is_ok()
    })
}

/// Returns whether a resource controls access: token records, signing keys, revocation lists and
/// the cluster's identity. Undoing these would make a stolen token or key valid again. Keys that
/// were deleted with their mesh are restored with it.
fn controls_access(view: &View, key: &ResourceKey) -> bool {
    match registry::by_name(key.kind.as_str()).map(|kind| kind.descriptor.scope) {
        Some(Scope::Mesh) => {
            TokenFamily::from_resource_key(key).is_some()
                && view.get(&ResourceKey::of::<Mesh>("", &key.mesh)).is_some()
        }
        Some(Scope::Global) => {
            [GlobalSecret::DESCRIPTOR.name, Config::DESCRIPTOR.name].contains(&key.kind.as_str())
        }
        // Internal records of the control plane.
        None => true,
    }
}

/// Returns the intent that undoes a change, or `None` if the resource is already in its old state.
/// Fails if the resource has changed again since.
fn undo_intent(view: &View, change: &ResourceChange) -> Result<Option<WriteIntent>, String> {
    let current = view.get(&change.key);
    if same_content(current, change.before.as_ref()) {
        return Ok(None);
    }
    if !same_content(current, change.after.as_ref()) {
        return Err(match current {
            Some(current) => format!(
                "was changed again by revision {}",
                current.modified.revision
            ),
            None => "has since been deleted".to_owned(),
        });
    }
    let op = match &change.before {
        None => WriteOp::Delete(change.key.clone()),
        Some(before) => {
            let kind = registry::by_name(change.key.kind.as_str());
            let mut labels = before.labels.clone();
            // Without the label, the write would keep the current owner.
            if !labels.contains_key(OWNER)
                && current.is_some_and(|current| owner_label::owner_of(&current.labels).is_some())
            {
                labels.insert(OWNER, "");
            }
            WriteOp::Put(Box::new(ParsedResource {
                kind: kind.ok_or("has a kind that this version does not support")?,
                key: before.key.clone(),
                labels,
                spec: before.spec.clone(),
            }))
        }
    };
    let precondition = match current {
        Some(current) => Precondition::Modified(current.modified.revision),
        None => Precondition::Absent,
    };
    Ok(Some(WriteIntent {
        op,
        precondition,
        created: change.before.as_ref().map(|before| before.created),
    }))
}

/// Returns whether two versions of a resource have the same labels and spec.
fn same_content(a: Option<&Arc<Resource>>, b: Option<&Arc<Resource>>) -> bool {
    let content = |resource: &Arc<Resource>| (resource.labels.clone(), resource.spec.clone());
    a.map(content) == b.map(content)
}

fn outcome(change: &ResourceChange) -> Outcome {
    match (&change.before, &change.after) {
        (None, _) => Outcome::Created,
        (_, None) => Outcome::Deleted,
        _ => Outcome::Updated,
    }
}

/// Returns the net change of each resource over a range of revisions.
async fn net_changes(
    request: &AuthenticatedRequest,
    revisions: &str,
) -> Result<Vec<ResourceChange>, Problem> {
    let (after, to) = parse_range(revisions).ok_or_else(|| {
        let mut violations = Violations::new();
        violations.add(
            "revisions",
            "must be a revision, such as 12, or a range, such as 12..20",
        );
        Problem::invalid("Invalid request", violations)
    })?;
    // This node may be lagging.
    if to > request.api.store.view().revision() {
        current_view(request).await?;
    }
    let mut changes = request
        .api
        .store
        .changes(after, to)
        .map_err(|error| revision_unavailable(&error))?;
    changes.retain(|change| !same_content(change.before.as_ref(), change.after.as_ref()));
    Ok(changes)
}

/// Parses a revision or range into an exclusive start and an inclusive end.
fn parse_range(text: &str) -> Option<(Revision, Revision)> {
    let number = |text: &str| text.parse::<u64>().ok();
    let (after, to) = match text.split_once("..") {
        Some((after, to)) => (number(after)?, number(to)?),
        None => (number(text)?.checked_sub(1)?, number(text)?),
    };
    (after < to).then_some((Revision(after), Revision(to)))
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::Dataplane;

    use super::*;

    #[test]
    fn self_registered_and_synced_resources_are_not_undone() {
        let created = |labels: &[(&str, &str)]| {
            let spec = <Dataplane as torii_resource::Kind>::Spec::default();
            let mut resource = Resource::new::<Dataplane>("default", "d", &spec);
            resource.labels = labels.iter().copied().collect();
            ResourceChange {
                key: ResourceKey::new(Dataplane::DESCRIPTOR.name, "default", "d"),
                before: None,
                after: Some(resource.into()),
            }
        };
        let zone = Mode::Zone("east".to_owned());
        let zone_owned = created(&[(label::ORIGIN, "zone"), (label::ZONE, "east")]);
        assert!(is_local_user_change(&zone, &zone_owned));
        assert!(!is_local_user_change(&Mode::Global, &zone_owned));
        assert!(!is_local_user_change(
            &zone,
            &created(&[(label::ORIGIN, "global")])
        ));
        assert!(!is_local_user_change(
            &zone,
            &created(&[(label::REGISTERED, "true")])
        ));
        assert!(is_local_user_change(&Mode::Global, &created(&[])));
    }

    #[test]
    fn parses_single_revision_and_range() {
        let range = |text| parse_range(text).map(|(after, to)| (after.0, to.0));
        assert_eq!(range("12"), Some((11, 12)));
        assert_eq!(range("12..20"), Some((12, 20)));
        for invalid in ["0", "", "12..", "20..12", "12..12", "x", "-1"] {
            assert_eq!(range(invalid), None, "{invalid}");
        }
    }
}
