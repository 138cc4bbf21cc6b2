//! REST routes that only a zone has: status, and accepting a global control plane.

use std::sync::Arc;

use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::stream::BoxStream;
use tokio::sync::{Notify, watch};

use torii_api::admin::blocked::blocked_problem;
use torii_api::admin::expiry::{self, CertificatesInUse, CredentialKind, ExpiringCredential};
use torii_api::admin::mtls_expiry;
use torii_api::admin::problems;
use torii_api::inspect::{self, InsightSnapshot};
use torii_api::rest_certificate::CertificateRole;
use torii_api::status::{Observation, StatusEvaluator, StatusSource, changes_of};
use torii_api::tokens::grace_period;
use torii_api::{AuthenticatedRequest, Problem, Routes, inspect::proxy_query};
use torii_api_types::gateway_api::{GatewayDeployment, UnstoredEndpoints};
use torii_api_types::hosts::HostProblem;
use torii_api_types::maintenance::AcceptGlobalResponse;
use torii_api_types::status as document;
use torii_api_types::status::{ControlPlaneRole, Status, ZoneKind};
use torii_auth::Validity;
use torii_auth::rbac::Action;
use torii_auth::tls::CertificateFiles;
use torii_cluster::ca_state::rotation_warning;
use torii_cluster::status::{
    failure_tolerance, raft_timing, to_node_problems, unfinished_change_warning,
};
use torii_cluster::{ClusterKind, members};
use torii_index::ProxyId;
use torii_reconcile::ReconcileStatus;
use torii_resource::kinds::Zone;
use torii_resource::{Mode, ResourceKey, Revision};
use torii_runtime::clock;
use torii_store::{Outcome, Store};
use utoipa_axum::routes;

use crate::api::proxy_query::ProxyQueryHandler;
use crate::gateway_api::{GatewayApiStatus, local_status};
use crate::kds_client::{KdsClientStatus, accept_global};
use crate::problem::storage_problems;
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::rejections::RejectedProxies;

/// State shared by the zone's route handlers.
#[derive(Debug)]
pub(crate) struct ZoneRouteState {
    pub(crate) queries: ProxyQueryHandler,
    pub(crate) store: Store,
    pub(crate) inventory: ProxyInventory,
    pub(crate) gateway_api: GatewayApiStatus,
    pub(crate) kds_status: Arc<watch::Sender<KdsClientStatus>>,
    pub(crate) reconnect: Arc<Notify>,
    pub(crate) rejections: RejectedProxies,
    /// Blocked work of the zone's reconcilers.
    pub(crate) reconcile_status: ReconcileStatus,
    pub(crate) audit_log: torii_audit::AuditLog,
    /// Expiry of the zone's CA.
    pub(crate) ca_expiry: Vec<ExpiringCredential>,
    /// Expiry of the certificates that the meshes use.
    pub(crate) certificates: watch::Receiver<CertificatesInUse>,
    /// The operator's certificate for the REST port.
    pub(crate) api_certificate: Option<Arc<CertificateFiles>>,
    /// The certificate of the Kuma zone that this zone has replaced.
    pub(crate) kuma_certificate: Option<Arc<CertificateFiles>>,
}

/// Returns the OpenAPI document of a zone, which is the same for all zones.
pub fn openapi() -> serde_json::Value {
    torii_api::routes(zone_routes()).openapi(&Mode::Zone(String::new()))
}

/// Returns the zone-only routes. Their handlers need a [`ZoneRouteState`] extension.
pub(crate) fn zone_routes() -> Routes {
    Routes::new()
        .route(Action::ReadScopedStatus, || routes!(get_status))
        .route(Action::AcceptGlobal, || routes!(post_accept_global))
        .route(Action::ReportDeployments, || {
            routes!(put_gateway_deployments)
        })
        .route(Action::ReportEndpoints, || routes!(put_endpoints))
        .route(Action::ReportHost, || routes!(put_host_problems))
        .merge(members::routes(ClusterKind::Zone))
        .merge(torii_cluster::ca_rotation::routes())
        .merge(torii_api::status::routes())
        .merge(torii_api::rollouts::routes())
        .merge(proxy_query::routes())
        .merge(inspect::routes())
}

/// Returns the status of the zone and its proxies, and their problems.
#[utoipa::path(
    get, path = "/torii/status", operation_id = "getStatus", tag = "Status",
    responses((status = 200, description = "The status.", body = Status)),
)]
async fn get_status(
    Extension(evaluator): Extension<StatusEvaluator>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let mut status = evaluator.status().await?;
    if !status.nodes.is_empty() {
        let inconsistent = request.api.store.inconsistent_nodes().await;
        status.add_problems(to_node_problems(inconsistent, &[]));
    }
    expiry::add_caller_token(&mut status, &request.principal);
    if let Some(filter) = request.api.report_filter(&request.identity) {
        filter.status(&mut status);
    }
    Ok(axum::Json(status).into_response())
}

