//! Answers for `kumactl inspect`: resources with what is known of their connections (control-plane-api §6).
//!
//! Says what `torii status` says, in Kuma's form. What nobody knows is left out, and nobody is online of whom nothing is heard.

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
use crate::resources::read::{present, stamped};
use crate::server::problem::{Problem, title};
use crate::server::routes::Routes;
use crate::{authn::authz, resources::read, server::json};

use policies::Policies;
use torii_api_types::status;

/// A plane as it knows its zones now.
pub trait InsightSnapshot: Send + Sync {
    /// Every zone, with its proxies.
    fn zones(&self) -> Vec<status::ReportedZone>;
}

/// The plane that is asked for its zones.
#[derive(Clone)]
pub struct InsightSource(pub Arc<dyn InsightSnapshot>);

impl fmt::Debug for InsightSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

/// The routes; their handlers need an [`InsightSource`].
pub fn routes() -> Routes {
    const READ: [(Method, Action); 1] = [(Method::GET, Action::ReadStatus)];
    Routes::new()
        .at("/dataplanes/_overview", READ, get(dataplanes))
        .at("/dataplanes+insights", READ, get(dataplanes))
        .at("/meshes/{mesh}/dataplanes/_overview", READ, get(dataplanes))
        .at("/meshes/{mesh}/dataplanes+insights", READ, get(dataplanes))
        .at(
            "/meshes/{mesh}/dataplanes/{name}/_overview",
            READ,
            get(dataplane),
        )
        .at(
            "/meshes/{mesh}/dataplanes+insights/{name}",
            READ,
            get(dataplane),
        )
        .at("/zones/_overview", READ, get(zones))
        .at("/zones+insights", READ, get(zones))
        .at("/zones/{name}/_overview", READ, get(one_zone))
        .at("/zones+insights/{name}", READ, get(one_zone))
        .at("/zoneingresses/_overview", READ, get(ingresses))
        .at("/zoneingresses+insights", READ, get(ingresses))
        .at("/zoneegresses/_overview", READ, get(egresses))
        .at("/zoneegressoverviews", READ, get(egresses))
        .at("/mesh-insights", READ, get(meshes))
        .at("/mesh-insights/{name}", READ, get(one_mesh))
        .at("/service-insights", READ, get(services))
        .at("/meshes/{mesh}/service-insights", READ, get(services))
        .at(
            "/meshes/{mesh}/service-insights/{name}",
            READ,
            get(one_service),
        )
        .at(
            "/meshes/{mesh}/meshgateways/{name}/dataplanes",
            READ,
            get(of_gateway),
        )
        .at(
            "/meshes/{mesh}/{kind}/{name}/dataplanes",
            READ,
            get(of_policy),
        )
        .at(
            "/meshes/{mesh}/dataplanes/{name}/policies",
            READ,
            get(of_proxy),
        )
        .at("/meshes/{mesh}/dataplanes/{name}/rules", READ, get(rules))
        .at(
            "/meshes/{mesh}/dataplanes/{name}/stats",
            CONFIG,
            get(inside),
        )
        .at(
            "/meshes/{mesh}/dataplanes/{name}/clusters",
            CONFIG,
            get(inside),
        )
        .at(
            "/zoneingresses/{name}/stats",
            CONFIG,
            get(inside_of_zone::<ZoneIngress>),
        )
        .at(
            "/zoneingresses/{name}/clusters",
            CONFIG,
            get(inside_of_zone::<ZoneIngress>),
        )
        .at(
            "/zoneegresses/{name}/stats",
            CONFIG,
            get(inside_of_zone::<ZoneEgress>),
        )
        .at(
            "/zoneegresses/{name}/clusters",
            CONFIG,
            get(inside_of_zone::<ZoneEgress>),
        )
}

const CONFIG: [(Method, Action); 1] = [(Method::GET, Action::ReadProxyConfig)];

async fn inside(names: PathNames, call: AuthenticatedRequest) -> Result<Response, Problem> {
    reach_inside(&call, named(&names, "name"), named(&names, "mesh"))
}

async fn inside_of_zone<K: torii_resource::Kind>(
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    reach_inside(&call, &name, K::DESCRIPTOR.name)
}

/// Envoy's admin interface is a socket on the proxy's machine, which obeys nobody else.
fn reach_inside(call: &AuthenticatedRequest, name: &str, place: &str) -> Result<Response, Problem> {
    call.require(Action::ReadProxyConfig)?;
    let folder = format!("sockets-{name}-{place}");
    Err(Problem::not_allowed(format!(
        "no control plane reaches into Envoys: on the proxy's machine ask `curl --unix-socket DIR/{folder}/admin.sock \
         http://envoy/stats` or /clusters, where DIR is the --work-dir of `torii dp run`; `torii status` names dead backends"
    )))
}

