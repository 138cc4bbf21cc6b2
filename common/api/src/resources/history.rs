//! Changes of past revisions, and their undoing: `GET /torii/changes/{revisions}`, `POST /torii/undo/{revisions}`.
//!
//! `12` is what revision 12 changed; `12..20` what came after 12, up to 20.

use std::sync::Arc;

use axum::extract::Path;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use torii_auth::{Action, TokenFamily};
use torii_resource::kinds::{Config, GlobalSecret, Mesh};
use torii_resource::meta::label;
use torii_resource::violation::Violations;
use torii_resource::{
    Access, Kind as _, Mode, ParsedResource, Resource, ResourceKey, Revision, Scope, registry,
};
use torii_store::{Outcome, ResourceChange, View};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::batch::{self, AppliedBatch, AppliedDocument, ParsedBatch};
use crate::resources::ownership::{self, Verb};
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::precondition::Precondition;
use crate::resources::read::{forgotten, present, stamped};
use crate::server::problem::{Parameter, Problem};
use crate::{authn::authz, resources::redact, server::json};

const UNDO: &str = "Could not undo the changes";

/// Shows every resource that was changed, before and after; those that the caller may read.
pub(crate) async fn changes(Path(revisions): Path<String>, call: AuthenticatedRequest) -> Response {
    match shown(&call, &revisions).await {
        Ok(response) => response,
        Err(problem) => problem.into_response(),
    }
}

async fn shown(call: &AuthenticatedRequest, revisions: &str) -> Result<Response, Problem> {
    let changes = changed(call, revisions).await?;
    let keys = authz::private_keys(&call.identity);
    let readable = changes.iter().filter(|change| {
        let kind = registry::by_name(change.key.kind.as_str());
        kind.is_some_and(|kind| authz::read(&call.identity, &kind.descriptor).is_ok())
    });
    let documents = readable.enumerate().map(|(number, change)| {
        let shown = |it: &Option<Arc<Resource>>| it.as_ref().map(|it| redact::universal(it, keys));
        AppliedDocument::new(number, &change.key, outcome(change))
            .showing(shown(&change.before), shown(&change.after))
    });
    let revision = call.api.store.view().revision();
    let answer = AppliedBatch {
        revision,
        documents: documents.collect(),
        warnings: Vec::new(),
    };
    Ok(stamped(json::response(StatusCode::OK, &answer), revision))
}

/// Puts every resource that was changed back to what it was, as one new revision, or none of them. `?dryRun=true` says what
/// would be done.
pub(crate) async fn undo(Path(revisions): Path<String>, call: AuthenticatedRequest) -> Response {
    match undone(&call, &revisions).await {
        Ok(response) => response,
        Err(problem) => problem.into_response(),
    }
}

async fn undone(call: &AuthenticatedRequest, revisions: &str) -> Result<Response, Problem> {
    call.require(Action::WriteResource(Access::Open))?;
    let mut changes = changed(call, revisions).await?;
    let view = present(call).await?;
    changes
        .retain(|change| is_of_people_here(&call.api.mode, change) && !lets_in(&view, &change.key));
    if changes.is_empty() {
        let detail = format!(
            "revision {revisions} changed nothing that somebody has written here, but for what decides who gets in, which stays as it \
             is: there is nothing to undo"
        );
        return Err(Problem::new(StatusCode::CONFLICT, UNDO, detail));
    }
    let mut intents = Vec::new();
    let mut later = Vec::new();
    for change in &changes {
        match reverse(&view, change) {
            Ok(intent) => intents.extend(intent),
            Err(reason) => later.push(Parameter {
                reason,
                resource: Some(change.key.to_string()),
                ..Parameter::default()
            }),
        }
    }
    if !later.is_empty() {
        return Err(Problem {
            parameters: later,
            ..Problem::new(
                StatusCode::CONFLICT,
                UNDO,
                "what was changed again since would be lost; nothing was done: undo the later changes first, or a range that \
                 has them too, e.g. 12..20",
            )
        });
    }
    batch::carry_out(call, ParsedBatch::of_intents(intents)).await
}

/// Whether a change is one to undo here. Proxies that came and went meanwhile, and what the other side owns, stay as they are.
fn is_of_people_here(mode: &Mode, change: &ResourceChange) -> bool {
    let resource = change.after.as_ref().or(change.before.as_ref());
    resource.is_some_and(|resource| {
        resource.label(label::REGISTERED).is_none()
            && ownership::copy(mode, resource, Verb::Put).is_ok()
    })
}

