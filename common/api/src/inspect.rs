//! `kumactl inspect` endpoints: resources together with their connection state
//! (control-plane-api §6).
//!
//! Reports the same data as `torii status` in Kuma's format. Unknown values are omitted, and a
//! proxy or zone without a status report is offline.

mod attachments;
mod document;
mod gateway;
pub mod hostnames;
mod mesh;
mod overview_routes;
mod policies;
mod policy_routes;
mod proxy;
pub mod proxy_query;
mod service;
mod tables;
mod zone;

use std::fmt;
use std::sync::Arc;

use axum::response::Response;
use torii_api_types::status;
use torii_auth::Action;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};
use torii_resource::{Kind as _, Mode};
use torii_store::View;
use utoipa_axum::routes;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::current_view;
use crate::server::path::UrlPath;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Provides a control plane's current view of its zones.
pub trait InsightSnapshot: Send + Sync {
    /// Returns all zones with their proxies.
    fn zones(&self) -> Vec<status::ReportedZone>;
}

/// Request extension through which handlers get zone status.
#[derive(Clone)]
pub struct InsightSource(pub Arc<dyn InsightSnapshot>);

impl fmt::Debug for InsightSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InsightSource")
    }
}

/// Returns the inspect routes. Their handlers require an [`InsightSource`] extension.
pub fn routes() -> Routes {
    overview_routes::routes()
        .merge(policy_routes::routes())
        .route(Action::ReadProxyConfig, || routes!(dataplane_admin))
        .also_at(
            "/meshes/{mesh}/dataplanes/{name}/clusters",
            "getDataplaneClusters",
        )
        .route(Action::ReadProxyConfig, || routes!(ingress_admin))
        .also_at("/zoneingresses/{name}/clusters", "getZoneIngressClusters")
        .route(Action::ReadProxyConfig, || routes!(egress_admin))
        .also_at("/zoneegresses/{name}/clusters", "getZoneEgressClusters")
}

/// Rejects a request for the Envoy admin API of a Dataplane.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/stats",
    operation_id = "getDataplaneStats",
    tag = "Proxies",
    responses(
        (status = 405, description = "Always. The error shows how to query Envoy on its host."),
    ),
)]
async fn dataplane_admin(
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reject_admin_request(&request, &name, &mesh)
}

/// Rejects a request for the Envoy admin API of a ZoneIngress.
#[utoipa::path(
    get,
    path = "/zoneingresses/{name}/stats",
    operation_id = "getZoneIngressStats",
    tag = "Proxies",
    responses(
        (status = 405, description = "Always. The error shows how to query Envoy on its host."),
    ),
)]
async fn ingress_admin(
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reject_admin_request(&request, &name, ZoneIngress::DESCRIPTOR.name)
}

/// Rejects a request for the Envoy admin API of a ZoneEgress.
#[utoipa::path(
    get, path = "/zoneegresses/{name}/stats", operation_id = "getZoneEgressStats", tag = "Proxies",
    responses(
        (status = 405, description = "Always. The error shows how to query Envoy on its host."),
    ),
)]
async fn egress_admin(
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reject_admin_request(&request, &name, ZoneEgress::DESCRIPTOR.name)
}

/// Rejects requests for Envoy's admin API, which is reachable only through a Unix socket on the
/// proxy's host.
fn reject_admin_request(
    request: &AuthenticatedRequest,
    name: &str,
    scope: &str,
) -> Result<Response, Problem> {
    request.require(Action::ReadProxyConfig)?;
    let dir = format!("sockets-{name}-{scope}");
    Err(Problem::not_allowed(format!(
        "the control plane cannot access Envoy's admin API. On the proxy's host, run `curl --unix-socket DIR/{dir}/admin.sock http://envoy/stats` (or /clusters), where DIR is the --work-dir of `torii dp run`. `torii status` lists unhealthy endpoints"
    )))
}

/// The store view and zone status from which a response is built.
struct InspectContext {
    view: View,
    zones: Vec<status::ReportedZone>,
    /// Name of the local zone. Empty on the global control plane.
    local_zone: String,
}

impl InspectContext {
    async fn load(request: &AuthenticatedRequest, source: &InsightSource) -> Result<Self, Problem> {
        Ok(Self {
            view: current_view(request).await?,
            zones: source.0.zones(),
            local_zone: match &*request.api.mode {
                Mode::Global => String::new(),
                Mode::Zone(name) => name.clone(),
            },
        })
    }
}