/// The state and the zones that a document is made from.
struct Scene {
    view: View,
    zones: Vec<status::ReportedZone>,
    /// Name of the zone that answers; empty at the global.
    here: String,
}

impl Scene {
    async fn of(call: &AuthenticatedRequest, observer: &InsightSource) -> Result<Self, Problem> {
        Ok(Self {
            view: present(call).await?,
            zones: observer.0.zones(),
            here: match &*call.api.mode {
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

/// A whole list, or the page of it that the query asks for.
fn list(
    call: &AuthenticatedRequest,
    view: &View,
    total: usize,
    items: Vec<Value>,
    next: Option<usize>,
) -> Response {
    let next = next.map(|offset| read::next(call, offset));
    let list = OverviewList { total, items, next };
    stamped(json::response(StatusCode::OK, &list), view.revision())
}

fn whole(call: &AuthenticatedRequest, view: &View, items: Vec<Value>) -> Response {
    list(call, view, items.len(), items, None)
}

type PathNames = Path<BTreeMap<String, String>>;

fn named<'a>(names: &'a PathNames, name: &str) -> &'a str {
    names.get(name).map_or("", String::as_str)
}

fn found(scene: &Scene, key: &ResourceKey) -> Result<Arc<Resource>, Problem> {
    require_mesh(&scene.view, &key.mesh)?;
    let found = scene.view.get(key).cloned();
    found.ok_or_else(|| Problem::not_found(title::RETRIEVE))
}

async fn dataplanes(
    Extension(observer): Extension<InsightSource>,
    names: PathNames,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let kind = &Dataplane::DESCRIPTOR;
    let mesh = named(&names, "mesh");
    let selection = ListQuery::parse(&call.query, kind, call.uri.path())?;
    let page = if mesh.is_empty() {
        selection.page(scene.view.list(kind.name).map(Arc::as_ref))
    } else {
        require_mesh(&scene.view, mesh)?;
        selection.page(scene.view.list_in(kind.name, mesh).map(Arc::as_ref))
    };
    let proxies = proxy::Proxies::of(&scene.zones);
    let items = page.items.into_iter();
    let items = items.map(|resource| proxies.overview(resource, &scene.here));
    Ok(list(
        &call,
        &scene.view,
        page.total,
        items.collect(),
        page.next,
    ))
}

async fn dataplane(
    Extension(observer): Extension<InsightSource>,
    names: PathNames,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let key = ResourceKey::of::<Dataplane>(named(&names, "mesh"), named(&names, "name"));
    let resource = found(&scene, &key)?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let document = proxies.overview(&resource, &scene.here);
    Ok(json::response(StatusCode::OK, &document))
}

async fn zones(
    Extension(observer): Extension<InsightSource>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let items = scene.zones.iter();
    let items = items.map(|zone| zone::overview(&scene.view, zone));
    Ok(whole(&call, &scene.view, items.collect()))
}

async fn one_zone(
    Extension(observer): Extension<InsightSource>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let zone = scene.zones.iter().find(|zone| zone.name == name);
    let zone = zone.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    let document = zone::overview(&scene.view, zone);
    Ok(json::response(StatusCode::OK, &document))
}

async fn ingresses(
    observer: Extension<InsightSource>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    without_mesh::<ZoneIngress>(&call, &observer, "zoneIngress").await
}

async fn egresses(
    observer: Extension<InsightSource>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    without_mesh::<ZoneEgress>(&call, &observer, "zoneEgress").await
}

/// Proxies that belong to no mesh. Zones of Kuma do not tell how theirs are.
async fn without_mesh<K: torii_resource::Kind>(
    call: &AuthenticatedRequest,
    observer: &InsightSource,
    field: &str,
) -> Result<Response, Problem> {
    let scene = Scene::of(call, observer).await?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let resources = scene.view.list(K::DESCRIPTOR.name);
    let items = resources.map(|resource| proxies.overview_as(field, resource, &scene.here));
    Ok(whole(call, &scene.view, items.collect()))
}

async fn meshes(
    Extension(observer): Extension<InsightSource>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let meshes = scene.view.list(Mesh::DESCRIPTOR.name);
    let items = meshes.map(|mesh| mesh::insight(&scene, &proxies, mesh));
    Ok(whole(&call, &scene.view, items.collect()))
}

async fn one_mesh(
    Extension(observer): Extension<InsightSource>,
    Path(name): Path<String>,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let mesh = found(&scene, &ResourceKey::of::<Mesh>("", &name))?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let document = mesh::insight(&scene, &proxies, &mesh);
    Ok(json::response(StatusCode::OK, &document))
}

async fn services(
    Extension(observer): Extension<InsightSource>,
    names: PathNames,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let mesh = named(&names, "mesh");
    let items = if mesh.is_empty() {
        let meshes = scene.view.list(Mesh::DESCRIPTOR.name);
        let all = meshes.flat_map(|mesh| service::insights(&scene, &proxies, mesh));
        all.collect()
    } else {
        let mesh = found(&scene, &ResourceKey::of::<Mesh>("", mesh))?;
        service::insights(&scene, &proxies, &mesh)
    };
    Ok(whole(&call, &scene.view, items))
}

async fn one_service(
    Extension(observer): Extension<InsightSource>,
    names: PathNames,
    call: AuthenticatedRequest,
) -> Result<Response, Problem> {
    let scene = Scene::of(&call, &observer).await?;
    let mesh = found(&scene, &ResourceKey::of::<Mesh>("", named(&names, "mesh")))?;
    let proxies = proxy::Proxies::of(&scene.zones);
    let mut insights = service::insights(&scene, &proxies, &mesh).into_iter();
    let insight = insights.find(|insight| insight["name"] == named(&names, "name"));
    let insight = insight.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    Ok(json::response(StatusCode::OK, &insight))
}

/// The proxies that a policy governs.
async fn of_policy(names: PathNames, call: AuthenticatedRequest) -> Result<Response, Problem> {
    let kind = registry::by_plural(named(&names, "kind"));
    let kind = kind.filter(|kind| kind.descriptor.scope == Scope::Mesh);
    let kind = kind.ok_or_else(|| Problem::not_found(title::RETRIEVE))?;
    authz::read(&call.identity, &kind.descriptor)?;
    let view = present(&call).await?;
    let (mesh, name) = (named(&names, "mesh"), named(&names, "name"));
    require_mesh(&view, mesh)?;
    let key = ResourceKey::new(kind.descriptor.name, mesh, name);
    if view.get(&key).is_none() {
        return Err(Problem::not_found(title::RETRIEVE));
    }
    let found = move || {
        let policies = Policies::of(&view, &key.mesh);
        match key.kind.as_str() == MeshGatewayRoute::DESCRIPTOR.name {
            true => policies.serving(&key.name),
            false => policies.governed_by(&key),
        }
    };
    Ok(json::response(StatusCode::OK, &aside(found).await?))
}

/// The policies that govern a proxy.
async fn of_proxy(names: PathNames, call: AuthenticatedRequest) -> Result<Response, Problem> {
    let view = present(&call).await?;
    let dataplane = governed(&view, &names)?;
    let found = move || Policies::of(&view, &dataplane.key.mesh).of_proxy(&dataplane);
    Ok(json::response(StatusCode::OK, &aside(found).await?))
}

/// The rules that Kuma's newer policies make for a proxy: none, for they have no effect here. `kumactl` 2.4 asks for them
/// together with the policies.
async fn rules(names: PathNames, call: AuthenticatedRequest) -> Result<Response, Problem> {
    governed(&present(&call).await?, &names)?;
    let none: [Value; 0] = [];
    let document = serde_json::json!({"total": 0, "items": none});
    Ok(json::response(StatusCode::OK, &document))
}

fn governed(view: &View, names: &PathNames) -> Result<Arc<Resource>, Problem> {
    let key = ResourceKey::of::<Dataplane>(named(names, "mesh"), named(names, "name"));
    require_mesh(view, &key.mesh)?;
    let dataplane = view.get(&key).cloned();
    dataplane.ok_or_else(|| Problem::not_found("Could not get MatchedPolicies"))
}

/// Looks through a whole mesh, apart from the threads that answer others.
async fn aside(look: impl FnOnce() -> Value + Send + 'static) -> Result<Value, Problem> {
    Ok(blocking_pool::run(blocking_pool::SMALL + 1, look).await?)
}

/// The Dataplanes that a MeshGateway is served by.
async fn of_gateway(names: PathNames, call: AuthenticatedRequest) -> Result<Response, Problem> {
    let view = present(&call).await?;
    let key = ResourceKey::of::<MeshGateway>(named(&names, "mesh"), named(&names, "name"));
    require_mesh(&view, &key.mesh)?;
    if view.get(&key).is_none() {
        return Err(Problem::not_found("Could not find MeshGateway"));
    }
    let items: Vec<Value> = proxy::of_gateway(&view, &key)
        .map(|proxy| serde_json::json!({"dataplane": {"mesh": proxy.mesh, "name": proxy.name}}))
        .collect();
    let document = serde_json::json!({"total": items.len(), "items": items});
    Ok(json::response(StatusCode::OK, &document))
}
