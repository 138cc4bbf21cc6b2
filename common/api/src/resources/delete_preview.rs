//! `POST /torii/delete-preview`: the dry run of deleting resources.

use std::collections::BTreeSet;

use axum::response::Response;
use http::StatusCode;
use torii_api_types::resources::WriteResponse;
use torii_resource::ResourceKey;
use torii_resource::edge::OnUnprotected;

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::ephemeral;
use crate::resources::batch::change_plan;
use crate::resources::plan::WriteIntent;
use crate::resources::protection::require_confirmation;
use crate::resources::{decode, write};
use crate::server::http_errors::{self, RequestRejection};
use crate::server::{json, problem::Problem};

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
    http_errors::require_json(&request.headers)?;
    let keys = decode::parse_on_blocking_pool(&request.body, |body| {
        serde_json::from_slice::<Vec<ResourceKey>>(body)
            .map_err(|error| Problem::bad_request(format!("invalid list of resources: {error}")))
    })
    .await?;
    let view = request.api.store.view();
    let permissions = request.permissions();
    for key in &keys {
        authz::check_get(&permissions, key, view.get(key).map(|stored| &**stored))?;
    }
    let stored: BTreeSet<_> = keys
        .into_iter()
        .filter(|key| view.get(key).is_some())
        .collect();
    let intents: Vec<_> = stored.into_iter().map(WriteIntent::delete).collect();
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
