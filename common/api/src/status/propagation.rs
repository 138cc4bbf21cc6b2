//! `/torii/propagation/{revision}`: waits until a change is in effect. `--wait` prints its last line.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::response::Response;
use futures::{StreamExt as _, stream};
use torii_api_types::status::{
    ControlPlaneRole, ProblemCode, PropagationStatus, ReportedProblem, ServedState, WaitRequest,
};
use torii_auth::{AccessVerb, Action, Identity, Target, Validity};
use torii_resource::gateway_api::{HostAddress, HostBackend};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::{Kind as _, Resource, ResourceKey, Revision, gateway_api, mesh_ca, registry};
use torii_runtime::clock;
use torii_status::{Change, ResourceScope, WriteKind};
use torii_store::View;

use super::certificate_users::certificate_users;
use super::{Evaluated, StatusEvaluator, json_lines};
use crate::authn::request::AuthenticatedRequest;
use crate::resources::edge_policies;
use crate::server::problem::Problem;
use crate::{Api, UrlPath};

/// Default and maximum duration of a stream.
const DEFAULT_WAIT: Duration = Duration::from_secs(30);
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// Streams whether the resources that a revision changed are in effect, until that is settled or
/// the timeout elapses.
#[utoipa::path(
    get, path = "/torii/propagation/{revision}", operation_id = "watchPropagation", tag = "Status",
    params(
        ("revision" = u64, Path, description = "The revision to follow."),
        ("timeout" = Option<String>, Query, description = "A duration up to `1h`. Default: `30s`."),
    ),
    responses(
        (
            status = 200, description = "One line per change of the status.",
            body = [PropagationStatus], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(super) async fn watch(
    Extension(evaluator): Extension<StatusEvaluator>,
    UrlPath(revision): UrlPath<u64>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    respond(evaluator, &request, revision, WaitRequest::default())
}

/// Like `GET`, for a change that the body describes. This is the request of `--wait`.
#[utoipa::path(
    post, path = "/torii/propagation/{revision}", operation_id = "waitForChange", tag = "Status",
    params(
        ("revision" = u64, Path, description = "The last revision of the change."),
        ("timeout" = Option<String>, Query, description = "A duration up to `1h`. Default: `30s`."),
    ),
    request_body = WaitRequest,
    responses(
        (
            status = 200, description = "One line per change of the status.",
            body = [PropagationStatus], content_type = "application/x-ndjson"
        ),
    ),
)]
pub(super) async fn wait(
    Extension(evaluator): Extension<StatusEvaluator>,
    UrlPath(revision): UrlPath<u64>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let description = serde_json::from_slice(&request.body).map_err(|error| {
        Problem::bad_request(format!("invalid description of the change: {error}"))
    })?;
    respond(evaluator, &request, revision, description)
}

fn respond(
    evaluator: StatusEvaluator,
    request: &AuthenticatedRequest,
    revision: u64,
    description: WaitRequest,
) -> Result<Response, Problem> {
    let limit = match request.parameter("timeout") {
        Some(text) => torii_auth::duration::parse(text)
            .map_err(|error| Problem::bad_request(format!("invalid timeout: {error}")))?
            .min(MAX_WAIT),
        None => DEFAULT_WAIT,
    };
    let mut wait = Wait {
        api: request.api.clone(),
        caller: request.identity.clone(),
        revision: Revision(revision),
        after: Revision(
            description
                .after
                .unwrap_or_else(|| revision.saturating_sub(1)),
        ),
        description,
        change: None,
    };
    let mut last = None;
    let lines = evaluator.watch(
        request.api.store.clone(),
        Duration::ZERO,
        move |evaluated| {
            let status = wait.evaluate(&evaluated);
            (last.as_ref() != Some(&status)).then(|| last.insert(status).clone())
        },
    );
    let deadline = tokio::time::Instant::now() + limit;
    let lines = stream::unfold(Some((lines.boxed(), true)), move |state| async move {
        let (mut lines, is_first) = state?;
        // However short the timeout, the client gets an answer.
        let line: PropagationStatus = if is_first {
            lines.next().await?
        } else {
            tokio::time::timeout_at(deadline, lines.next())
                .await
                .ok()??
        };
        let state = (!line.settled).then_some((lines, false));
        Some((line, state))
    });
    Ok(json_lines(request.while_authorized(lines)))
}

/// One client's wait.
struct Wait {
    api: Api,
    caller: Identity,
    revision: Revision,
    after: Revision,
    description: WaitRequest,
    /// `None` until this node has the revision.
    change: Option<Change>,
}

