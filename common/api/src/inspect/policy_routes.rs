//! Routes that show which policies apply to which proxies (control-plane-api §9.1).

use std::sync::Arc;

use axum::response::Response;
use http::StatusCode;
use serde::Serialize;
use torii_api_types::inspect::ResourceMetadata;
use torii_api_types::inspect::policies::{
    DataplanePolicies, DataplaneRules, MatchedDataplanes, PolicyValue,
};
use torii_api_types::parameters::ConsistencyParameter;
use torii_api_types::resources::ResourceList;
use torii_auth::{AccessVerb, Action, Target};
use torii_resource::kinds::{Dataplane, MeshGateway};
use torii_resource::{Resource, ResourceKey, Scope, registry};
use torii_runtime::blocking_pool;
use torii_store::View;
use utoipa_axum::routes;

use super::policies::{Policies, matched};
use super::{document, local_zone, proxy};
use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::require_mesh;
use crate::resources::read::current_view;
use crate::server::json;
use crate::server::path::UrlPath;
use crate::server::problem::{Problem, title};
use crate::server::routes::Routes;

pub(super) fn routes() -> Routes {
    Routes::new()
        .route(Action::ReadStatus, || routes!(gateway_dataplanes))
        .route(Action::ReadStatus, || routes!(policy_dataplanes))
        .route(Action::ReadStatus, || routes!(policy_dataplane_names))
        // `kumactl inspect --new-api` spells the path with a hyphen (targetref §6.2).
        .also_at(
            "/meshes/{mesh}/{kind}/{name}/-resources/dataplanes",
            "listPolicyDataplaneNamesForKumactl",
        )
        .route(Action::ReadProxyConfig, || routes!(policy_values))
        .route(Action::ReadStatus, || routes!(dataplane_policies))
        .route(Action::ReadStatus, || routes!(dataplane_rules))
}

/// Lists the Dataplanes that serve a MeshGateway.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/meshgateways/{name}/dataplanes",
    operation_id = "listMeshGatewayDataplanes",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The Dataplanes.", body = MatchedDataplanes),
        (status = 404, description = "The MeshGateway or its mesh does not exist."),
    ),
)]
async fn gateway_dataplanes(
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let key = ResourceKey::of::<MeshGateway>(&mesh, &name);
    require_mesh(&view, &key.mesh)?;
    if view.get(&key).is_none() {
        return Err(Problem::not_found("Could not find MeshGateway"));
    }
    let dataplanes = proxy::dataplanes_using_gateway(&view, &key);
    let document: MatchedDataplanes = dataplanes.map(matched).collect();
    Ok(json::response(StatusCode::OK, &document))
}

