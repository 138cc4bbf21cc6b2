//! Routes of the overviews and insights (control-plane-api §6).

use std::sync::Arc;

use axum::Extension;
use axum::response::Response;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use torii_api_types::inspect::{
    DataplaneOverview, MeshInsight, ServiceInsight, ZoneEgressOverview, ZoneIngressOverview,
    ZoneOverview,
};
use torii_api_types::parameters::{ConsistencyParameter, DataplaneParameters, ListParameters};
use torii_api_types::resources::ResourceList;
use torii_auth::Action;
use torii_resource::kinds::{Dataplane, Mesh, ZoneEgress, ZoneIngress};
use torii_resource::{Kind as _, Resource, ResourceKey};
use utoipa_axum::routes;

use super::{InsightSource, InspectContext, document, mesh, proxy, service, zone};
use crate::authn::request::AuthenticatedRequest;
use crate::resources::pagination::ListQuery;
use crate::resources::plan::require_mesh;
use crate::resources::read::{next_url, with_revision};
use crate::server::json;
use crate::server::path::UrlPath;
use crate::server::problem::{Problem, title};
use crate::server::routes::Routes;

/// Returns the routes. The paths with `+insights` are those of older Kuma versions.
pub(super) fn routes() -> Routes {
    const READ: Action = Action::ReadStatus;
    Routes::new()
        .route(READ, || routes!(list_dataplanes))
        .also_at("/dataplanes/_overview", "listAllDataplaneOverviews")
        .also_at("/dataplanes+insights", "listAllDataplaneOverviewsLegacy")
        .also_at(
            "/meshes/{mesh}/dataplanes+insights",
            "listDataplaneOverviewsLegacy",
        )
        .route(READ, || routes!(get_dataplane))
        .also_at(
            "/meshes/{mesh}/dataplanes+insights/{name}",
            "getDataplaneOverviewLegacy",
        )
        .route(READ, || routes!(list_zones))
        .also_at("/zones+insights", "listZoneOverviewsLegacy")
        .route(READ, || routes!(get_zone))
        .also_at("/zones+insights/{name}", "getZoneOverviewLegacy")
        .route(READ, || routes!(list_ingresses))
        .also_at("/zoneingresses+insights", "listZoneIngressOverviewsLegacy")
        .route(READ, || routes!(list_egresses))
        .also_at("/zoneegressoverviews", "listZoneEgressOverviewsLegacy")
        .route(READ, || routes!(list_meshes))
        .route(READ, || routes!(get_mesh))
        .route(READ, || routes!(list_services))
        .also_at("/service-insights", "listAllServiceInsights")
        .route(READ, || routes!(get_service))
}

/// Path parameters of a list. `mesh` is empty in a list of all meshes.
#[derive(Deserialize)]
struct OptionalMesh {
    #[serde(default)]
    mesh: String,
}

fn unpaged_list<T: Serialize>(context: &InspectContext, items: Vec<T>) -> Response {
    let list = ResourceList {
        total: items.len(),
        items,
        next: None,
    };
    with_revision(
        json::response(StatusCode::OK, &list),
        context.view.revision(),
    )
}

fn find_resource(context: &InspectContext, key: &ResourceKey) -> Result<Arc<Resource>, Problem> {
    require_mesh(&context.view, &key.mesh)?;
    let resource = context.view.get(key).cloned();
    resource.ok_or_else(|| Problem::not_found(title::RETRIEVE))
}

/// Lists Dataplanes with their connection state.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/_overview",
    operation_id = "listDataplaneOverviews",
    tag = "Inspection",
    params(ListParameters, DataplaneParameters, ConsistencyParameter),
    responses(
        (status = 200, description = "One page of overviews.", body = ResourceList<DataplaneOverview>),
        (status = 404, description = "The mesh does not exist."),
    ),
)]
async fn list_dataplanes(
    Extension(source): Extension<InsightSource>,
    UrlPath(OptionalMesh { mesh }): UrlPath<OptionalMesh>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let kind = &Dataplane::DESCRIPTOR;
    let query = ListQuery::parse(&request.query, kind, request.uri.path())?;
    let page = if mesh.is_empty() {
        query.page(context.view.list(kind.name).map(Arc::as_ref))
    } else {
        require_mesh(&context.view, &mesh)?;
        query.page(context.view.list_in(kind.name, &mesh).map(Arc::as_ref))
    };
    let proxies = proxy::Proxies::new(&context.zones);
    let items = page
        .items
        .into_iter()
        .map(|resource| proxies.overview(resource, &context.local_zone));
    let list = ResourceList {
        total: page.total,
        items: items.collect(),
        next: page.next.map(|offset| next_url(&request, offset)),
    };
    Ok(with_revision(
        json::response(StatusCode::OK, &list),
        context.view.revision(),
    ))
}

/// Returns a Dataplane with its connection state.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/_overview",
    operation_id = "getDataplaneOverview",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The overview.", body = DataplaneOverview),
        (status = 404, description = "The Dataplane or its mesh does not exist."),
    ),
)]
async fn get_dataplane(
    Extension(source): Extension<InsightSource>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let resource = find_resource(&context, &ResourceKey::of::<Dataplane>(&mesh, &name))?;
    let proxies = proxy::Proxies::new(&context.zones);
    let document = proxies.overview(&resource, &context.local_zone);
    Ok(json::response(StatusCode::OK, &document))
}

