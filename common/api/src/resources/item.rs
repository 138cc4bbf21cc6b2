//! Handlers for PUT and DELETE of a single resource.

use axum::response::Response;
use http::{StatusCode, header};
use torii_api_types::resources::WriteResponse;
use torii_resource::violation::MAX_LISTED;
use torii_resource::{Descriptor, ResourceKey};
use torii_store::Outcome;

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::WriteIntent;
use crate::resources::precondition::{Precondition, etag, idempotency_key};
use crate::resources::read::with_revision;
use crate::resources::write::{self, CommittedWrite, MetadataUpdates, WriteRequest};
use crate::resources::{batch, edge_policies, gateway_warnings, owner_label};
use crate::server::http_errors::{self, RequestRejection};
use crate::tokens::key_usage;
use crate::{resources::decode, resources::ownership, resources::probe_warning, server::json};

/// Creates or replaces a resource.
pub(crate) async fn put(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    request: &AuthenticatedRequest,
) -> Result<Response, RequestRejection> {
    http_errors::require_json(&request.headers)?;
    ownership::check_kind(&request.api.mode, kind)?;
    let precondition = Precondition::from_headers(&request.headers)?;
    let key = ResourceKey::new(kind.name, mesh, name);
    let document =
        decode::parse_on_blocking_pool(&request.body, move |body| decode::decode_body(&key, body))
            .await?;
    let mut warnings = decode::collect_warnings(&document);
    warnings.extend(probe_warning::for_first_probe(
        &request.api.store.view(),
        &document.resource,
    ));
    warnings.extend(key_usage::replacement_warning(&request.api, &document.resource, &[]).await);
    let key = document.resource.key.clone();
    let intents = [batch::put_intent(document.resource.clone())];
    let labels = document.resource.labels.clone();
    let before = request.api.store.view().get(&key).cloned();
    warnings.extend(authz::write::warnings(&request.api.store.view(), &intents));
    warnings.extend(edge_policies::warnings(
        request,
        &request.api.store.view(),
        &intents,
        false,
    ));
    let write_request = WriteRequest {
        resource: document.resource,
        precondition,
        idempotency_key: idempotency_key(request)?,
        metadata: MetadataUpdates::new(),
    };
    let written = write::write(&request.api, &request.principal, write_request).await?;
    warnings.extend(owner_label::warning(
        None,
        before.as_ref(),
        Some(&labels),
        written.outcome,
    ));
    warnings.extend(super::kuma_zones::warnings(request, &intents).await);
    let related = gateway_warnings::for_intents(request, &intents).await;
    warnings.extend(related.into_iter().take(MAX_LISTED));
    let status = match written.outcome {
        Outcome::Created => StatusCode::CREATED,
        _ => StatusCode::OK,
    };
    let mut response = write_response(status, &written, warnings);
    response
        .headers_mut()
        .insert(header::ETAG, etag(written.modified));
    Ok(response)
}

/// Deletes a resource.
pub(crate) async fn delete(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    request: &AuthenticatedRequest,
) -> Result<Response, RequestRejection> {
    let precondition = Precondition::from_headers(&request.headers)?;
    let key = ResourceKey::new(kind.name, mesh, name);
    let key_warning = key_usage::check_delete(request, &key).await?;
    let before = request.api.store.view().get(&key).cloned();
    let intents = [WriteIntent::delete(key.clone())];
    let access_warnings = authz::write::warnings(&request.api.store.view(), &intents);
    let edge_warnings =
        edge_policies::warnings(request, &request.api.store.view(), &intents, false);
    let written = write::delete(
        &request.api,
        &request.principal,
        key,
        precondition,
        idempotency_key(request)?.as_ref(),
    )
    .await?;
    let owner_warning = owner_label::warning(None, before.as_ref(), None, written.outcome);
    Ok(write_response(
        StatusCode::OK,
        &written,
        [key_warning, owner_warning]
            .into_iter()
            .flatten()
            .chain(access_warnings)
            .chain(edge_warnings)
            .collect(),
    ))
}

fn write_response(status: StatusCode, written: &CommittedWrite, warnings: Vec<String>) -> Response {
    with_revision(
        json::response(status, &WriteResponse { warnings }),
        written.revision,
    )
}