impl Wait {
    fn evaluate(&mut self, evaluated: &Evaluated<'_>) -> PropagationStatus {
        let view = &evaluated.view;
        let evidence = evaluated.tracker.evidence();
        if self.change.is_none() && view.revision() >= self.revision {
            self.change = self.read_change(view, evidence.role());
        }
        let Some(change) = &self.change else {
            let (state, reason) = if view.revision() < self.revision {
                (
                    ServedState::Pending,
                    format!(
                        "{} has yet to store revision {}",
                        evaluated.status.name, self.revision
                    ),
                )
            } else {
                (
                    ServedState::Unknown,
                    "you may not read the resources of the change, or they do not exist".to_owned(),
                )
            };
            return PropagationStatus {
                revision: self.revision.0,
                epoch: view.epoch(),
                state,
                settled: state == ServedState::Unknown,
                problems: vec![ReportedProblem::error(
                    ProblemCode::StatusUnavailable,
                    reason,
                )],
                ..PropagationStatus::default()
            };
        };
        let filter = self.api.report_filter(&self.caller);
        let may_be_caused = |problem: &ReportedProblem| {
            // A resource that somebody else wrote meanwhile has its own cause.
            let mut stored = problem
                .resource
                .iter()
                .chain(&problem.related)
                .filter_map(|key| view.get(key));
            let is_concurrent = |revision| revision > self.after && revision != self.revision;
            !stored.any(|resource| is_concurrent(resource.modified.revision))
                // A hidden problem is not among the known ones, so it would look new.
                && filter.as_ref().is_none_or(|filter| filter.shows_problem(problem, &problem.zone))
        };
        let derived: Vec<_> = evaluated.tracker.derived_problems().cloned().collect();
        let mut status = change.evaluate(evidence, &derived, may_be_caused);
        if let Some(filter) = filter {
            filter.propagation(&mut status);
        }
        status
    }

    /// Finds the resources of the change that the caller may read. Returns `None` if they say
    /// nothing about the change as a whole.
    fn read_change(&self, view: &View, role: ControlPlaneRole) -> Option<Change> {
        let listed: BTreeSet<&ResourceKey> = self.description.resources.iter().collect();
        let is_included = |key: &ResourceKey| {
            listed.contains(key) || listed.is_empty() && registry::is_user_kind(&key.kind)
        };
        let mut resources: BTreeMap<ResourceKey, (Arc<Resource>, WriteKind)> = BTreeMap::new();
        let mut add = |resource: &Arc<Resource>, write| {
            resources.insert(resource.key.clone(), (Arc::clone(resource), write));
        };
        for resource in listed.iter().filter_map(|key| view.get(key)) {
            let is_changed = resource.modified.revision > self.after;
            add(
                resource,
                if is_changed {
                    WriteKind::Changed
                } else {
                    WriteKind::Unchanged
                },
            );
        }
        let history =
            (self.after < self.revision).then(|| self.api.store.changes(self.after, self.revision));
        match history {
            Some(Ok(changes)) => {
                for change in changes.iter().filter(|change| is_included(&change.key)) {
                    match (
                        view.get(&change.key),
                        change.after.as_ref().or(change.before.as_ref()),
                    ) {
                        (Some(current), _) => add(current, WriteKind::Changed),
                        (None, Some(deleted)) => add(deleted, WriteKind::Deleted),
                        (None, None) => {}
                    }
                }
            }
            // The history is compacted, but each resource has the revision of its last change.
            Some(Err(_)) => {
                let range = self.after.next()..=self.revision;
                for resource in view.iter().filter(|resource| {
                    range.contains(&resource.modified.revision) && is_included(&resource.key)
                }) {
                    add(resource, WriteKind::Changed);
                }
            }
            None => {}
        }
        let permissions = self.api.permissions(&self.caller);
        // A team may write its Secrets without reading them. The result shows nothing of their content.
        let can_follow = |resource: &Resource| {
            permissions.can_read(resource)
                || permissions.allows(AccessVerb::Update, &Target::read(resource))
        };
        let is_hidden = resources
            .values()
            .any(|(resource, _)| !can_follow(resource));
        // A Secret or ConfigMap is in effect when the policies that read it are.
        let readers: Vec<_> = resources
            .iter()
            .flat_map(|(key, (_, write))| {
                let is_changed = *write != WriteKind::Unchanged;
                edge_policies::readers(view, key)
                    .into_iter()
                    .map(move |policy| (policy, is_changed))
            })
            .collect();
        for (policy, is_changed) in readers {
            let entry = resources.entry(policy.key.clone());
            let (_, write) = entry.or_insert_with(|| (Arc::clone(policy), WriteKind::Unchanged));
            if is_changed {
                *write = WriteKind::Changed;
            }
        }
        let is_rotation = resources.keys().any(|key| has_valid_next_ca(view, key));
        let written = resources.values();
        let hosts = written
            .flat_map(|(resource, _)| host_names(resource))
            .collect();
        let mut users = certificate_users(view, resources.keys());
        let scopes: Vec<_> = resources
            .into_values()
            .filter(|(resource, _)| can_follow(resource))
            .map(|(resource, write)| {
                let mut scope = ResourceScope::new(&resource, role);
                if let Some(gateways) = users.remove(&resource.key) {
                    scope = scope.used_by(gateways);
                }
                let is_ca = is_updated_ca(view, &resource);
                (if is_ca { scope.into_mesh_ca() } else { scope }, write)
            })
            .collect();
        let WaitRequest {
            known_problems,
            require_all_zones,
            ..
        } = &self.description;
        // A listed resource that is hidden must look like one that does not exist.
        let is_unknown = if listed.is_empty() {
            is_hidden
        } else {
            scopes.is_empty()
        };
        if is_unknown {
            return None;
        }
        Some(
            Change::new(
                self.revision.0,
                scopes,
                known_problems.as_deref(),
                *require_all_zones,
            )
            .with_valid_next_ca(is_rotation)
            .with_hosts(hosts),
        )
    }
}

