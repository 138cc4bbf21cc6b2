//! Config dump and explain endpoints for proxies.
//!
//! The proxy's zone computes the response. The global control plane serves the same routes and
//! forwards each query to the zone.

use std::fmt;
use std::sync::Arc;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::Query;
use axum::response::Response;
use futures::future::BoxFuture;
use torii_api_types::explain::{ExplainRequest, Explanation, OutboundExplanation, OutboundQuery};
use torii_api_types::gateway_routes::{GatewayRouteList, RouteListParameters};
use torii_api_types::parameters::{ConfigDumpParameter, ZoneParameter};
use torii_api_types::proxy_config::{EnvoyConfigDump, ProxyConfig, ProxyConfigByType};
use torii_audit::{EventKind, note};
use torii_auth::{AccessVerb, Action, PermissionDenied, Permissions, Target};
use torii_resource::kinds::{ZoneEgress, ZoneIngress};
use torii_resource::{Access, Kind as _};
use torii_status_proto::status::v1::query::Subject;
use torii_status_proto::status::v1::{AdminPage, AdminRequest};
use torii_status_proto::status::v1::{ConfigForm, ConfigQuery, RoutesQuery};
use utoipa_axum::routes;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::batch::change_plan;
use crate::server::json;
use crate::server::path::UrlPath;
use crate::server::problem::Problem;
use crate::server::routes::Routes;

/// Maximum size of an explain request in bytes. Envoy rejects requests with more than 60 KiB of
/// headers.
const MAX_BODY_BYTES: usize = 64 << 10;

/// Handles proxy queries, either locally or by forwarding them.
pub trait ProxyQuerySource: Clone + Send + Sync + 'static {
    /// Runs a query. `zone` selects the zone if several could have the proxy.
    fn query(
        &self,
        subject: Subject,
        zone: Option<&str>,
    ) -> impl Future<Output = Result<Response, Problem>> + Send;
}

type ErasedQuery =
    dyn Fn(Subject, Option<String>) -> BoxFuture<'static, Result<Response, Problem>> + Send + Sync;

/// Request extension through which handlers run queries.
#[derive(Clone)]
pub struct ProxyQueries(Arc<ErasedQuery>);

impl ProxyQueries {
    /// Sends all queries to `source`.
    pub fn new(source: impl ProxyQuerySource) -> Self {
        Self(Arc::new(move |subject, zone| {
            let source = source.clone();
            Box::pin(async move { source.query(subject, zone.as_deref()).await })
        }))
    }
}

impl fmt::Debug for ProxyQueries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProxyQueries")
    }
}

/// Returns the routes. Their handlers require the extensions [`ProxyQueries`] and
/// [`Planner`](crate::Planner).
pub fn routes() -> Routes {
    const READ: Action = Action::ReadProxyConfig;
    Routes::new()
        .route(Action::ReadScopedStatus, || {
            routes!(explain_gateway_request)
        })
        .route(Action::ReadResource(Access::Open), || {
            routes!(change_plan::plan)
        })
        .route(READ, || routes!(explain_client_request))
        .route(READ, || routes!(config_by_name))
        .route(READ, || routes!(list_routes))
        .route(READ, || routes!(config_by_type))
        .route(READ, || routes!(dataplane_dump))
        .route(READ, || routes!(ingress_dump))
        .route(READ, || routes!(egress_dump))
        .merge(super::envoy_admin::routes())
}

