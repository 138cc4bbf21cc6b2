//! Reading: one resource, or a page of a list. Linearizable unless the caller takes what this node has.

use std::sync::Arc;

use axum::response::Response;
use http::{HeaderValue, StatusCode, header};
use serde::Serialize;
use serde_json::Value;
use torii_resource::redact::RedactionMode;
use torii_resource::{Descriptor, Resource, ResourceKey, Revision};
use torii_store::{Error as StoreError, RevisionUnavailable, View};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::pagination::{ListQuery, next_query};
use crate::resources::plan::require_mesh;
use crate::resources::precondition::{REVISION, etag};
use crate::server::problem::{Problem, title};
use crate::{authn::authz, resources::redact, server::json};

/// The state to answer from, as the query's `consistency` and `revision` ask.
pub(crate) async fn view(call: &AuthenticatedRequest) -> Result<View, Problem> {
    view_by(call, |revision| call.api.store.view_at(revision)).await
}

/// The same for resources of a kind: those that operators write are kept for longer.
async fn view_of(call: &AuthenticatedRequest, kind: &Descriptor) -> Result<View, Problem> {
    let store = &call.api.store;
    view_by(call, |revision| match kind.sync.is_of_zones() {
        true => store.view_at(revision),
        false => store.written_at(revision),
    })
    .await
}

async fn view_by(
    call: &AuthenticatedRequest,
    at: impl Fn(Revision) -> Result<View, RevisionUnavailable>,
) -> Result<View, Problem> {
    let Some(text) = call.parameter("revision") else {
        return present(call).await;
    };
    let revision = text.parse().map(Revision).map_err(|_| {
        Problem::invalid_field(title::RETRIEVE, "revision", "must be a revision, a number")
    })?;
    let past = match at(revision) {
        // Another node may be further.
        Err(RevisionUnavailable { newest, .. }) if revision > newest => {
            present(call).await?;
            at(revision)
        }
        past => past,
    };
    past.map_err(|error| forgotten(&error))
}

/// 410: a revision cannot be read, and what to do.
pub(crate) fn forgotten(error: &RevisionUnavailable) -> Problem {
    let remedy = match error.asked > error.newest {
        true => "",
        false => {
            "; a backup from then has it (`torii global snapshot`), and a global that runs with a larger --history-revisions keeps \
             more from now on"
        }
    };
    let detail = format!("{error}{remedy}");
    Problem::new(StatusCode::GONE, title::RETRIEVE, detail)
}

pub(crate) async fn present(call: &AuthenticatedRequest) -> Result<View, Problem> {
    match call.parameter("consistency") {
        Some("stale") => Ok(call.api.store.view()),
        None | Some("" | "linearizable") => {
            call.api
                .store
                .linearizable()
                .await
                .map_err(|error| match error {
                    StoreError::Retry { .. } | StoreError::Unknown(_) => Problem::unavailable(
                        format!(
                            "{error}; `--stale` (consistency=stale) reads what one node has, without the others"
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

/// GET of one resource.
pub(crate) async fn one(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    call: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    authz::read(&call.identity, kind)?;
    let format = Format::of(call)?;
    let view = view_of(call, kind).await?;
    require_mesh(&view, mesh)?;
    let resource = view
        .get(&ResourceKey::new(kind.name, mesh, name))
        .ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let document = format.write(resource, authz::private_keys(&call.identity))?;
    let mut response = json::response(StatusCode::OK, &document);
    response
        .headers_mut()
        .insert(header::ETAG, etag(resource.modified.revision));
    Ok(stamped(response, view.revision()))
}

#[derive(Serialize)]
struct ResourceList {
    total: usize,
    items: Vec<Value>,
    next: Option<String>,
}

/// GET of a list: in one mesh, or everywhere.
pub(crate) async fn list(
    kind: &Descriptor,
    mesh: Option<&str>,
    call: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    authz::read(&call.identity, kind)?;
    let template = match mesh {
        Some(_) => format!("/meshes/{{mesh}}/{}", kind.plural),
        None => format!("/{}", kind.plural),
    };
    let selection = ListQuery::parse(&call.query, kind, &template)?;
    let view = view_of(call, kind).await?;
    let page = match mesh {
        Some(mesh) => {
            require_mesh(&view, mesh)?;
            selection.page(view.list_in(kind.name, mesh).map(Arc::as_ref))
        }
        None => selection.page(view.list(kind.name).map(Arc::as_ref)),
    };
    let keys = authz::private_keys(&call.identity);
    let items = page.items.into_iter();
    let list = ResourceList {
        total: page.total,
        items: items.map(|item| redact::universal(item, keys)).collect(),
        next: page.next.map(|offset| next(call, offset)),
    };
    Ok(stamped(
        json::response(StatusCode::OK, &list),
        view.revision(),
    ))
}

/// The address of the next page: absolute, as this request came (control-plane-api §5.5).
pub(crate) fn next(call: &AuthenticatedRequest, offset: usize) -> String {
    let host = call
        .headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let authority = call.uri.authority().map(http::uri::Authority::as_str);
    format!(
        "{}://{}{}?{}",
        call.api.scheme,
        host.or(authority).unwrap_or("localhost"),
        call.uri.path(),
        next_query(&call.query, offset)
    )
}

/// Adds the revision that the answer is of.
pub(crate) fn stamped(mut response: Response, revision: Revision) -> Response {
    response
        .headers_mut()
        .insert(REVISION, HeaderValue::from(revision.0));
    response
}

/// Form of a resource in an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Universal,
    Kubernetes,
}

impl Format {
    fn of(call: &AuthenticatedRequest) -> Result<Self, Problem> {
        match call.parameter("format") {
            None | Some("" | "universal") => Ok(Self::Universal),
            Some("k8s" | "kubernetes") => Ok(Self::Kubernetes),
            Some(_) => Err(Problem::invalid_field(
                title::RETRIEVE,
                "",
                "\"format\" must be one of [\"k8s\", \"kubernetes\", \"universal\"]",
            )),
        }
    }

    fn write(self, resource: &Resource, keys: RedactionMode) -> Result<Value, Problem> {
        match self {
            Self::Universal => Ok(redact::universal(resource, keys)),
            Self::Kubernetes => {
                redact::kubernetes(resource, keys).ok_or_else(|| Problem::internal(title::RETRIEVE))
            }
        }
    }
}
