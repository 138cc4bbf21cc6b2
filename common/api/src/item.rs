//! PUT and DELETE of one resource: from the request to the door and back.

use axum::response::Response;
use http::{StatusCode, header};
use serde::Serialize;
use torii_resource::{Descriptor, ResourceKey};
use torii_store::Outcome;

use crate::call::Call;
use crate::negotiate::{self, RequestRefused};
use crate::precondition::{Precondition, etag, once};
use crate::read::stamped;
use crate::write::{self, CommittedWrite, Marks, WriteRequest};
use crate::{decode, json, ownership, probes, rights};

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
    call: &Call,
) -> Result<Response, RequestRefused> {
    negotiate::require_json(&call.headers)?;
    rights::write(&call.identity, kind)?;
    ownership::kind(&call.api.mode, kind)?;
    let precondition = Precondition::of(&call.headers)?;
    let key = ResourceKey::new(kind.name, mesh, name);
    let document = decode::aside(&call.body, move |body| decode::body(&key, body)).await?;
    let mut warnings = decode::warnings(&document);
    warnings.extend(probes::first(&call.api.store.view(), &document.resource));
    let key = document.resource.key.clone();
    let request = WriteRequest {
        resource: document.resource,
        precondition,
        once: once(call)?,
        marks: Marks::new(),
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
    call: &Call,
) -> Result<Response, RequestRefused> {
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
