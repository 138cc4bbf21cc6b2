//! REST routes specific to the global control plane, and the reports behind its status.

use std::sync::Arc;

use axum::Extension;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use futures::stream::BoxStream;
use tokio::sync::watch;

use torii_api::admin::blocked::blocked_problem;
use torii_api::admin::expiry::{self, CertificatesInUse, CredentialKind, ExpiringCredential};
use torii_api::admin::{last_backup, mtls_expiry, placement, problems};
use torii_api::inspect::{self, InsightSnapshot};
use torii_api::resources::kuma_zones;
use torii_api::rest_certificate::CertificateRole;
use torii_api::status::{Observation, StatusEvaluator, StatusSource, changes_of};
use torii_api::tokens::grace_period;
use torii_api::{AuthenticatedRequest, Problem, Routes, UrlPath, inspect::proxy_query};
use torii_api_types::status as document;
use torii_api_types::status::{ControlPlaneRole, SecretPlacement, Status, ZoneKind};
use torii_auth::rbac::{AccessVerb, Action, Target};
use torii_auth::tls::CertificateFiles;
use torii_cluster::ClusterKind;
use torii_cluster::members;
use torii_cluster::status::{
    disk_problems, failure_tolerance, node_disk, raft_timing, read_problem, to_node_problems,
    two_nodes_warning, unfinished_change_warning,
};
use torii_cluster::{ca_rotation, ca_state};
use torii_reconcile::ReconcileStatus;
use torii_resource::kinds::{Zone, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Access, Kind as _, Mode, ResourceKey};
use torii_runtime::{blocking_pool, clock};
use torii_store::{Store, View};
use utoipa_axum::routes;

use crate::cluster::cluster_id;
use crate::gateway_api::SummedStatus;
use crate::restore;
use crate::status::gossip::SharedStatus;
use crate::status::out_of_scope;
use crate::zones;

/// State shared by the route handlers.
#[derive(Debug)]
pub(crate) struct GlobalRouteState {
    pub(crate) node: String,
    pub(crate) store: Store,
    pub(crate) shared: SharedStatus,
    pub(crate) gateway_api: SummedStatus,
    pub(crate) warnings: Vec<String>,
    pub(crate) audit_log: torii_audit::AuditLog,
    /// The CA certificate (PEM) that the node started with.
    pub(crate) initial_ca_pem: String,
    /// The certificates that meshes depend on, with their expiry times.
    pub(crate) certificates: watch::Receiver<CertificatesInUse>,
    /// The operator's certificate for the REST port.
    pub(crate) api_certificate: Option<Arc<CertificateFiles>>,
    /// Blocked work of the reconcilers.
    pub(crate) reconcile_status: ReconcileStatus,
}

/// Returns the OpenAPI document of a global node.
pub fn openapi() -> serde_json::Value {
    torii_api::routes(global_routes()).openapi(&Mode::Global)
}

/// Returns the routes specific to the global control plane. The handlers need the
/// [`GlobalRouteState`] and `Members` extensions.
pub(crate) fn global_routes() -> Routes {
    routes()
        .merge(crate::adoption::routes())
        .merge(crate::hosts::routes())
        .merge(restore::routes())
        .merge(members::routes(ClusterKind::Global))
        .merge(inspect::routes())
        .merge(torii_api::status::routes())
        .merge(torii_api::rollouts::routes())
        .merge(proxy_query::routes())
        .merge(crate::zone_query::routes())
        .merge(ca_rotation::routes())
}

fn routes() -> Routes {
    Routes::new()
        .route(Action::ReadScopedStatus, || routes!(status))
        .route(Action::ReadResource(Access::Admin), || {
            routes!(list_secret_placements)
        })
        .route(Action::AcceptZone, || routes!(accept_kuma_zone))
}

/// Lists which zones hold each Secret.
#[utoipa::path(
    get, path = "/torii/secrets", operation_id = "listSecretPlacements", tag = "Status",
    responses((status = 200, description = "The zones of each Secret.", body = [SecretPlacement])),
)]
async fn list_secret_placements(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let permissions = request.permissions();
    for kind in ["Secret", "TLSSecret", "OpaqueSecret"] {
        permissions.require(
            AccessVerb::Read,
            &Target::all(kind),
            "list where secrets are",
        )?;
    }
    let view = state.store.view();
    let placements = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, move || {
        zones::secret_placements(&view)
    })
    .await?;
    Ok(axum::Json(placements).into_response())
}

