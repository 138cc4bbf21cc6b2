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
mod policies;
mod proxy;
pub mod proxy_query;
mod service;
mod tables;
mod zone;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use axum::Extension;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::get;
use http::{Method, StatusCode};
use serde::Serialize;
use serde_json::Value;
use torii_auth::Action;
use torii_resource::kinds::{
    Dataplane, Mesh, MeshGateway, MeshGatewayRoute, ZoneEgress, ZoneIngress,
};
use torii_resource::{Kind as _, Mode, Resource, ResourceKey, Scope, registry};
use torii_runtime::blocking_pool;
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::pagination::ListQuery;
use crate::resources::plan::require_mesh;
use crate::resources::read::{current_view, with_revision};
use crate::server::problem::{Problem, title};
use crate::server::routes::Routes;
use crate::{authn::authz, resources::read, server::json};

use policies::Policies;
use torii_api_types::status;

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
    const READ: [(Method, Action); 1] = [(Method::GET, Action::ReadStatus)];
    Routes::new()
        .route("/dataplanes/_overview", READ, get(list_dataplanes))
        .route("/dataplanes+insights", READ, get(list_dataplanes))
        .route(
            "/meshes/{mesh}/dataplanes/_overview",
            READ,
            get(list_dataplanes),
        )
        .route(
            "/meshes/{mesh}/dataplanes+insights",
            READ,
            get(list_dataplanes),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/_overview",
            READ,
            get(get_dataplane_overview),
        )
        .route(
            "/meshes/{mesh}/dataplanes+insights/{name}",
            READ,
            get(get_dataplane_overview),
        )
        .route("/zones/_overview", READ, get(list_zones))
        .route("/zones+insights", READ, get(list_zones))
        .route("/zones/{name}/_overview", READ, get(get_zone))
        .route("/zones+insights/{name}", READ, get(get_zone))
        .route("/zoneingresses/_overview", READ, get(list_ingresses))
        .route("/zoneingresses+insights", READ, get(list_ingresses))
        .route("/zoneegresses/_overview", READ, get(list_egresses))
        .route("/zoneegressoverviews", READ, get(list_egresses))
        .route("/mesh-insights", READ, get(list_meshes))
        .route("/mesh-insights/{name}", READ, get(get_mesh))
        .route("/service-insights", READ, get(list_services))
        .route("/meshes/{mesh}/service-insights", READ, get(list_services))
        .route(
            "/meshes/{mesh}/service-insights/{name}",
            READ,
            get(get_service),
        )
        .route(
            "/meshes/{mesh}/meshgateways/{name}/dataplanes",
            READ,
            get(gateway_dataplanes),
        )
        .route(
            "/meshes/{mesh}/{kind}/{name}/dataplanes",
            READ,
            get(policy_dataplanes),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/policies",
            READ,
            get(dataplane_policies),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/rules",
            READ,
            get(dataplane_rules),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/stats",
            READ_CONFIG,
            get(dataplane_admin),
        )
        .route(
            "/meshes/{mesh}/dataplanes/{name}/clusters",
            READ_CONFIG,
            get(dataplane_admin),
        )
        .route(
            "/zoneingresses/{name}/stats",
            READ_CONFIG,
            get(zone_proxy_admin::<ZoneIngress>),
        )
        .route(
            "/zoneingresses/{name}/clusters",
            READ_CONFIG,
            get(zone_proxy_admin::<ZoneIngress>),
        )
        .route(
            "/zoneegresses/{name}/stats",
            READ_CONFIG,
            get(zone_proxy_admin::<ZoneEgress>),
        )
        .route(
            "/zoneegresses/{name}/clusters",
            READ_CONFIG,
            get(zone_proxy_admin::<ZoneEgress>),
        )
}

const READ_CONFIG: [(Method, Action); 1] = [(Method::GET, Action::ReadProxyConfig)];

async fn dataplane_admin(
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reject_admin_request(
        &request,
        path_param(&params, "name"),
        path_param(&params, "mesh"),
    )
}

