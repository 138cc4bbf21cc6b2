//! The REST routes that a zone's standby uses.

use std::io;
use std::sync::Arc;

use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use utoipa_axum::routes;

use torii_api::{AuthenticatedRequest, Problem, Routes, admin::maintenance, title};
use torii_api_types::maintenance::ZoneLeader;
use torii_auth::rbac::Action;
use torii_resource::Revision;
use torii_runtime::{ShutdownReason, clock};
use torii_store::Outcome;

use super::ZoneRouteState;
use crate::failover::standby;
use crate::storage::{local_state, replica};

pub(super) fn routes() -> Routes {
    Routes::new()
        .route(Action::ManageStore, || routes!(get_standby_snapshot))
        .route(Action::ManageStore, || routes!(record_standby_revision))
        .route(Action::ManageStore, || routes!(hand_over))
        .route(Action::ManageStore, || routes!(get_local_state))
        .route(Action::ManageStore, || routes!(get_leader))
}

/// Streams a snapshot from which a standby can take over this zone.
#[utoipa::path(
    get, path = "/torii/standby", operation_id = "getStandbySnapshot", tag = "Failover",
    responses(
        (status = 200, description = "The snapshot.", content_type = "application/octet-stream"),
    ),
)]
async fn get_standby_snapshot(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    Ok(snapshot_response(&state, &request))
}

fn snapshot_response(state: &ZoneRouteState, request: &AuthenticatedRequest) -> Response {
    let view = state.store.view();
    let revision = view.revision();
    let write = move |output: &mut dyn io::Write| standby::write(output, &view, clock::now());
    maintenance::stream_backup(request, revision, write)
}

/// Records that a standby has persisted a snapshot.
#[utoipa::path(
    put, path = "/torii/standby", operation_id = "recordStandbyRevision", tag = "Failover",
    params(("revision" = u64, Query, description = "Revision of the snapshot.")),
    responses((status = 204, description = "The revision is recorded.")),
)]
async fn record_standby_revision(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let revision = request.parameter("revision");
    let revision = revision.and_then(|text| text.parse().ok());
    let revision = revision
        .map(Revision)
        .filter(|revision| *revision <= state.store.view().revision());
    let revision = revision.ok_or_else(|| {
        Problem::invalid_field(
            title::REQUEST,
            "revision",
            "must be a revision that exists in this zone",
        )
    })?;
    state.replication.record_standby(revision);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Shuts down this process so that a standby can take over, and streams a final snapshot.
#[utoipa::path(
    post, path = "/torii/standby", operation_id = "handOver", tag = "Failover",
    params(("successor" = String, Query, description = "Name of the standby.")),
    responses(
        (status = 200, description = "The snapshot.", content_type = "application/octet-stream"),
    ),
)]
async fn hand_over(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let successor = request
        .parameter("successor")
        .filter(|name| !name.is_empty());
    let successor = successor.ok_or_else(|| {
        Problem::invalid_field(
            title::REQUEST,
            "successor",
            "must name the process that takes over this zone",
        )
    })?;
    // The response cannot carry a warning, so a failure to write the audit record is only logged.
    request
        .audit("Successor", successor, Outcome::Created)
        .await;
    let reason = format!("{successor}, which is taking over this zone");
    state.shutdown.stop(ShutdownReason::Requested(reason));
    Ok(snapshot_response(&state, &request))
}

/// Streams the zone's own Secrets and the other state that the snapshot leaves out.
#[utoipa::path(
    get, path = "/torii/standby/local-state", operation_id = "getLocalState", tag = "Failover",
    responses(
        (status = 200, description = "The file `own.backup`.", content_type = "application/octet-stream"),
    ),
)]
async fn get_local_state(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let view = state.store.view();
    let revision = view.revision();
    let write = move |output: &mut dyn io::Write| local_state::write_to(output, &view);
    Ok(maintenance::stream_backup(&request, revision, write))
}

/// Describes the process that runs this zone. The zone's peer asks every second.
#[utoipa::path(
    get, path = "/torii/standby/leader", operation_id = "getZoneLeader", tag = "Failover",
    params(("following" = Option<bool>, Query, description = "Whether the caller is a standby that has saved a snapshot.")),
    responses((status = 200, description = "The leader.", body = ZoneLeader)),
)]
async fn get_leader(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ManageStore)?;
    let is_following = request.parameter("following").map_or(Ok(false), str::parse);
    if is_following
        .map_err(|_| Problem::invalid_field(title::REQUEST, "following", "must be true or false"))?
    {
        state.replication.record_peer();
    }
    Ok(axum::Json(state.leader()).into_response())
}

impl ZoneRouteState {
    /// Describes this process for its peer.
    pub(crate) fn leader(&self) -> ZoneLeader {
        ZoneLeader {
            zone: self.queries.zone.to_string(),
            instance: self.instance.clone(),
            has_peer: self.replication.has_peer(),
            serving: replica::has_synced(&self.store.view()),
            connected: !self.kds_status.borrow().connected_to.is_empty(),
            proxies: self.queries.snapshots.count() as u64,
            resumed_from: self.replication.resumed_from(),
        }
    }
}