/// Allows a zone that is pinned as a Torii zone to connect as a Kuma zone.
#[utoipa::path(
    post, path = "/torii/zones/{name}/kuma", operation_id = "acceptKumaZone", tag = "Cluster",
    responses(
        (status = 204, description = "The zone can connect as a Kuma zone."),
        (status = 404, description = "The Zone does not exist."),
        (status = 409, description = "The zone is connected as a Torii zone."),
    ),
)]
async fn accept_kuma_zone(
    Extension(state): Extension<Arc<GlobalRouteState>>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::AcceptZone)?;
    let view = state.store.linearizable().await?;
    if view.get(&ResourceKey::of::<Zone>("", &name)).is_none() {
        return Err(Problem::not_found("Zone not found"));
    }
    let reported = state.shared.zones(std::iter::once(name.as_str()));
    let reported = reported.iter().find(|zone| zone.name == name);
    let connected = reported.and_then(|zone| zone.connected);
    if connected.is_none() {
        let members = state.store.members();
        state
            .shared
            .check_all_peers_connected(&name, &members.borrow())?;
    }
    if reported.is_some_and(|zone| connected == Some(true) && zone.kind == ZoneKind::Torii) {
        return Err(Problem::conflict(format!(
            "zone {name} is connected as a Torii zone. Until it reconnects, anyone with its token could connect as a Kuma zone. Stop the zone first if you are migrating it to Kuma"
        )));
    }
    zones::accept_kuma(&state.store, &name, &request.identity.to_string()).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the status of the nodes, zones and proxies, and their problems.
#[utoipa::path(
    get, path = "/torii/status", operation_id = "getStatus", tag = "Status",
    responses((status = 200, description = "The status.", body = Status)),
)]
async fn status(
    Extension(evaluator): Extension<StatusEvaluator>,
    Extension(state): Extension<Arc<GlobalRouteState>>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    request.require(Action::ReadScopedStatus)?;
    let mut status = state.status(evaluator).await?;
    expiry::add_caller_token(&mut status, &request.principal);
    if let Some(filter) = request.api.report_filter(&request.identity) {
        filter.status(&mut status);
    }
    Ok(axum::Json(status).into_response())
}

impl InsightSnapshot for GlobalRouteState {
    fn zones(&self) -> Vec<document::ReportedZone> {
        self.shared.all_zones(&self.store.view())
    }
}

impl GlobalRouteState {
    /// Collects the expiring credentials of the cluster, the zones and the meshes.
    fn expiring_credentials(&self, zones: &[document::ReportedZone]) -> Vec<ExpiringCredential> {
        let zone_tokens = zones.iter().filter_map(|zone| {
            if zone.connected != Some(true) {
                return None;
            }
            let remedy = format!(
                "it has not been renewed. Run `torii generate zone-token --zone {}` and write the output to the zone's token file",
                zone.name
            );
            Some(ExpiringCredential {
                kind: CredentialKind::ZoneToken,
                owner: format!("Zone {}", zone.name),
                resource: Some(ResourceKey::of::<Zone>("", &zone.name)),
                validity: zone.token?,
                remedy,
            })
        });
        let mut credentials: Vec<ExpiringCredential> = zone_tokens.collect();
        let grace_period = grace_period::load(&self.store.view());
        let now = clock::now();
        credentials.extend(
            zones
                .iter()
                .filter(|zone| zone.reports_proxies())
                .flat_map(|zone| expiry::proxy_tokens(zone, grace_period, now)),
        );
        credentials.extend(self.ca_expiry());
        credentials.extend(
            self.api_certificate
                .as_deref()
                .map(|files| CertificateRole::Rest.expiry_of(files)),
        );
        credentials.extend(self.certificates.borrow().to_report(clock::now()));
        credentials
    }

    /// Returns the expiry of the issuing cluster CA.
    fn ca_expiry(&self) -> Option<ExpiringCredential> {
        let view = self.store.view();
        let pem = &ca_state::issuing_ca_pem(&view, ClusterKind::Global, &self.initial_ca_pem);
        Some(ExpiringCredential {
            remedy: "run `torii global ca --rotate` to generate a new CA".to_owned(),
            ..expiry::control_plane_ca("the cluster", pem)?
        })
    }

    async fn status(&self, evaluator: StatusEvaluator) -> Result<Status, Problem> {
        let (inconsistent, unreachable, reads) = tokio::join!(
            self.store.inconsistent_nodes(),
            self.store.unreachable_voters(),
            read_problem(&self.store)
        );
        // A missing leader is reported once, through the consistency check.
        let reads = if inconsistent.is_ok() { reads } else { None };
        let unreachable = unreachable.as_deref().ok();
        let mut problems = to_node_problems(inconsistent, unreachable.unwrap_or_default());
        problems.extend(reads);
        let mut status = evaluator.status().await?;
        status.add_problems(problems);
        if let Some(raft) = &mut status.raft {
            let members = self.store.members().borrow().clone();
            let tolerance =
                unreachable.map(|voters| failure_tolerance(&members, &status.nodes, voters));
            raft.failure_tolerance = Some(tolerance.unwrap_or(0));
        }
        Ok(status)
    }
}