/// Returns the names and addresses of the `Host` backends of a resource, as problems have them.
fn host_names(resource: &Resource) -> Vec<String> {
    let mut names = Vec::new();
    if gateway_api::is_kind(resource.key.kind.as_str())
        && let Ok(spec) = serde_json::from_slice(&resource.spec)
    {
        for reference in gateway_api::host_references(&spec) {
            let name = reference["name"].as_str().unwrap_or_default();
            if let Ok(host) = HostBackend::parse(name, reference["port"].as_u64()) {
                let (HostAddress::Tcp(name, _) | HostAddress::Unix(name)) = host.address;
                names.push(name);
            }
        }
    }
    names
}

/// Returns whether a resource is a Secret of its mesh's enabled CA, and no longer the first version.
fn is_updated_ca(view: &View, resource: &Resource) -> bool {
    let key = &resource.key;
    if key.kind.as_str() != Secret::DESCRIPTOR.name
        || resource.modified.revision == resource.created.revision
    {
        return false;
    }
    let mesh = view
        .get(&ResourceKey::of::<Mesh>("", &key.mesh))
        .and_then(|mesh| mesh.decode::<Mesh>().ok());
    let backend = mesh.as_ref().and_then(mesh_ca::enabled_backend);
    backend.is_some_and(|backend| mesh_ca::referenced_secrets(&key.mesh, backend).contains(key))
}

/// Returns whether a rotation is replacing the certificates in a Secret with ones that are valid now.
fn has_valid_next_ca(view: &View, secret: &ResourceKey) -> bool {
    view.get(&mesh_ca::next_secret(secret))
        .and_then(|next| Validity::common_to_pem(&next.spec))
        .is_some_and(|validity| validity.contains(clock::now()))
}

impl StatusEvaluator {
    /// Evaluates once what `--wait` does for the stored Secrets of a mesh's CA. Returns `None` while
    /// the control plane waits for its first reports. Blocks during another reader's evaluation.
    pub fn mesh_ca_propagation(&self, secrets: &[Arc<Resource>]) -> Option<PropagationStatus> {
        let revision = secrets
            .iter()
            .map(|secret| secret.modified.revision)
            .max()?;
        self.evaluate(|evaluated| {
            if evaluated.is_starting {
                return None;
            }
            let evidence = evaluated.tracker.evidence();
            let scopes = secrets.iter().map(|secret| {
                (
                    ResourceScope::new(secret, evidence.role()).into_mesh_ca(),
                    WriteKind::Changed,
                )
            });
            let is_rotation = secrets
                .iter()
                .any(|secret| has_valid_next_ca(&evaluated.view, &secret.key));
            let change = Change::new(revision.0, scopes.collect(), None, false)
                .with_valid_next_ca(is_rotation);
            Some(change.evaluate(evidence, &[], |_| false))
        })
    }
}
