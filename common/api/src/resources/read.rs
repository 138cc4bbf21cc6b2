//! Handlers for GET of a resource or a list. Reads are linearizable unless the client requests a
//! stale read.

use std::sync::Arc;

use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use serde_json::Value;
use torii_api_types::resources::ResourceList;
use torii_auth::Target;
use torii_resource::redact::RedactionMode;
use torii_resource::{Descriptor, Resource, ResourceKey, Revision};
use torii_store::{Error as StoreError, RevisionUnavailable, View};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::pagination::{ListQuery, next_query};
use crate::resources::plan::require_mesh;
use crate::resources::precondition::{REVISION_HEADER, etag};
use crate::resources::service_status::ServiceStatuses;
use crate::server::problem::{Problem, title};
use crate::{authn::authz, resources::redact, server::json};

/// Returns the view selected by the `consistency` and `revision` query parameters.
pub(crate) async fn requested_view(request: &AuthenticatedRequest) -> Result<View, Problem> {
    select_view(request, |revision| request.api.store.view_at(revision)).await
}

/// Like `requested_view`, but uses the longer history that is retained for kinds that operators
/// write.
async fn view_for_kind(request: &AuthenticatedRequest, kind: &Descriptor) -> Result<View, Problem> {
    let store = &request.api.store;
    select_view(request, |revision| {
        if kind.sync.is_zone_owned() {
            store.view_at(revision)
        } else {
            store.user_view_at(revision)
        }
    })
    .await
}

async fn select_view(
    request: &AuthenticatedRequest,
    view_at: impl Fn(Revision) -> Result<View, RevisionUnavailable>,
) -> Result<View, Problem> {
    let Some(text) = request.parameter("revision") else {
        return current_view(request).await;
    };
    let revision = text.parse().map(Revision).map_err(|_| {
        Problem::invalid_field(title::RETRIEVE, "revision", "must be a revision number")
    })?;
    let result = match view_at(revision) {
        // This node may be lagging.
        Err(RevisionUnavailable { newest, .. }) if revision > newest => {
            current_view(request).await?;
            view_at(revision)
        }
        result => result,
    };
    result.map_err(|error| revision_unavailable(&error))
}

/// Returns 410 for a revision that is not available, with the fix.
pub(crate) fn revision_unavailable(error: &RevisionUnavailable) -> Problem {
    let remedy = if error.requested > error.newest {
        ""
    } else {
        "; it is available only in a backup from that time (`torii global snapshot`). A restore discards all history. To retain more of it otherwise, run the global control plane with a larger --history-revisions"
    };
    let detail = format!("{error}{remedy}");
    Problem::new(StatusCode::GONE, title::RETRIEVE, detail)
}

/// Returns the latest state, or this node's local state with `consistency=stale`.
pub(crate) async fn current_view(request: &AuthenticatedRequest) -> Result<View, Problem> {
    match request.parameter("consistency") {
        Some("stale") => Ok(request.api.store.view()),
        None | Some("" | "linearizable") => {
            request.api
                .store
                .linearizable()
                .await
                .map_err(|error| match error {
                    StoreError::Retry { .. } | StoreError::Unknown(_) => Problem::unavailable(
                        format!(
                            "{error}; use `--stale` (consistency=stale) to read one node's local state without a quorum"
                        ),
                    ),
                    other => other.into(),
                })
        }
        Some(_) => Err(Problem::invalid_field(
            title::RETRIEVE,
            "consistency",
            "must be one of [\"linearizable\", \"stale\"]",
        )),
    }
}