impl StatusSource for GlobalRouteState {
    fn changes(&self) -> Vec<BoxStream<'static, ()>> {
        vec![changes_of(self.shared.subscribe())]
    }

    /// Omits what only the leader knows, so that a scrape never waits for another node.
    fn observe(&self) -> Observation {
        let view = self.store.view();
        let mut warnings = self.warnings.clone();
        warnings.extend(self.audit_log.warning());
        warnings.extend(ca_state::rotation_warning(&view, ClusterKind::Global));
        let members = self.store.members().borrow().clone();
        let disks = self.store.disks();
        let nodes = members
            .nodes
            .iter()
            .map(|node| document::ReportedNode {
                name: node.name.clone(),
                address: node.address.clone(),
                voter: node.voter,
                leader: members.leader == Some(node.id),
                reachable: if node.id == members.local_id {
                    Some(true)
                } else {
                    self.shared.is_peer_connected(&node.name)
                },
                disk: node_disk(disks.get(&node.id)),
                version: self.shared.node_versions(&node.name).0,
                max_cluster_version: self.shared.node_versions(&node.name).1,
            })
            .collect();
        let mut zones = self.zones();
        crate::metrics::set_unreachable_zone_nodes(&zones);
        for problem in zones.iter_mut().flat_map(|zone| &mut zone.problems) {
            name_remote_ingress(problem, &view);
        }
        crate::status::unmatched::remove_matched_elsewhere(&mut zones, &view);
        let (mut expirations, mut problems) =
            expiry::report(&self.expiring_credentials(&zones), clock::now());
        expirations.extend(mtls_expiry::by_zone(&zones));
        problems.extend(disk_problems(&members, &disks));
        problems.extend(two_nodes_warning(&members));
        problems.extend(unfinished_change_warning(&members));
        let schedules = members.nodes.iter();
        problems
            .extend(schedules.filter_map(|node| last_backup::schedule_problem(&view, &node.name)));
        problems.extend(last_backup::recovery_problem(&view));
        problems.extend(placement::problems(&view));
        problems.extend(problems::template_warnings(&view));
        problems.extend(out_of_scope::problems(&view));
        let kuma: Vec<_> = zones
            .iter()
            .filter(|zone| zone.kind == ZoneKind::Kuma && zone.connected == Some(true))
            .map(|zone| zone.name.clone())
            .collect();
        problems.extend(kuma_zones::problems(&view, &kuma));
        for zone in &zones {
            problems.extend(zones::kuma_support::problems(&view, zone));
        }
        problems.extend(zones::withheld_secret_problems(&view));
        problems.extend(
            self.reconcile_status
                .blocked()
                .into_iter()
                .map(blocked_problem),
        );
        let summed = self.gateway_api.report();
        problems.extend(summed.problems);
        let status = Status {
            gateways: summed.gateways,
            hostnames: Vec::new(),
            role: ControlPlaneRole::Global,
            name: self.node.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            client_version: String::new(),
            cluster_version: view.cluster_version().number(),
            cluster_id: cluster_id(&view).unwrap_or_default(),
            epoch: view.epoch(),
            revision: view.revision().0,
            nodes,
            last_backup: last_backup::time(&view),
            raft: Some(raft_timing(&self.store)),
            zones,
            warnings,
            problems,
            expirations,
        };
        Observation {
            view,
            status: status.collect_problems(),
            objects: summed.objects,
            local_zone: None,
            is_starting: summed.is_starting,
        }
    }
}

/// Replaces the synced name of another zone's ingress, which has a hash suffix, with the name that
/// the operator gave it, and adds its zone.
fn name_remote_ingress(problem: &mut document::ReportedProblem, view: &View) {
    let key = problem
        .resource
        .as_ref()
        .filter(|key| key.kind.as_str() == ZoneIngress::DESCRIPTOR.name);
    if let Some(ingress) = key.and_then(|key| view.get(key))
        && let (Some(name), Some(zone)) = (
            ingress.label(label::DISPLAY_NAME),
            ingress.label(label::ZONE),
        )
    {
        problem.subject = format!("ZoneIngress {name} of zone {zone}");
    }
}

#[cfg(test)]
mod tests;