/// Records the addresses that the Gateways of the global control plane have in this Kubernetes
/// cluster.
///
/// `torii-kube` sends the whole list whenever it changes. From then on, the zone does not report the
/// addresses of proxies as those of their Gateway.
#[utoipa::path(
    put, path = "/torii/gateway-api/deployments", operation_id = "putGatewayDeployments",
    tag = "Status",
    request_body = [GatewayDeployment],
    responses((status = 204, description = "The list is stored.")),
)]
async fn put_gateway_deployments(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReportDeployments)?;
    let list: Vec<GatewayDeployment> = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(format!("invalid list of deployments: {error}")))?;
    state.gateway_api.set_deployments(&list).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Serves newer endpoints of Kubernetes Services than the store has, until their stored resources change.
///
/// It needs neither a quorum nor a disk, and nothing is stored. Each `torii-kube` repeats the request while
/// the store lags behind its cluster.
#[utoipa::path(
    put, path = "/torii/gateway-api/endpoints", operation_id = "putEndpoints",
    tag = "Status",
    request_body = [UnstoredEndpoints],
    responses((status = 204, description = "The proxies will get the endpoints.")),
)]
async fn put_endpoints(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReportEndpoints)?;
    let list = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(format!("invalid list of endpoints: {error}")))?;
    state.queries.engine.serve_endpoints(list).await;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Replaces the errors that `torii run` has found on the zone's host.
///
/// Nothing is stored, so it works on a full disk. `torii run` repeats the request after each start of the zone.
#[utoipa::path(
    put, path = "/torii/host-problems", operation_id = "putHostProblems", tag = "Status",
    request_body = [HostProblem],
    responses((status = 204, description = "Status shows the problems.")),
)]
async fn put_host_problems(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReportHost)?;
    let problems = serde_json::from_slice(&request.body)
        .map_err(|error| Problem::bad_request(format!("invalid list of problems: {error}")))?;
    state
        .kds_status
        .send_modify(|status| status.host_problems = problems);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Lets the zone sync from the next global control plane that it connects to, even if that one is
/// empty, older or a different cluster.
#[utoipa::path(
    post, path = "/torii/accept-global", operation_id = "acceptGlobal", tag = "Maintenance",
    responses(
        (status = 200, description = "The approval is stored.", body = AcceptGlobalResponse),
    ),
)]
async fn post_accept_global(
    Extension(state): Extension<Arc<ZoneRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::AcceptGlobal)?;
    accept_global(&state.store).await?;
    tracing::warn!(by = %request.identity, "operator approved the next global control plane; fencing checks will be skipped once");
    state.reconnect.notify_one();
    let audit_warning = request.audit("Global", "next", Outcome::Updated).await;
    let warnings: Vec<_> = audit_warning.into_iter().collect();
    Ok(axum::Json(AcceptGlobalResponse { warnings }).into_response())
}

impl ZoneRouteState {
    /// Returns the expiry of the zone's credentials and the meshes' certificates.
    fn expiring_credentials(&self, token: Option<Validity>) -> Vec<ExpiringCredential> {
        let token = token.map(|validity| ExpiringCredential {
            kind: CredentialKind::ZoneToken,
            owner: format!("Zone {}", self.queries.zone),
            resource: Some(ResourceKey::of::<Zone>("", &self.queries.zone)),
            validity,
            remedy:
                "it has not been renewed. The zone tries again when it reaches the global control plane. If that fails, generate a new zone token there and write it to --token-file"
                    .to_owned(),
        });
        let mut credentials: Vec<ExpiringCredential> = token.into_iter().collect();
        credentials.extend_from_slice(&self.ca_expiry);
        credentials.extend(
            self.api_certificate
                .as_deref()
                .map(|files| CertificateRole::Rest.expiry_of(files)),
        );
        let kuma = self.kuma_certificate.as_deref();
        credentials.extend(kuma.map(|files| CertificateRole::Kuma.expiry_of(files)));
        credentials.extend(self.certificates.borrow().to_report(clock::now()));
        credentials
    }

    /// Returns this zone's entry in the status response.
    fn reported_zone(&self) -> document::ReportedZone {
        let engine = &self.queries.engine;
        let hostnames = engine.status().borrow().hostnames.clone();
        let rollouts = engine.status().borrow().rollouts.clone();
        let progress = engine.progress().borrow().clone();
        let proxies = self.inventory.since(0).reports;
        let mut problems = engine.status().borrow().problems.clone();
        let effects = engine.status().borrow().policy_effects.clone();
        let kds_status = self.kds_status.borrow().clone();
        problems.extend(kds_status.problems(&self.queries.zone));
        problems.extend(self.rejections.problems());
        problems.extend(storage_problems(&self.queries.zone, &self.store));
        let (cluster_id, epoch, revision) = progress
            .checkpoint
            .map(|checkpoint| {
                (
                    checkpoint.cluster_id,
                    checkpoint.epoch,
                    checkpoint.revision.0,
                )
            })
            .unwrap_or_default();
        document::ReportedZone {
            name: self.queries.zone.to_string(),
            connected: Some(!kds_status.connected_to.is_empty()),
            authenticated: true,
            kind: ZoneKind::Torii,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            node: kds_status.connected_to,
            cluster_id,
            epoch,
            revision,
            fence_reason: kds_status.fence_reason,
            error: kds_status.error,
            nodes: crate::cluster::nodes(&self.store),
            proxies: proxies
                .into_iter()
                .map(|report| document::at_revision(report, revision).into())
                .collect(),
            problems: problems
                .into_iter()
                .map(document::ReportedProblem::from)
                .collect(),
            policy_effects: document::policy_effects(&effects),
            token: kds_status.token,
            connected_at_unix_ms: kds_status.connected_at_unix_ms,
            ..document::ReportedZone::default()
        }
        .with_hostnames(Some(&hostnames))
        .with_rollouts(Some(rollouts))
    }

