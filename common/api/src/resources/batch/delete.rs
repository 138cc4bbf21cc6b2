//! `POST /torii/delete`, which deletes several resources in one revision, and its dry run.

use std::collections::BTreeSet;

use axum::response::Response;
use http::StatusCode;
use torii_api_types::parameters::WriteHeaders;
use torii_api_types::resources::WriteResponse;
use torii_resource::edge::OnUnprotected;
use torii_resource::{ResourceKey, registry};
use torii_store::View;

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::ephemeral;
use crate::resources::batch::{AppliedBatch, ParsedBatch, change_plan, execute};
use crate::resources::plan::WriteIntent;
use crate::resources::protection::require_confirmation;
use crate::resources::{decode, write};
use crate::server::http_errors::{self, RequestRejection};
use crate::server::{json, problem::Problem};

/// Deletes several resources atomically, in one revision.
///
/// The caller must be allowed to read them. Those that do not exist are not in the response.
#[utoipa::path(
    post, path = "/torii/delete", operation_id = "deleteResources", tag = "Changes",
    params(WriteHeaders),
    request_body = Vec<ResourceKey>,
    responses(
        (status = 200, description = "The deleted resources.", body = AppliedBatch),
        (status = 404), (status = 405), (status = 409), (status = 415),
    ),
)]
pub(crate) async fn delete(request: AuthenticatedRequest) -> Result<Response, RequestRejection> {
    let view = request
        .api
        .store
        .linearizable()
        .await
        .map_err(Problem::from)?;
    let intents = parse(&request, &view).await?;
    Ok(execute(&request, ParsedBatch::from_intents(intents)).await?)
}

/// Returns the deletes of those resources in the request that exist.
async fn parse(
    request: &AuthenticatedRequest,
    view: &View,
) -> Result<Vec<WriteIntent>, RequestRejection> {
    http_errors::require_json(&request.headers)?;
    let mut keys = decode::parse_on_blocking_pool(&request.body, |body| {
        serde_json::from_slice::<Vec<ResourceKey>>(body)
            .map_err(|error| Problem::bad_request(format!("invalid list of resources: {error}")))
    })
    .await?;
    let permissions = request.permissions();
    for key in &keys {
        // The store also has records that are no resources.
        if registry::by_name(key.kind.as_str()).is_none() {
            return Err(
                Problem::bad_request(format!("unknown kind {:?}", key.kind.as_str())).into(),
            );
        }
        authz::check_get(&permissions, key, view.get(key).map(|stored| &**stored))?;
    }
    let mut seen = BTreeSet::new();
    keys.retain(|key| view.get(key).is_some() && seen.insert(key.clone()));
    Ok(keys.into_iter().map(WriteIntent::delete).collect())
}

/// Warns about the problems that deleting these resources together would cause.
///
/// Nothing is written. The caller must be allowed to read the resources, which need not exist.
/// With `Torii-Unprotected: review`, it only answers 409 if the delete would open protected requests.
#[utoipa::path(
    post, path = "/torii/delete-preview", operation_id = "previewDelete", tag = "Changes",
    request_body = Vec<ResourceKey>,
    responses(
        (status = 200, description = "The warnings.", body = WriteResponse),
        (status = 409), (status = 415),
    ),
)]
pub(crate) async fn preview(request: AuthenticatedRequest) -> Result<Response, RequestRejection> {
    let intents = parse(&request, &request.api.store.view()).await?;
    let mut warnings = match write::admit(&request.api, &request.principal, &intents, None).await {
        Ok(admitted) if request.principal.on_unprotected() == OnUnprotected::Review => {
            require_confirmation(&request.principal, &admitted.removed.side_effects)?;
            Vec::new()
        }
        Ok(admitted) => change_plan::warnings(&request, admitted).await,
        Err(error) => vec![format!(
            "the delete would be refused: {}",
            write::describe(error).detail
        )],
    };
    warnings.extend(ephemeral::warning(
        &request.api,
        &request.principal,
        &intents,
    ));
    Ok(json::response(StatusCode::OK, &WriteResponse { warnings }))
}
