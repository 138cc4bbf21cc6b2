//! Gives a user what is needed to call a zone directly: its addresses, its CA and a token.

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use torii_api::{AuthenticatedRequest, Problem, Routes, UrlPath};
use torii_api_types::tokens::ZoneConnection;
use torii_auth::Action;
use torii_status_proto::status::v1::ConnectionQuery;
use torii_status_proto::status::v1::query::Subject;
use utoipa_axum::routes;

use super::select_zone::new_query;
use super::{ZoneQueryRouter, bad_gateway};

/// Returns the route. Its handler requires a [`ZoneQueryRouter`] extension.
pub(crate) fn routes() -> Routes {
    Routes::new().route(Action::ReadScopedStatus, || routes!(zone_connection))
}

/// Returns the addresses and CA of a zone's REST API, and a token for it.
///
/// The zone itself reports the addresses and the CA. The token is therefore valid only in that zone.
#[utoipa::path(
    get, path = "/torii/zones/{name}/connection", operation_id = "getZoneConnection", tag = "Tokens",
    responses(
        (status = 200, description = "The connection settings.", body = ZoneConnection),
        (status = 404, description = "The zone does not exist."),
        (status = 502, description = "The zone is unreachable, or is not a current Torii zone."),
    ),
)]
async fn zone_connection(
    Extension(router): Extension<ZoneQueryRouter>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let query = new_query(Subject::Connection(ConnectionQuery {}));
    let result = router.query_zone(&router.find_zone(&name)?, query).await?;
    let reported: ZoneConnection = serde_json::from_slice(&result.body).map_err(|_| {
        bad_gateway(format!(
            "zone {name} does not report its address, because it runs Kuma"
        ))
    })?;
    let keys = request.api.keys.load();
    let token = request
        .principal
        .token_for_zone(&name, &keys)
        .ok()
        .flatten();
    let token = token.ok_or_else(|| Problem::internal("Could not issue a token for the zone"))?;
    torii_audit::note::issued_token(&token);
    Ok(Json(ZoneConnection { token, ..reported }).into_response())
}
