//! The zone's own REST routes: its status, and the operator's word that its global may be followed.

use std::io;
use std::sync::Arc;

use axum::Extension;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use tokio::sync::{Notify, watch};

use torii_api::admin::blocked::blocked_problem;
use torii_api::admin::expiry::{self, CredentialKind, ExpiringCredential};
use torii_api::inspect::{self, InsightSnapshot};
use torii_api::{
    AuthenticatedRequest, Problem, RestRoute, Routes, admin::maintenance, inspect::proxy_query,
    title,
};
use torii_api_types::status as document;
use torii_auth::Validity;
use torii_auth::rbac::Action;
use torii_reconcile::ReconcileStatus;
use torii_resource::Revision;
use torii_runtime::{Shutdown, ShutdownReason, clock};
use torii_store::{Outcome, Store};

use crate::api::proxy_query::ProxyQueryHandler;
use crate::failover::replication::ReplicationTracker;
use crate::failover::standby;
use crate::kds_client::{KdsClientStatus, accept_global};
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::name_conflicts::NameConflicts;

/// State that the routes read.
#[derive(Debug)]
pub(crate) struct ZoneRouteState {
    pub(crate) insight: ProxyQueryHandler,
    pub(crate) store: Store,
    pub(crate) census: ProxyInventory,
    pub(crate) standing: Arc<watch::Sender<KdsClientStatus>>,
    pub(crate) again: Arc<Notify>,
    pub(crate) rivals: NameConflicts,
    /// Board with what the zone's keepers wait for.
    pub(crate) board: ReconcileStatus,
    /// Expiry of the zone's own CA.
    pub(crate) own_ends: Vec<ExpiringCredential>,
    /// Certificates that the meshes need, with their ends.
    pub(crate) certificates: watch::Receiver<Arc<Vec<ExpiringCredential>>>,
    /// Second copies of what is written here.
    pub(crate) second_copies: ReplicationTracker,
    /// The end of this process.
    pub(crate) shutdown: Shutdown,
}

/// Every REST route of a zone, with the right that it needs.
pub fn rest_routes() -> Vec<RestRoute> {
    torii_api::routes(own()).list().to_vec()
}

/// Routes that only a zone has; their handlers need a [`ZoneRouteState`].
pub(crate) fn own() -> Routes {
    Routes::new()
        .at(
            "/torii/status",
            [(Method::GET, Action::ReadStatus)],
            get(status),
        )
        .at(
            "/torii/accept-global",
            [(Method::POST, Action::AcceptGlobal)],
            post(accept),
        )
        .at(
            "/torii/standby",
            [
                (Method::GET, Action::ManageStore),
                (Method::PUT, Action::ManageStore),
                (Method::POST, Action::ManageStore),
            ],
            get(for_standby).put(standby_has).post(succeed),
        )
        .merge(proxy_query::routes::<ProxyQueryHandler>())
        .merge(inspect::routes())
}

async fn status(
    Extension(picture): Extension<Arc<ZoneRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    let own = expiry::of_caller(&call.proof);
    Ok(axum::Json(picture.status(own)).into_response())
}

async fn accept(
    Extension(picture): Extension<Arc<ZoneRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::AcceptGlobal)?;
    accept_global(&picture.store).await?;
    tracing::warn!(by = %call.identity, "an operator accepts the next global, whatever it says");
    picture.again.notify_one();
    let unnoted = call.note("Global", "next", Outcome::Updated).await;
    let warnings: Vec<_> = unnoted.into_iter().collect();
    Ok(axum::Json(serde_json::json!({ "warnings": warnings })).into_response())
}

/// Gives another process what it needs to go on as this zone.
async fn for_standby(
    Extension(picture): Extension<Arc<ZoneRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    Ok(copy(&picture, &call))
}

fn copy(picture: &ZoneRouteState, call: &AuthenticatedRequest) -> Response {
    let view = picture.store.view();
    let revision = view.revision();
    let write = move |output: &mut dyn io::Write| standby::write(output, &view, clock::now());
    maintenance::streamed(call, revision, write)
}

