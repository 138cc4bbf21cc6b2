//! REST routes with which an operator reviews and adopts a held Kuma zone, and takes it over.

use std::sync::Arc;

use axum::{Extension, Json};
use serde_json::{Map, Value};
use torii_api::inspect::InsightSnapshot as _;
use torii_api::{AuthenticatedRequest, Problem, Routes, UrlPath, inspect};
use torii_api_types::adoption::{
    AdoptionChange, AdoptionEffect, ForgetProxiesRequest, ZoneAdoption,
};
use torii_auth::rbac::Action;
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_runtime::blocking_pool;
use utoipa_axum::routes;

use crate::routes::GlobalRouteState;
use crate::zones;

/// Returns the routes. Their handlers require a [`GlobalRouteState`] extension.
pub(crate) fn routes() -> Routes {
    Routes::new()
        .route(Action::ReadStatus, || routes!(review_zone))
        .route(Action::AcceptZone, || routes!(adopt_zone))
        .route(Action::AcceptZone, || routes!(get_kuma_settings))
        .route(Action::AcceptZone, || routes!(forget_proxies))
}

/// Shows what a held Kuma zone would lose if it received the resources of this control plane.
#[utoipa::path(
    get, path = "/torii/zones/{name}/adoption", operation_id = "reviewZoneAdoption", tag = "Cluster",
    responses(
        (status = 200, description = "The review.", body = ZoneAdoption),
        (status = 404, description = "The Zone does not exist."),
    ),
)]
async fn review_zone(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<ZoneAdoption>, Problem> {
    request.require(Action::ReadStatus)?;
    review(&state, &name).await.map(Json)
}

/// Releases a held Kuma zone, which then replaces its resources with those of this control plane.
///
/// Does nothing if the zone is not held.
#[utoipa::path(
    post, path = "/torii/zones/{name}/adoption", operation_id = "adoptZone", tag = "Cluster",
    responses(
        (status = 200, description = "The review from just before the release.", body = ZoneAdoption),
        (status = 404, description = "The Zone does not exist."),
    ),
)]
async fn adopt_zone(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<ZoneAdoption>, Problem> {
    request.require(Action::AcceptZone)?;
    let review = review(&state, &name).await?;
    if review.held {
        zones::adopt(&state.store, &name, &request.identity.to_string()).await?;
    }
    Ok(Json(review))
}

/// Returns the settings with which a Kuma zone last connected.
#[utoipa::path(
    get, path = "/torii/zones/{name}/kuma", operation_id = "getKumaZoneSettings", tag = "Cluster",
    responses(
        (status = 200, description = "The settings, as at `/config` of Kuma's API.", body = Object),
        (status = 404, description = "No Kuma zone of this name has sent readable settings."),
    ),
)]
async fn get_kuma_settings(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<Map<String, Value>>, Problem> {
    request.require(Action::AcceptZone)?;
    let view = state.store.linearizable().await?;
    zones::kuma_settings(&view, &name)
        .map(Json)
        .ok_or_else(|| Problem::not_found("No Kuma zone of this name has sent readable settings"))
}

/// Stops waiting for proxies of the Kuma zone that a Torii zone has replaced.
#[utoipa::path(
    post, path = "/torii/zones/{name}/kuma/forget", operation_id = "forgetKumaProxies", tag = "Cluster",
    request_body = ForgetProxiesRequest,
    responses(
        (status = 200, description = "Those of the proxies that were missing.", body = [String]),
        (status = 404, description = "The Zone does not exist."),
    ),
)]
async fn forget_proxies(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Json<Vec<String>>, Problem> {
    request.require(Action::AcceptZone)?;
    let proxies: ForgetProxiesRequest = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(error.to_string()))?;
    let view = state.store.linearizable().await?;
    if view.get(&ResourceKey::of::<Zone>("", &name)).is_none() {
        return Err(Problem::not_found("Zone not found"));
    }
    let by = request.identity.to_string();
    let forgotten = zones::takeover::forget(&state.store, &name, &proxies, &by).await?;
    Ok(Json(forgotten))
}

async fn review(state: &GlobalRouteState, name: &str) -> Result<ZoneAdoption, Problem> {
    let view = state.store.linearizable().await?;
    let zone = state
        .zones()
        .into_iter()
        .find(|zone| zone.name == name)
        .ok_or_else(|| Problem::not_found("Zone not found"))?;
    let review = move || {
        let mut review = inspect::adoption::review(&view, &zone);
        if review.held && zones::has_only_defaults(&view) {
            review.changes.push(AdoptionChange {
                effect: AdoptionEffect::Weakened,
                resource: "Mesh default".to_owned(),
                reason: "nothing has been imported. The zone would get only the first-start Mesh, which has no mTLS and allows all traffic".to_owned(),
            });
        }
        review
    };
    Ok(blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, review).await?)
}