/// Returns one resource.
pub(crate) async fn get(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    request: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    let format = Format::from_request(request)?;
    let view = view_for_kind(request, kind).await?;
    // The current permissions also apply to an earlier revision.
    let permissions = request.permissions();
    let key = ResourceKey::new(kind.name, mesh, name);
    let resource = view.get(&key).map(Arc::as_ref);
    authz::check_get(&permissions, &key, resource)?;
    require_mesh(&view, mesh)?;
    let resource = resource.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let mut document = format.render(resource, authz::redaction_mode(&permissions))?;
    if let Some(statuses) = ServiceStatuses::for_kind(kind, &view, &request.api.mode) {
        document["status"] = statuses.of(resource);
    }
    let mut response = json::response(StatusCode::OK, &document);
    response
        .headers_mut()
        .insert(header::ETAG, etag(resource.modified.revision));
    Ok(with_revision(response, view.revision()))
}

/// Lists the resources of a kind in one mesh or in all meshes.
pub(crate) async fn list(
    kind: &Descriptor,
    mesh: Option<&str>,
    request: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    let template = match mesh {
        Some(_) => format!("/meshes/{{mesh}}/{}", kind.plural),
        None => format!("/{}", kind.plural),
    };
    let query = ListQuery::parse(&request.query, kind, &template)?;
    let view = view_for_kind(request, kind).await?;
    let permissions = request.permissions();
    authz::check_list(&permissions, kind)?;
    let reads_all = permissions.can_read_all(kind.name);
    let is_readable = |resource: &&Resource| reads_all || permissions.can_read(resource);
    let page = match mesh {
        Some(mesh) => {
            if permissions.can_see_absence(&Target::all(kind.name).in_mesh(mesh)) {
                require_mesh(&view, mesh)?;
            }
            query.page(
                view.list_in(kind.name, mesh)
                    .map(Arc::as_ref)
                    .filter(is_readable),
            )
        }
        None => query.page(view.list(kind.name).map(Arc::as_ref).filter(is_readable)),
    };
    let redaction = authz::redaction_mode(&permissions);
    let statuses = ServiceStatuses::for_kind(kind, &view, &request.api.mode);
    let items = page.items.into_iter().map(|item| {
        let mut document = redact::universal(item, redaction);
        if let Some(statuses) = &statuses {
            document["status"] = statuses.of(item);
        }
        document
    });
    let list = ResourceList {
        total: page.total,
        items: items.collect(),
        next: page.next.map(|offset| next_url(request, offset)),
    };
    Ok(with_revision(
        json::response(StatusCode::OK, &list),
        view.revision(),
    ))
}

/// Returns the absolute URL of the next page, based on the request's host (control-plane-api §5.5).
pub(crate) fn next_url(request: &AuthenticatedRequest, offset: usize) -> String {
    let host = request
        .headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let authority = request.uri.authority().map(http::uri::Authority::as_str);
    format!(
        "{}://{}{}?{}",
        request.api.scheme,
        host.or(authority).unwrap_or("localhost"),
        request.uri.path(),
        next_query(&request.query, offset)
    )
}

/// Adds the `x-torii-revision` header.
pub(crate) fn with_revision(mut response: Response, revision: Revision) -> Response {
    response
        .headers_mut()
        .insert(REVISION_HEADER, HeaderValue::from(revision.0));
    response
}

/// Output format of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Universal,
    Kubernetes,
}

impl Format {
    fn from_request(request: &AuthenticatedRequest) -> Result<Self, Problem> {
        match request.parameter("format") {
            None | Some("" | "universal") => Ok(Self::Universal),
            Some("k8s" | "kubernetes") => Ok(Self::Kubernetes),
            Some(_) => Err(Problem::invalid_field(
                title::RETRIEVE,
                "",
                "\"format\" must be one of [\"k8s\", \"kubernetes\", \"universal\"]",
            )),
        }
    }

    fn render(self, resource: &Resource, redaction: RedactionMode) -> Result<Value, Problem> {
        match self {
            Self::Universal => Ok(redact::universal(resource, redaction)),
            Self::Kubernetes => redact::kubernetes(resource, redaction)
                .ok_or_else(|| Problem::internal(title::RETRIEVE)),
        }
    }
}