/// Notes that a standby has a copy of `?revision=N` on its disk.
async fn standby_has(
    Extension(picture): Extension<Arc<ZoneRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let revision = call.parameter("revision");
    let revision = revision.and_then(|text| text.parse().ok());
    let revision = revision
        .map(Revision)
        .filter(|revision| *revision <= picture.store.view().revision());
    let revision = revision.ok_or_else(|| {
        Problem::invalid_field(
            title::REQUEST,
            "revision",
            "must be a revision that the zone has",
        )
    })?;
    picture.second_copies.at_standby(revision);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Ends this process, because `?successor=NAME` goes on as this zone from now on. The answer is what that one needs.
async fn succeed(
    Extension(picture): Extension<Arc<ZoneRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ManageStore)?;
    let successor = call.parameter("successor").filter(|name| !name.is_empty());
    let successor = successor.ok_or_else(|| {
        Problem::invalid_field(
            title::REQUEST,
            "successor",
            "must say who goes on as this zone",
        )
    })?;
    // When it cannot be noted, the log says so: the answer has no place for it.
    call.note("Successor", successor, Outcome::Created).await;
    let reason = format!("{successor}, which goes on as this zone");
    picture.shutdown.stop(ShutdownReason::Asked(reason));
    Ok(copy(&picture, &call))
}

impl ZoneRouteState {
    /// Expiries of everything that ends: what the caller has, what the zone has, what its meshes have.
    fn endings(
        &self,
        own: Option<ExpiringCredential>,
        token: Option<Validity>,
    ) -> Vec<ExpiringCredential> {
        let token = token.map(|validity| ExpiringCredential {
            sort: CredentialKind::ZoneToken,
            of: format!("Zone {}", self.insight.zone),
            validity,
            remedy: "make a new one at the global, into the file of --token-file".to_owned(),
        });
        let mut endings: Vec<ExpiringCredential> = own.into_iter().chain(token).collect();
        endings.extend_from_slice(&self.own_ends);
        endings.extend_from_slice(&self.certificates.borrow());
        endings
    }

    /// The zone as its own REST shows it.
    fn zone(&self) -> document::ReportedZone {
        let engine = &self.insight.engine;
        let generated = engine.generated().borrow().clone();
        let proxies = self.census.since(0).reports;
        let mut problems = engine.picture().borrow().problems.clone();
        let standing = self.standing.borrow().clone();
        problems.extend(standing.problems(&self.insight.zone));
        problems.extend(self.rivals.problems());
        let (cluster_id, epoch, revision) = generated
            .mark
            .map(|mark| (mark.cluster_id, mark.epoch, mark.revision.0))
            .unwrap_or_default();
        document::ReportedZone {
            name: self.insight.zone.to_string(),
            connected: Some(!standing.connected_to.is_empty()),
            authenticated: true,
            kind: "torii".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node: standing.connected_to,
            cluster_id,
            epoch,
            revision,
            guard: standing.guard,
            error: standing.error,
            proxies: proxies
                .into_iter()
                .map(|report| document::at_revision(report, revision).into())
                .collect(),
            problems: problems
                .into_iter()
                .map(document::ReportedProblem::from)
                .collect(),
            token: standing.token,
            connected_at_unix_ms: standing.connected_at_unix_ms,
            ..document::ReportedZone::default()
        }
    }

    fn status(&self, own: Option<ExpiringCredential>) -> document::Status {
        let zone = self.zone();
        let endings = self.endings(own, zone.token);
        let (ends, mut problems) = expiry::told(&endings, clock::now());
        problems.extend(self.board.pending().into_iter().map(blocked_problem));
        document::Status {
            role: "zone".to_owned(),
            name: self.insight.zone.to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: zone.cluster_id.clone(),
            epoch: zone.epoch,
            revision: self.store.view().revision().0,
            nodes: Vec::new(),
            zones: vec![zone],
            warnings: Vec::new(),
            problems,
            ends,
        }
    }
}

impl InsightSnapshot for ZoneRouteState {
    fn zones(&self) -> Vec<document::ReportedZone> {
        vec![self.zone()]
    }
}

#[cfg(test)]
mod tests;