    /// Converts the zone's entry to the revisions of its own store, of which the engine has processed
    /// those up to `processed`. These count with or without the global control plane.
    fn in_local_revisions(
        &self,
        zone: &document::ReportedZone,
        processed: Revision,
        epoch: u64,
    ) -> document::ReportedZone {
        let mut proxies = zone.proxies.clone();
        for proxy in &mut proxies {
            let id = ProxyId::from_key(&proxy.key());
            let status = id
                .and_then(|id| {
                    local_status(
                        &self.queries.status_table,
                        &self.queries.snapshots,
                        &id,
                        processed,
                    )
                })
                .unwrap_or_default();
            proxy.sent = processed.0;
            proxy.acknowledged = status.applied.unwrap_or_default().0;
            // A rejection has only the global revision. It may concern anything that is not applied.
            for rejection in &mut proxy.rejections {
                rejection.revision = status
                    .answered
                    .as_ref()
                    .map_or(processed, |answered| answered.local_revision)
                    .0;
            }
        }
        document::ReportedZone {
            name: zone.name.clone(),
            connected: Some(true),
            kind: zone.kind,
            epoch,
            revision: processed.0,
            proxies,
            policy_effects: zone.policy_effects.clone(),
            ..document::ReportedZone::default()
        }
    }
}

impl StatusSource for ZoneRouteState {
    fn changes(&self) -> Vec<BoxStream<'static, ()>> {
        let engine = &self.queries.engine;
        vec![
            changes_of(engine.progress()),
            changes_of(engine.status()),
            changes_of(self.inventory.changes()),
            changes_of(self.gateway_api.published()),
            changes_of(self.certificates.clone()),
        ]
    }

    fn observe(&self) -> Observation {
        // In this order, every report is at least as new as `processed`, and no newer than `view`.
        let processed = self.queries.engine.progress().borrow().local_revision;
        let zone = self.reported_zone();
        let objects = self.gateway_api.current();
        let view = self.store.view();
        let local_zone = self.in_local_revisions(&zone, processed, view.epoch());
        let mut credentials = self.expiring_credentials(zone.token);
        let grace_period = grace_period::load(&view);
        credentials.extend(expiry::proxy_tokens(&zone, grace_period, clock::now()));
        if let Some(original) = self.kds_status.borrow().original_token {
            let key = ResourceKey::of::<Zone>("", &zone.name);
            credentials.push(expiry::token_file(
                key.to_string(),
                key,
                original,
                grace_period,
            ));
        }
        let (mut expirations, mut problems) = expiry::report(&credentials, clock::now());
        expirations.extend(mtls_expiry::by_zone(std::slice::from_ref(&zone)));
        problems.extend(problems::template_warnings(&view));
        problems.extend(
            self.reconcile_status
                .blocked()
                .into_iter()
                .map(blocked_problem),
        );
        let is_starting = objects.is_none();
        let objects = objects.unwrap_or_default();
        problems.extend(
            objects
                .problems()
                .map(|problem| problem.clone().in_zone(&zone.name)),
        );
        let members = self.store.members().borrow().clone();
        problems.extend(unfinished_change_warning(&members));
        let status = Status {
            gateways: objects.gateways(&zone.name),
            hostnames: Vec::new(),
            role: ControlPlaneRole::Zone,
            name: self.queries.zone.to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            client_version: String::new(),
            last_backup: None,
            cluster_version: 0,
            cluster_id: zone.cluster_id.clone(),
            epoch: zone.epoch,
            revision: view.revision().0,
            nodes: zone.nodes.clone(),
            raft: (!zone.nodes.is_empty()).then(|| document::RaftTiming {
                failure_tolerance: Some(failure_tolerance(&members, &zone.nodes, &[])),
                ..raft_timing(&self.store)
            }),
            zones: vec![zone],
            warnings: [
                self.audit_log.warning(),
                rotation_warning(&view, ClusterKind::Zone),
            ]
            .into_iter()
            .flatten()
            .collect(),
            problems,
            expirations,
        };
        Observation {
            view,
            status: status.collect_problems(),
            objects: objects.statuses,
            local_zone: Some(local_zone),
            is_starting,
        }
    }
}

impl InsightSnapshot for ZoneRouteState {
    fn zones(&self) -> Vec<document::ReportedZone> {
        vec![self.reported_zone()]
    }
}

#[cfg(test)]
mod tests;