async fn zone_proxy_admin<K: torii_resource::Kind>(
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reject_admin_request(&request, &name, K::DESCRIPTOR.name)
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

#[derive(Serialize)]
struct OverviewList {
    total: usize,
    items: Vec<Value>,
    next: Option<String>,
}

/// Builds the response for a list or one page of it.
fn list_response(
    request: &AuthenticatedRequest,
    view: &View,
    total: usize,
    items: Vec<Value>,
    next: Option<usize>,
) -> Response {
    let next = next.map(|offset| read::next_url(request, offset));
    let list = OverviewList { total, items, next };
    with_revision(json::response(StatusCode::OK, &list), view.revision())
}

fn unpaged_list_response(
    request: &AuthenticatedRequest,
    view: &View,
    items: Vec<Value>,
) -> Response {
    list_response(request, view, items.len(), items, None)
}

type PathParams = Path<BTreeMap<String, String>>;

fn path_param<'a>(params: &'a PathParams, name: &str) -> &'a str {
    params.get(name).map_or("", String::as_str)
}

fn find_resource(context: &InspectContext, key: &ResourceKey) -> Result<Arc<Resource>, Problem> {
    require_mesh(&context.view, &key.mesh)?;
    let resource = context.view.get(key).cloned();
    resource.ok_or_else(|| Problem::not_found(title::RETRIEVE))
}

async fn list_dataplanes(
    Extension(source): Extension<InsightSource>,
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let kind = &Dataplane::DESCRIPTOR;
    let mesh = path_param(&params, "mesh");
    let query = ListQuery::parse(&request.query, kind, request.uri.path())?;
    let page = if mesh.is_empty() {
        query.page(context.view.list(kind.name).map(Arc::as_ref))
    } else {
        require_mesh(&context.view, mesh)?;
        query.page(context.view.list_in(kind.name, mesh).map(Arc::as_ref))
    };
    let proxies = proxy::Proxies::new(&context.zones);
    let items = page.items.into_iter();
    let items = items.map(|resource| proxies.overview(resource, &context.local_zone));
    Ok(list_response(
        &request,
        &context.view,
        page.total,
        items.collect(),
        page.next,
    ))
}

async fn get_dataplane_overview(
    Extension(source): Extension<InsightSource>,
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let key =
        ResourceKey::of::<Dataplane>(path_param(&params, "mesh"), path_param(&params, "name"));
    let resource = find_resource(&context, &key)?;
    let proxies = proxy::Proxies::new(&context.zones);
    let document = proxies.overview(&resource, &context.local_zone);
    Ok(json::response(StatusCode::OK, &document))
}

async fn list_zones(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let items = context.zones.iter();
    let items = items.map(|zone| zone::overview(&context.view, zone));
    Ok(unpaged_list_response(
        &request,
        &context.view,
        items.collect(),
    ))
}

async fn get_zone(
    Extension(source): Extension<InsightSource>,
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let zone = context.zones.iter().find(|zone| zone.name == name);
    let zone = zone.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let document = zone::overview(&context.view, zone);
    Ok(json::response(StatusCode::OK, &document))
}

async fn list_ingresses(
    source: Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    list_zone_proxies::<ZoneIngress>(&request, &source, "zoneIngress").await
}

async fn list_egresses(
    source: Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    list_zone_proxies::<ZoneEgress>(&request, &source, "zoneEgress").await
}