/// Lists the Dataplanes that a policy or route applies to.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/{kind}/{name}/dataplanes",
    operation_id = "listPolicyDataplanes",
    tag = "Inspection",
    params(
        ("kind" = String, Path, description = "Plural of the kind, such as `retries`."),
        ConsistencyParameter,
    ),
    responses(
        (status = 200, description = "The Dataplanes.", body = MatchedDataplanes),
        (status = 404, description = "The kind, the policy or its mesh does not exist."),
    ),
)]
async fn policy_dataplanes(
    UrlPath((mesh, kind, name)): UrlPath<(String, String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let (view, key) = find_policy(&request, &mesh, &kind, &name).await?;
    let zone = local_zone(&request);
    scan_mesh(move || Policies::for_mesh(&view, &mesh, &zone).matched_proxies(&key)).await
}

/// Lists the names and labels of the Dataplanes that a policy or route applies to.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/{kind}/{name}/_resources/dataplanes",
    operation_id = "listPolicyDataplaneNames",
    tag = "Inspection",
    params(
        ("kind" = String, Path, description = "Plural of the kind, such as `retries`."),
        ConsistencyParameter,
    ),
    responses(
        (status = 200, description = "All Dataplanes.", body = ResourceList<ResourceMetadata>),
        (status = 404, description = "The kind, the policy or its mesh does not exist."),
    ),
)]
async fn policy_dataplane_names(
    UrlPath((mesh, kind, name)): UrlPath<(String, String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let (view, key) = find_policy(&request, &mesh, &kind, &name).await?;
    let zone = local_zone(&request);
    scan_mesh(move || {
        let matched = Policies::for_mesh(&view, &mesh, &zone).matched_proxies(&key);
        let names = matched.items.iter().map(|item| &item.dataplane.name);
        let found = names.filter_map(|name| view.get(&ResourceKey::of::<Dataplane>(&mesh, name)));
        ResourceList {
            total: matched.total,
            items: found
                .map(|dataplane| document::metadata(dataplane))
                .collect(),
            next: None,
        }
    })
    .await
}

/// Returns the current view and the key of a resource in it that the caller may read.
async fn find_policy(
    request: &AuthenticatedRequest,
    mesh: &str,
    plural: &str,
    name: &str,
) -> Result<(View, ResourceKey), Problem> {
    let kind = registry::by_plural(plural)
        .filter(|kind| kind.descriptor.scope == Scope::Mesh)
        .ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let view = current_view(request).await?;
    let key = ResourceKey::new(kind.descriptor.name, mesh, name);
    authz::check_get(
        &request.permissions(),
        &key,
        view.get(&key).map(Arc::as_ref),
    )?;
    require_mesh(&view, mesh)?;
    if view.get(&key).is_none() {
        return Err(Problem::not_found(title::RETRIEVE));
    }
    Ok((view, key))
}

/// Lists the values that targetRef policies give a Dataplane, and the policy that set each.
#[utoipa::path(
    get,
    path = "/torii/proxies/{mesh}/{name}/policies",
    operation_id = "listProxyPolicyValues",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The values.", body = [PolicyValue]),
        (status = 404, description = "The Dataplane or its mesh does not exist."),
    ),
)]
async fn policy_values(
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let target = Target::other().in_mesh(&mesh);
    request.permissions().require(
        AccessVerb::ViewConfigDump,
        &target,
        "read the policies of a proxy",
    )?;
    let view = current_view(&request).await?;
    let zone = local_zone(&request);
    let dataplane = find_dataplane(&view, &mesh, &name)?;
    scan_mesh(move || Policies::for_mesh(&view, &mesh, &zone).values(&dataplane)).await
}

/// Lists the policies that apply to a Dataplane.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/policies",
    operation_id = "listDataplanePolicies",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "The policies.", body = DataplanePolicies),
        (status = 404, description = "The Dataplane or its mesh does not exist."),
    ),
)]
async fn dataplane_policies(
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let view = current_view(&request).await?;
    let dataplane = find_dataplane(&view, &mesh, &name)?;
    let zone = local_zone(&request);
    scan_mesh(move || Policies::for_mesh(&view, &mesh, &zone).for_proxy(&dataplane)).await
}

/// Returns an empty list of rules for `kumactl` 2.4, which requests it together with the policies.
#[utoipa::path(
    get,
    path = "/meshes/{mesh}/dataplanes/{name}/rules",
    operation_id = "listDataplaneRules",
    tag = "Inspection",
    params(ConsistencyParameter),
    responses(
        (status = 200, description = "An empty list.", body = DataplaneRules),
        (status = 404, description = "The Dataplane or its mesh does not exist."),
    ),
)]
async fn dataplane_rules(
    UrlPath((mesh, name)): UrlPath<(String, String)>,
    request: AuthenticatedRequest,
) -> Result<Response, Problem> {
    find_dataplane(&current_view(&request).await?, &mesh, &name)?;
    Ok(json::response(StatusCode::OK, &DataplaneRules::default()))
}

fn find_dataplane(view: &View, mesh: &str, name: &str) -> Result<Arc<Resource>, Problem> {
    require_mesh(view, mesh)?;
    let dataplane = view.get(&ResourceKey::of::<Dataplane>(mesh, name)).cloned();
    dataplane.ok_or_else(|| Problem::not_found("Could not get MatchedPolicies"))
}

/// Runs a scan of a whole mesh on the blocking pool, and responds with its result.
async fn scan_mesh<T: Serialize + Send + 'static>(
    scan: impl FnOnce() -> T + Send + 'static,
) -> Result<Response, Problem> {
    let document = blocking_pool::run(blocking_pool::MAX_INLINE_BYTES + 1, scan).await?;
    Ok(json::response(StatusCode::OK, &document))
}