/// Lists zones with their connection state.
#[utoipa::path(
    get, path = "/zones/_overview", operation_id = "listZoneOverviews", tag = "Inspection",
    params(ConsistencyParameter),
    responses((status = 200, description = "All overviews.", body = ResourceList<ZoneOverview>)),
)]
async fn list_zones(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let items = context
        .zones
        .iter()
        .map(|zone| zone::overview(&context.view, zone));
    Ok(unpaged_list(&context, items.collect()))
}

/// Returns a zone with its connection state.
#[utoipa::path(
    get, path = "/zones/{name}/_overview", operation_id = "getZoneOverview", tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The overview.", body = ZoneOverview),
        (status = 404, description = "The zone is unknown."),
    ),
)]
async fn get_zone(
    Extension(source): Extension<InsightSource>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let zone = context
        .zones
        .iter()
        .find(|zone| zone.name == name)
        .ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let document = zone::overview(&context.view, zone);
    Ok(json::response(StatusCode::OK, &document))
}

/// Lists ZoneIngresses with their connection state.
#[utoipa::path(
    get,
    path = "/zoneingresses/_overview",
    operation_id = "listZoneIngressOverviews",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "All overviews.", body = ResourceList<ZoneIngressOverview>),
    ),
)]
async fn list_ingresses(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let items = context
        .view
        .list(ZoneIngress::DESCRIPTOR.name)
        .map(|resource| {
            let (metadata, zone_ingress) = document::overview(resource);
            let zone_ingress_insight = proxies.insight(resource, &context.local_zone);
            ZoneIngressOverview {
                metadata,
                zone_ingress,
                zone_ingress_insight,
            }
        });
    Ok(unpaged_list(&context, items.collect()))
}

/// Lists ZoneEgresses with their connection state.
#[utoipa::path(
    get,
    path = "/zoneegresses/_overview",
    operation_id = "listZoneEgressOverviews",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "All overviews.", body = ResourceList<ZoneEgressOverview>),
    ),
)]
async fn list_egresses(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let items = context
        .view
        .list(ZoneEgress::DESCRIPTOR.name)
        .map(|resource| {
            let (metadata, zone_egress) = document::overview(resource);
            let zone_egress_insight = proxies.insight(resource, &context.local_zone);
            ZoneEgressOverview {
                metadata,
                zone_egress,
                zone_egress_insight,
            }
        });
    Ok(unpaged_list(&context, items.collect()))
}

/// Lists the resource counts and proxy health of all meshes.
#[utoipa::path(
    get, path = "/mesh-insights", operation_id = "listMeshInsights", tag = "Inspection",
    params(ConsistencyParameter),
    responses((status = 200, description = "All insights.", body = ResourceList<MeshInsight>)),
)]
async fn list_meshes(
    Extension(source): Extension<InsightSource>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let meshes = context.view.list(Mesh::DESCRIPTOR.name);
    let items = meshes.map(|mesh| mesh::insight(&context, &proxies, mesh));
    Ok(unpaged_list(&context, items.collect()))
}

/// Returns the resource counts and proxy health of a mesh.
#[utoipa::path(
    get, path = "/mesh-insights/{name}", operation_id = "getMeshInsight", tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The insight.", body = MeshInsight),
        (status = 404, description = "The mesh does not exist."),
    ),
)]
async fn get_mesh(
    Extension(source): Extension<InsightSource>,
    UrlPath(name): UrlPath<String>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let mesh = find_resource(&context, &ResourceKey::of::<Mesh>("", &name))?;
    let proxies = proxy::Proxies::new(&context.zones);
    let document = mesh::insight(&context, &proxies, &mesh);
    Ok(json::response(StatusCode::OK, &document))
}

/// Lists services with the health of their proxies.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/service-insights",
    operation_id = "listServiceInsights",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "All insights.", body = ResourceList<ServiceInsight>),
        (status = 404, description = "The mesh does not exist."),
    ),
)]
async fn list_services(
    Extension(source): Extension<InsightSource>,
    UrlPath(OptionalMesh { mesh }): UrlPath<OptionalMesh>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let proxies = proxy::Proxies::new(&context.zones);
    let items = if mesh.is_empty() {
        let meshes = context.view.list(Mesh::DESCRIPTOR.name);
        let all = meshes.flat_map(|mesh| service::insights(&context, &proxies, mesh));
        all.collect()
    } else {
        let mesh = find_resource(&context, &ResourceKey::of::<Mesh>("", &mesh))?;
        service::insights(&context, &proxies, &mesh)
    };
    Ok(unpaged_list(&context, items))
}

/// Returns a service with the health of its proxies.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/service-insights/{name}",
    operation_id = "getServiceInsight",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The insight.", body = ServiceInsight),
        (status = 404, description = "The service or its mesh does not exist."),
    ),
)]
async fn get_service(
    Extension(source): Extension<InsightSource>,
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let context = InspectContext::load(&request, &source).await?;
    let mesh = find_resource(&context, &ResourceKey::of::<Mesh>("", &mesh))?;
    let proxies = proxy::Proxies::new(&context.zones);
    let insight = service::insights(&context, &proxies, &mesh)
        .into_iter()
        .find(|insight| insight.metadata.name == name)
        .ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    Ok(json::response(StatusCode::OK, &insight))
}
