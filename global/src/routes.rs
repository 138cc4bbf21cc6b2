//! The global's own REST routes: status, and receipts for `--wait`.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::Path;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};

use tokio::sync::watch;
use tokio::time::timeout;

use torii_api::admin::blocked::blocked_problem;
use torii_api::admin::expiry::{self, CredentialKind, ExpiringCredential};
use torii_api::inspect::{self, InsightSnapshot};
use torii_api::{AuthenticatedRequest, Problem, RestRoute, Routes, inspect::proxy_query};
use torii_api_types::status as document;
use torii_auth::rbac::Action;
use torii_reconcile::ReconcileStatus;
use torii_resource::kinds::Zone;
use torii_resource::{Access, ResourceKey};
use torii_runtime::{blocking_pool, clock};
use torii_store::{Error as StoreError, Store, UnreachableVoter};

use crate::ca_rotation;
use crate::ca_state;
use crate::cluster::cluster_id;
use crate::members;
use crate::restore;
use crate::status::gossip::SharedStatus;
use crate::status::out_of_scope;
use crate::status::propagation::receipt;
use crate::zone_query::ZoneQueryRouter;
use crate::zones;

/// Time for which a receipt is followed: unless the caller says otherwise, and at most.
const USUAL: Duration = Duration::from_secs(30);
const LONGEST: Duration = Duration::from_secs(3600);

/// State that the routes read.
#[derive(Debug)]
pub(crate) struct GlobalRouteState {
    pub(crate) node: String,
    pub(crate) store: Store,
    pub(crate) shared: SharedStatus,
    pub(crate) warnings: Vec<String>,
    /// PEM of the authority that the node began with.
    pub(crate) authority: String,
    /// Certificates that the meshes need, with their ends.
    pub(crate) certificates: watch::Receiver<Arc<Vec<ExpiringCredential>>>,
    /// Board of what the control plane keeps true and is not yet so.
    pub(crate) board: ReconcileStatus,
}

/// Every REST route of a node of the global, with the right that it needs.
pub fn rest_routes() -> Vec<RestRoute> {
    torii_api::routes(own()).list().to_vec()
}

/// Routes that only the global has; their handlers need a [`GlobalRouteState`] and the members.
pub(crate) fn own() -> Routes {
    routes()
        .merge(restore::routes())
        .merge(members::routes())
        .merge(inspect::routes())
        .merge(proxy_query::routes::<ZoneQueryRouter>())
        .merge(ca_rotation::routes())
}

fn routes() -> Routes {
    let read = || [(Method::GET, Action::ReadStatus)];
    Routes::new()
        .at("/torii/status", read(), get(status))
        .at("/torii/receipts/{revision}", read(), get(follow_receipt))
        .at(
            "/torii/secrets",
            [(Method::GET, Action::ReadResource(Access::Admin))],
            get(secrets),
        )
        .at(
            "/torii/zones/{name}/kuma",
            [(Method::POST, Action::AcceptZone)],
            post(accept_kuma_zone),
        )
}

/// Secrets that zones have.
async fn secrets(
    Extension(picture): Extension<Arc<GlobalRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadResource(Access::Admin))?;
    let view = picture.store.view();
    let found =
        blocking_pool::run(blocking_pool::SMALL + 1, move || zones::holdings(&view)).await?;
    Ok(axum::Json(found).into_response())
}

/// A zone that was Torii's may be Kuma's from now on.
async fn accept_kuma_zone(
    Extension(picture): Extension<Arc<GlobalRouteState>>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::AcceptZone)?;
    let known = picture.store.linearizable().await?;
    if known.get(&ResourceKey::of::<Zone>("", &name)).is_none() {
        return Err(Problem::not_found("There is no such Zone"));
    }
    let told = picture.shared.zones(std::iter::once(name.as_str()));
    let told = told.iter().find(|zone| zone.name == name);
    let connected = told.and_then(|zone| zone.connected);
    if connected.is_none() {
        let members = picture.store.members();
        picture.shared.all_heard(&name, &members.borrow())?;
    }
    if told.is_some_and(|zone| connected == Some(true) && zone.kind == "torii") {
        return Err(Problem::conflict(format!(
            "zone {name} is connected, and Torii's: until it comes back as such, whoever has its token could be Kuma's. Stop it \
             first if it is to be Kuma's"
        )));
    }
    zones::accept_kuma(&picture.store, &name, &call.identity.to_string()).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn status(
    Extension(picture): Extension<Arc<GlobalRouteState>>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    let own = expiry::of_caller(&call.proof);
    Ok(axum::Json(picture.status(own).await).into_response())
}