/// Lists zone ingresses or egresses. Kuma zones do not report the status of theirs.
async fn list_zone_proxies<K: torii_resource::Kind>(
    request: &AuthenticatedRequest,
    source: &InsightSource,
    field: &str,
) -> Result<Response, Problem> {
    let context = InspectContext::load(request, source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let resources = context.view.list(K::DESCRIPTOR.name);
    let items = resources.map(|resource| proxies.overview_as(field, resource, &context.local_zone));
    Ok(unpaged_list_response(
        request,
        &context.view,
        items.collect(),
    ))
}

async fn list_meshes(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let meshes = context.view.list(Mesh::DESCRIPTOR.name);
    let items = meshes.map(|mesh| mesh::insight(&context, &proxies, mesh));
    Ok(unpaged_list_response(
        &request,
        &context.view,
        items.collect(),
    ))
}

async fn get_mesh(
    Extension(source): Extension<InsightSource>,
    Path(name): Path<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let mesh = find_resource(&context, &ResourceKey::of::<Mesh>("", &name))?;
    let proxies = proxy::Proxies::new(&context.zones);
    let document = mesh::insight(&context, &proxies, &mesh);
    Ok(json::response(StatusCode::OK, &document))
}

async fn list_services(
    Extension(source): Extension<InsightSource>,
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let mesh = path_param(&params, "mesh");
    let items = if mesh.is_empty() {
        let meshes = context.view.list(Mesh::DESCRIPTOR.name);
        let all = meshes.flat_map(|mesh| service::insights(&context, &proxies, mesh));
        all.collect()
    } else {
        let mesh = find_resource(&context, &ResourceKey::of::<Mesh>("", mesh))?;
        service::insights(&context, &proxies, &mesh)
    };
    Ok(unpaged_list_response(&request, &context.view, items))
}

async fn get_service(
    Extension(source): Extension<InsightSource>,
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let mesh = find_resource(
        &context,
        &ResourceKey::of::<Mesh>("", path_param(&params, "mesh")),
    )?;
    let proxies = proxy::Proxies::new(&context.zones);
    let mut insights = service::insights(&context, &proxies, &mesh).into_iter();
    let insight = insights.find(|insight| insight["name"] == path_param(&params, "name"));
    let insight = insight.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    Ok(json::response(StatusCode::OK, &insight))
}

/// Lists the proxies that a policy applies to.
async fn policy_dataplanes(
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let kind = registry::by_plural(path_param(&params, "kind"));
    let kind = kind.filter(|kind| kind.descriptor.scope == Scope::Mesh);
    let kind = kind.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    authz::check_read(&request.identity, &kind.descriptor)?;
    let view = current_view(&request).await?;
    let (mesh, name) = (path_param(&params, "mesh"), path_param(&params, "name"));
    require_mesh(&view, mesh)?;
    let key = ResourceKey::new(kind.descriptor.name, mesh, name);
    if view.get(&key).is_none() {
        return Err(Problem::not_found(title::RETRIEVE));
    }
    let scan = move || {
        let policies = Policies::for_mesh(&view, &key.mesh);
        match key.kind.as_str() == MeshGatewayRoute::DESCRIPTOR.name {
            true => policies.route_proxies(&key.name),
            false => policies.matched_proxies(&key),
        }
    };
    Ok(json::response(
        StatusCode::OK,
        &on_blocking_pool(scan).await?,
    ))
}

/// Lists the policies that apply to a proxy.
async fn dataplane_policies(
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let dataplane = find_dataplane(&view, &params)?;
    let scan = move || Policies::for_mesh(&view, &dataplane.key.mesh).for_proxy(&dataplane);
    Ok(json::response(
        StatusCode::OK,
        &on_blocking_pool(scan).await?,
    ))
}

/// Returns an empty rule list, because Kuma's `targetRef` policies have no effect in Torii.
/// `kumactl` 2.4 requests it together with the policies.
async fn dataplane_rules(
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    find_dataplane(&current_view(&request).await?, &params)?;
    let items: [Value; 0] = [];
    let document = serde_json::json!({"total": 0, "items": items});
    Ok(json::response(StatusCode::OK, &document))
}

fn find_dataplane(view: &View, params: &PathParams) -> Result<Arc<Resource>, Problem> {
    let key = ResourceKey::of::<Dataplane>(path_param(params, "mesh"), path_param(params, "name"));
    require_mesh(view, &key.mesh)?;
    let dataplane = view.get(&key).cloned();
    dataplane.ok_or_else(|| Problem::not_found("Could not get MatchedPolicies"))
}

/// Runs a scan of a whole mesh on the blocking pool.
async fn on_blocking_pool(scan: impl FnOnce() -> Value + Send + 'static) -> Result<Value, Problem> {
    Ok(blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, scan).await?)
}

/// Lists the Dataplanes that serve a MeshGateway.
async fn gateway_dataplanes(
    params: PathParams,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let key =
        ResourceKey::of::<MeshGateway>(path_param(&params, "mesh"), path_param(&params, "name"));
    require_mesh(&view, &key.mesh)?;
    if view.get(&key).is_none() {
        return Err(Problem::not_found("Could not find MeshGateway"));
    }
    let items: Vec<Value> = proxy::dataplanes_using_gateway(&view, &key)
        .map(|proxy| serde_json::json!({"dataplane": {"mesh": proxy.mesh, "name": proxy.name}}))
        .collect();
    let document = serde_json::json!({"total": items.len(), "items": items});
    Ok(json::response(StatusCode::OK, &document))
}