/// Whether a resource decides who gets in: tokens, their keys and revocations, and what the cluster proves itself by. Undone,
/// a stolen token or key would be good again. What went with its mesh comes back with it.
fn lets_in(view: &View, key: &ResourceKey) -> bool {
    match registry::by_name(key.kind.as_str()).map(|kind| kind.descriptor.scope) {
        Some(Scope::Mesh) => {
            TokenFamily::of_resource(key).is_some()
                && view.get(&ResourceKey::of::<Mesh>("", &key.mesh)).is_some()
        }
        Some(Scope::Global) => {
            [GlobalSecret::DESCRIPTOR.name, Config::DESCRIPTOR.name].contains(&key.kind.as_str())
        }
        // Records of the control plane's own.
        None => true,
    }
}

/// Intent that undoes a change; `None`: the resource is as it was. The reason when somebody has changed it since.
fn reverse(view: &View, change: &ResourceChange) -> Result<Option<WriteIntent>, String> {
    let now = view.get(&change.key);
    if alike(now, change.before.as_ref()) {
        return Ok(None);
    }
    if !alike(now, change.after.as_ref()) {
        return Err(match now {
            Some(now) => format!("was changed again by revision {}", now.modified.revision),
            None => "was deleted since".to_owned(),
        });
    }
    let what = match &change.before {
        None => WriteOp::Delete(change.key.clone()),
        Some(before) => {
            let kind = registry::by_name(change.key.kind.as_str());
            WriteOp::Put(Box::new(ParsedResource {
                kind: kind.ok_or("is of a kind that this version does not know")?,
                key: before.key.clone(),
                labels: before.labels.clone(),
                spec: before.spec.clone(),
            }))
        }
    };
    let precondition = match now {
        Some(now) => Precondition::Modified(now.modified.revision),
        None => Precondition::Absent,
    };
    Ok(Some(WriteIntent {
        what,
        precondition,
        created: change.before.as_ref().map(|before| before.created),
    }))
}

/// Whether two states of a resource say the same.
fn alike(one: Option<&Arc<Resource>>, other: Option<&Arc<Resource>>) -> bool {
    let content = |resource: &Arc<Resource>| (resource.labels.clone(), resource.spec.clone());
    one.map(content) == other.map(content)
}

fn outcome(change: &ResourceChange) -> Outcome {
    match (&change.before, &change.after) {
        (None, _) => Outcome::Created,
        (_, None) => Outcome::Deleted,
        _ => Outcome::Updated,
    }
}

/// The changes of these revisions, each resource once.
async fn changed(
    call: &AuthenticatedRequest,
    revisions: &str,
) -> Result<Vec<ResourceChange>, Problem> {
    let (after, to) = range(revisions).ok_or_else(|| {
        let mut violations = Violations::new();
        violations.add(
            "revisions",
            "must be a revision, e.g. 12, or two, e.g. 12..20",
        );
        Problem::invalid("Invalid request", violations)
    })?;
    // Another node may be further.
    if to > call.api.store.view().revision() {
        present(call).await?;
    }
    let mut changes = call
        .api
        .store
        .changes(after, to)
        .map_err(|error| forgotten(&error))?;
    changes.retain(|change| !alike(change.before.as_ref(), change.after.as_ref()));
    Ok(changes)
}

/// After which revision, and up to which.
fn range(text: &str) -> Option<(Revision, Revision)> {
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
    fn proxies_that_came_meanwhile_and_what_others_own_are_not_undone() {
        let made = |labels: &[(&str, &str)]| {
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
        let of_zone = made(&[(label::ORIGIN, "zone"), (label::ZONE, "east")]);
        assert!(is_of_people_here(&zone, &of_zone));
        assert!(!is_of_people_here(&Mode::Global, &of_zone));
        assert!(!is_of_people_here(
            &zone,
            &made(&[(label::ORIGIN, "global")])
        ));
        assert!(!is_of_people_here(
            &zone,
            &made(&[(label::REGISTERED, "true")])
        ));
        assert!(is_of_people_here(&Mode::Global, &made(&[])));
    }

    #[test]
    fn revisions_are_one_or_a_range() {
        let range = |text| range(text).map(|(after, to)| (after.0, to.0));
        assert_eq!(range("12"), Some((11, 12)));
        assert_eq!(range("12..20"), Some((12, 20)));
        for wrong in ["0", "", "12..", "20..12", "12..12", "x", "-1"] {
            assert_eq!(range(wrong), None, "{wrong}");
        }
    }
}