/// Changes of the receipt, each a line of JSON, until waiting for longer is of no use or the time is up.
async fn follow_receipt(
    Extension(picture): Extension<Arc<GlobalRouteState>>,
    Path(revision): Path<u64>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    call.require(Action::ReadStatus)?;
    let limit = match call.parameter("timeout") {
        Some(text) => torii_auth::duration::parse(text)
            .map_err(|error| Problem::bad_request(format!("timeout: {error}")))?
            .min(LONGEST),
        None => USUAL,
    };
    let lines = receipts(picture, revision);
    let lines = call.while_allowed(lines.take_until(tokio::time::sleep(limit)));
    let response = (
        [(CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(lines),
    );
    Ok(response.into_response())
}

fn receipts(
    picture: Arc<GlobalRouteState>,
    revision: u64,
) -> impl Stream<Item = Result<Bytes, serde_json::Error>> {
    let changes = picture.shared.changes();
    let begin = Some((picture, changes, None::<document::PropagationStatus>));
    futures::stream::unfold(begin, move |state| async move {
        let (picture, mut changes, told) = state?;
        loop {
            changes.mark_unchanged();
            let epoch = picture.store.view().epoch();
            let now = receipt(revision, epoch, picture.zones());
            let time = clock::now().as_millisecond().try_into().unwrap_or_default();
            let settled = now.settled_at();
            let left = settled.map(|settled| Duration::from_millis(settled.saturating_sub(time)));
            let settled = left.is_some_and(|left| left.is_zero());
            if settled || told.as_ref() != Some(&now) {
                let line = line(&now);
                let last = settled || line.is_err();
                let next = (!last).then_some((picture, changes, Some(now)));
                return Some((line, next));
            }
            // A proxy that stays away changes nothing, and is waited for no more at some time.
            let wait = left.unwrap_or(LONGEST);
            if let Ok(changed) = timeout(wait, changes.changed()).await {
                changed.ok()?;
            }
        }
    })
}

fn line(receipt: &document::PropagationStatus) -> Result<Bytes, serde_json::Error> {
    let mut line = serde_json::to_vec(receipt)?;
    line.push(b'\n');
    Ok(line.into())
}

impl InsightSnapshot for GlobalRouteState {
    fn zones(&self) -> Vec<document::ReportedZone> {
        self.shared.of_resources(&self.store.view())
    }
}

impl GlobalRouteState {
    /// Returns the problems of the nodes, whatever else there is. Who puts status into his monitoring hears of them.
    async fn of_nodes(&self) -> Vec<document::ReportedProblem> {
        let differs = self.store.who_differs().await;
        // Who differs was asked first: when no leader answers, it has been said.
        let unreached = self.store.unreached().await.unwrap_or_default();
        of_nodes(differs, &unreached)
    }

    /// Collects everything that ends: what the caller has, what the node has, what the zones and meshes have.
    fn endings(
        &self,
        own: Option<ExpiringCredential>,
        zones: &[document::ReportedZone],
    ) -> Vec<ExpiringCredential> {
        let of_zones = zones.iter().filter_map(|zone| {
            let remedy = format!(
                "`torii generate zone-token --zone {}`, into the file that the zone reads",
                zone.name
            );
            Some(ExpiringCredential {
                sort: CredentialKind::ZoneToken,
                of: format!("Zone {}", zone.name),
                validity: zone.token.filter(|_| zone.connected == Some(true))?,
                remedy,
            })
        });
        let mut endings: Vec<ExpiringCredential> = own.into_iter().chain(of_zones).collect();
        endings.extend(self.end_of_authority());
        endings.extend_from_slice(&self.certificates.borrow());
        endings
    }

    /// The end of the cluster's present authority.
    fn end_of_authority(&self) -> Option<ExpiringCredential> {
        let succession = ca_state::of(&self.store.view());
        let present = succession.and_then(|it| it.authorities.trusted.into_iter().next());
        let pem = present.as_ref().unwrap_or(&self.authority);
        Some(ExpiringCredential {
            remedy: "`torii global authority --rotate` makes another one".to_owned(),
            ..expiry::of_authority("the cluster", pem)?
        })
    }

    async fn status(&self, own: Option<ExpiringCredential>) -> document::Status {
        let of_nodes = self.of_nodes().await;
        let view = self.store.view();
        let mut warnings = self.warnings.clone();
        warnings.extend(ca_state::warning(&view));
        let members = self.store.members().borrow().clone();
        let nodes = members
            .nodes
            .iter()
            .map(|node| document::ReportedNode {
                name: node.name.clone(),
                address: node.address.clone(),
                voter: node.voter,
                leader: members.leader == Some(node.id),
                reachable: if node.id == members.this {
                    Some(true)
                } else {
                    self.shared.hears(&node.name)
                },
            })
            .collect();
        let zones = self.zones();
        let (ends, mut problems) = expiry::told(&self.endings(own, &zones), clock::now());
        problems.extend(of_nodes);
        problems.extend(out_of_scope::proxies(&view));
        problems.extend(zones::unanswered(&view));
        problems.extend(self.board.pending().into_iter().map(blocked_problem));
        document::Status {
            role: "global".to_owned(),
            name: self.node.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id: cluster_id(&view).unwrap_or_default(),
            epoch: view.epoch(),
            revision: view.revision().0,
            nodes,
            zones,
            warnings,
            problems,
            ends,
        }
    }
}

/// From what the leader says of the nodes; an error: there is none.
fn of_nodes(
    differs: Result<Vec<String>, StoreError>,
    unreached: &[UnreachableVoter],
) -> Vec<document::ReportedProblem> {
    let problem = |resource: String, reason: String| document::ReportedProblem {
        severity: document::Severity::Degraded,
        resource,
        reason,
        ..document::ReportedProblem::default()
    };
    let differs = match differs {
        Ok(nodes) => nodes,
        Err(error) => {
            let reason =
                format!("no leader answers, without which nothing can be written: {error}");
            return vec![problem(String::new(), reason)];
        }
    };
    let differing = differs.iter().map(|node| {
        let remedy =
            "compare a backup with its data, then set its data folder aside and let it join anew";
        let reason = format!("does not hold the same as the others: {remedy}");
        problem(format!("node {node}"), reason)
    });
    let unreached = unreached.iter().map(|node| {
        let reason = format!(
            "gets no entries: the leader does not reach it at {}; at the next failure the majority may be missing",
            node.address
        );
        problem(format!("node {}", node.name), reason)
    });
    differing.chain(unreached).collect()
}

#[cfg(test)]
mod tests;
