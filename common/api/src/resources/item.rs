//! PUT and DELETE of one resource: from the request to the door and back.

use axum::response::Response;
use http::{StatusCode, header};
use serde::Serialize;
use torii_resource::{Descriptor, ResourceKey};
use torii_store::Outcome;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::precondition::{Precondition, etag, once};
use crate::resources::read::stamped;
use crate::resources::write::{self, CommittedWrite, MetadataUpdates, WriteRequest};
use crate::server::http_errors::{self, RequestRejection};
use crate::{
    authn::authz, resources::decode, resources::ownership, resources::probe_warning, server::json,
};

/// Body of a write that was done: `{}`, or what the writer should know (control-plane-api §5.2).
#[derive(Serialize)]
struct Done {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// PUT of one resource.
pub(crate) async fn put(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    call: &AuthenticatedRequest,
) -> Result<Response, RequestRejection> {
    http_errors::require_json(&call.headers)?;
    authz::write(&call.identity, kind)?;
    ownership::kind(&call.api.mode, kind)?;
    let precondition = Precondition::of(&call.headers)?;
    let key = ResourceKey::new(kind.name, mesh, name);
    let document = decode::aside(&call.body, move |body| decode::body(&key, body)).await?;
    let mut warnings = decode::warnings(&document);
    warnings.extend(probe_warning::first(
        &call.api.store.view(),
        &document.resource,
    ));
    let key = document.resource.key.clone();
    let request = WriteRequest {
        resource: document.resource,
        precondition,
        once: once(call)?,
        marks: MetadataUpdates::new(),
    };
    let written = write::write(&call.api, &call.proof, request).await?;
    warnings.extend(call.second_copy([(&key, &written)].into_iter()).await);
    let status = match written.outcome {
        Outcome::Created => StatusCode::CREATED,
        _ => StatusCode::OK,
    };
    let mut response = done(status, &written, warnings);
    response
        .headers_mut()
        .insert(header::ETAG, etag(written.modified));
    Ok(response)
}

/// DELETE of one resource.
pub(crate) async fn delete(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    call: &AuthenticatedRequest,
) -> Result<Response, RequestRejection> {
    let precondition = Precondition::of(&call.headers)?;
    let key = ResourceKey::new(kind.name, mesh, name);
    let written = write::delete(
        &call.api,
        &call.proof,
        key.clone(),
        precondition,
        once(call)?.as_ref(),
    )
    .await?;
    let warning = call.second_copy([(&key, &written)].into_iter()).await;
    Ok(done(
        StatusCode::OK,
        &written,
        warning.into_iter().collect(),
    ))
}

fn done(status: StatusCode, written: &CommittedWrite, warnings: Vec<String>) -> Response {
    stamped(json::response(status, &Done { warnings }), written.revision)
}
