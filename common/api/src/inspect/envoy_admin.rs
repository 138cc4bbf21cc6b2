//! Endpoints for the live statistics and clusters of a proxy (control-plane-api §9.2).

use axum::Extension;
use axum::response::Response;
use torii_api_types::parameters::{EnvoyAdminParameters, ZoneParameter};
use torii_auth::Action;
use torii_resource::Kind as _;
use torii_resource::kinds::{ZoneEgress, ZoneIngress};
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{AdminPage, AdminQuery, AdminRequest};
use utoipa_axum::routes;

use super::proxy_query::{ProxyQueries, run_query};
use crate::authn::request::AuthenticatedRequest;
use crate::server::path::UrlPath;
use crate::server::problem::{Problem, title};
use crate::server::routes::Routes;

/// Maximum length of the `filter` parameter, in bytes.
const MAX_FILTER_BYTES: usize = 1024;

/// Returns the routes. Their handlers require a [`ProxyQueries`] extension.
pub(super) fn routes() -> Routes {
    Routes::new()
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

/// Returns the live statistics of a Dataplane's Envoy or, at `/clusters`, its clusters.
#[utoipa::path(
    get, path = "/meshes/{mesh}/dataplanes/{name}/stats", operation_id = "getDataplaneStats", tag = "Proxies",
    params(ZoneParameter, EnvoyAdminParameters),
    responses(
        (
            status = 200, description = "Envoy's response.",
            content((String = "text/plain"), (Object = "application/json"))
        ),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 405, description = "The proxy is not run by `torii dp run`."),
        (status = 413, description = "The response is too large."),
        (status = 502, description = "The zone or Envoy did not respond."),
    ),
)]
async fn dataplane_admin(
    source: Extension<ProxyQueries>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    run_query(source, subject(mesh, name, &request)?, &request).await
}

/// Returns the live statistics of a ZoneIngress's Envoy or, at `/clusters`, its clusters.
#[utoipa::path(
    get, path = "/zoneingresses/{name}/stats", operation_id = "getZoneIngressStats", tag = "Proxies",
    params(ZoneParameter, EnvoyAdminParameters),
    responses(
        (
            status = 200, description = "Envoy's response.",
            content((String = "text/plain"), (Object = "application/json"))
        ),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 405, description = "The proxy is not run by `torii dp run`."),
        (status = 413, description = "The response is too large."),
        (status = 502, description = "The zone or Envoy did not respond."),
    ),
)]
async fn ingress_admin(
    source: Extension<ProxyQueries>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let mesh = ZoneIngress::DESCRIPTOR.name.to_owned();
    run_query(source, subject(mesh, name, &request)?, &request).await
}

/// Returns the live statistics of a ZoneEgress's Envoy or, at `/clusters`, its clusters.
#[utoipa::path(
    get, path = "/zoneegresses/{name}/stats", operation_id = "getZoneEgressStats", tag = "Proxies",
    params(ZoneParameter, EnvoyAdminParameters),
    responses(
        (
            status = 200, description = "Envoy's response.",
            content((String = "text/plain"), (Object = "application/json"))
        ),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 405, description = "The proxy is not run by `torii dp run`."),
        (status = 413, description = "The response is too large."),
        (status = 502, description = "The zone or Envoy did not respond."),
    ),
)]
async fn egress_admin(
    source: Extension<ProxyQueries>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let mesh = ZoneEgress::DESCRIPTOR.name.to_owned();
    run_query(source, subject(mesh, name, &request)?, &request).await
}

/// Returns the query for a request. A zone ingress or egress uses its kind as `mesh`.
fn subject(mesh: String, name: String, request: &AuthenticatedRequest) -> Result<Subject, Problem> {
    let filter = request.parameter("filter").unwrap_or_default();
    if filter.len() > MAX_FILTER_BYTES {
        let reason = format!("must be at most {MAX_FILTER_BYTES} bytes long");
        return Err(Problem::invalid_field(title::REQUEST, "filter", reason));
    }
    let page = if request.uri.path().ends_with("/clusters") {
        AdminPage::Clusters
    } else {
        AdminPage::Stats
    };
    let request = Some(AdminRequest {
        page: page.into(),
        json: request.parameter("format") == Some("json"),
        used_only: request.parameter("usedonly") != Some("false"),
        filter: filter.to_owned(),
        include_eds: false,
        ..AdminRequest::default()
    });
    Ok(Subject::Admin(AdminQuery {
        mesh,
        name,
        request,
    }))
}