/// Explains how a gateway would handle a request.
///
/// The method is POST, because the headers of that request must not appear in a URL.
#[utoipa::path(
    post, path = "/torii/explain", operation_id = "explainGatewayRequest", tag = "Proxies",
    params(ZoneParameter),
    request_body = ExplainRequest,
    responses(
        (status = 200, description = "The explanation.", body = Explanation),
        (status = 404, description = "No proxy matches."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn explain_gateway_request(
    source: Extension<ProxyQueries>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = Subject::GatewayRequest(limited_body(&request)?);
    let permissions = request.permissions();
    let filter = authorize(&permissions, &subject)
        .err()
        .and_then(|_| request.api.report_filter(&request.identity));
    let zone = request.parameter("zone");
    let response = source.0.0(subject, zone.map(str::to_owned)).await;
    let Some(filter) = filter else {
        return response;
    };
    let denied = || {
        let hint = "requires a rule that allows access READ for the route that handles it, or VIEW_CONFIG_DUMP";
        Problem::from(permissions.denied("explain this request", hint))
    };
    // A 404 would tell the caller which proxies exist.
    let response = response.map_err(|problem| {
        if problem.status == 404 {
            denied()
        } else {
            problem
        }
    })?;
    let (head, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let mut explanation: Explanation = serde_json::from_slice(&body).unwrap_or_default();
    if !filter.explanation(&mut explanation, zone.unwrap_or_default()) {
        return Err(denied());
    }
    Ok(json::response(head.status, &explanation))
}

/// Explains how a sidecar would handle an application's outbound request.
#[utoipa::path(
    post, path = "/torii/explain/client", operation_id = "explainClientRequest", tag = "Proxies",
    params(ZoneParameter),
    request_body = OutboundQuery,
    responses(
        (status = 200, description = "The explanation.", body = OutboundExplanation),
        (status = 404, description = "No proxy matches."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn explain_client_request(
    source: Extension<ProxyQueries>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = Subject::ClientRequest(limited_body(&request)?);
    run_query(source, subject, &request).await
}

/// Returns a proxy's desired Envoy configuration in the format of `torii inspect proxy`.
///
/// For a zone ingress or egress, `mesh` is `ZoneIngress` or `ZoneEgress`.
#[utoipa::path(
    get,
    path = "/torii/proxies/{mesh}/{name}/config",
    operation_id = "getProxyConfig",
    tag = "Proxies",
    params(ZoneParameter),
    responses(
        (status = 200, description = "The configuration.", body = ProxyConfig),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn config_by_name(
    source: Extension<ProxyQueries>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = config_subject(mesh, name, ConfigForm::ByName);
    run_query(source, subject, &request).await
}

/// Lists the routes of a builtin gateway in match order, with their policies and backends.
#[utoipa::path(
    get,
    path = "/torii/proxies/{mesh}/{name}/routes",
    operation_id = "listGatewayRoutes",
    tag = "Proxies",
    params(ZoneParameter, RouteListParameters),
    responses(
        (status = 200, description = "A page of routes.", body = GatewayRouteList),
        (status = 404, description = "The proxy does not exist or is not a builtin gateway."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn list_routes(
    source: Extension<ProxyQueries>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let Query(page) = Query::<RouteListParameters>::try_from_uri(&request.uri)
        .map_err(|error| Problem::bad_request(error.body_text()))?;
    let subject = Subject::Routes(RoutesQuery {
        mesh,
        name,
        offset: page.offset.unwrap_or(0),
        size: page.size.unwrap_or(50),
        search: page.search.unwrap_or_default(),
    });
    run_query(source, subject, &request).await
}

/// Returns a Dataplane's desired Envoy configuration by type and name (control-plane-api §9.3).
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/_config",
    operation_id = "getDataplaneConfig",
    tag = "Proxies",
    params(ZoneParameter),
    responses(
        (status = 200, description = "The configuration.", body = ProxyConfigByType),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn config_by_type(
    source: Extension<ProxyQueries>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    if request.parameter("shadow") == Some("true") {
        let reason =
            "shadow policies cannot be previewed; use `torii translate` without their label";
        return Err(Problem::bad_request(reason));
    }
    let subject = config_subject(mesh, name, ConfigForm::ByType);
    run_query(source, subject, &request).await
}

/// Returns the live `/config_dump` of a Dataplane's Envoy, with private keys masked.
///
/// For a proxy that `torii dp run` does not run, returns the desired configuration in the same
/// format, without a bootstrap (control-plane-api §9.2).
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/xds",
    operation_id = "getDataplaneConfigDump",
    tag = "Proxies",
    params(ZoneParameter, ConfigDumpParameter),
    responses(
        (status = 200, description = "The configuration.", body = EnvoyConfigDump),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn dataplane_dump(
    source: Extension<ProxyQueries>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let subject = config_subject(mesh, name, dump_form(&request));
    run_query(source, subject, &request).await
}

/// Returns the `/config_dump` of a ZoneIngress's Envoy, as for a Dataplane.
#[utoipa::path(
    get,
    path = "/zoneingresses/{name}/xds",
    operation_id = "getZoneIngressConfigDump",
    tag = "Proxies",
    params(ZoneParameter, ConfigDumpParameter),
    responses(
        (status = 200, description = "The configuration.", body = EnvoyConfigDump),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn ingress_dump(
    source: Extension<ProxyQueries>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let kind = ZoneIngress::DESCRIPTOR.name.to_owned();
    let subject = config_subject(kind, name, dump_form(&request));
    run_query(source, subject, &request).await
}

/// Returns the `/config_dump` of a ZoneEgress's Envoy, as for a Dataplane.
#[utoipa::path(
    get,
    path = "/zoneegresses/{name}/xds",
    operation_id = "getZoneEgressConfigDump",
    tag = "Proxies",
    params(ZoneParameter, ConfigDumpParameter),
    responses(
        (status = 200, description = "The configuration.", body = EnvoyConfigDump),
        (status = 404, description = "The proxy does not exist or is not connected."),
        (status = 502, description = "The zone of the proxy is unreachable."),
    ),
)]
async fn egress_dump(
    source: Extension<ProxyQueries>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let kind = ZoneEgress::DESCRIPTOR.name.to_owned();
    let subject = config_subject(kind, name, dump_form(&request));
    run_query(source, subject, &request).await
}

fn dump_form(request: &AuthenticatedRequest) -> ConfigForm {
    match request.parameter("include_eds") {
        Some("true") => ConfigForm::DumpWithEndpoints,
        _ => ConfigForm::Dump,
    }
}

/// Returns a query for a proxy's configuration. A zone ingress or egress uses its kind as `mesh`.
fn config_subject(mesh: String, name: String, form: ConfigForm) -> Subject {
    Subject::Config(ConfigQuery {
        mesh,
        name,
        form: form.into(),
    })
}

pub(super) async fn run_query(
    Extension(queries): Extension<ProxyQueries>,
    subject: Subject,
    request: &AuthenticatedRequest,
) -> Result<Response, Problem> {
    authorize(&request.permissions(), &subject)?;
    if matches!(subject, Subject::Config(_)) {
        note::kind(EventKind::ProxyConfigRead);
    }
    queries.0(subject, request.parameter("zone").map(str::to_owned)).await
}

fn authorize(permissions: &Permissions, subject: &Subject) -> Result<(), PermissionDenied> {
    let (verb, mesh) = match subject {
        Subject::Config(query) => (AccessVerb::ViewConfigDump, Some(&query.mesh)),
        Subject::Routes(query) => (AccessVerb::ViewConfigDump, Some(&query.mesh)),
        Subject::Admin(query) => match query.request.as_ref().map(AdminRequest::page) {
            Some(AdminPage::Stats) => (AccessVerb::ViewStats, Some(&query.mesh)),
            Some(AdminPage::Clusters) => (AccessVerb::ViewClusters, Some(&query.mesh)),
            _ => (AccessVerb::ViewConfigDump, Some(&query.mesh)),
        },
        _ => (AccessVerb::ViewConfigDump, None),
    };
    let mut target = Target::other();
    target.mesh = Some(mesh.map_or("*", String::as_str));
    permissions.require(verb, &target, "inspect this proxy")
}

fn limited_body(request: &AuthenticatedRequest) -> Result<Vec<u8>, Problem> {
    if request.body.len() > MAX_BODY_BYTES {
        Err(Problem::too_large(MAX_BODY_BYTES))
    } else {
        Ok(request.body.to_vec())
    }
}
