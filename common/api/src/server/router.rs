//! Routes: those of every kind in the registry, and the system's own. Hands a request to whom it concerns.

use axum::Router;
use axum::extract::{Path, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use http::uri::PathAndQuery;
use http::{Method, Uri};
use torii_auth::Action;
use torii_resource::registry::KINDS;
use torii_resource::{Access, Descriptor, Scope};
use torii_runtime::RejectionLog;
use tower::Layer as _;
use tower::util::MapRequestLayer;

use crate::api::Api;
use crate::authn::authn_layer::prove_first;
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;
use crate::server::routes::Routes;
use crate::{
    admin::audit, admin::index, admin::maintenance, inspect::hostnames, resources::batch,
    resources::history, resources::item, resources::read, resources::watch, server::http_errors,
    tokens, tokens::token_lifecycle,
};

/// The REST API.
pub fn router(api: Api) -> Router {
    router_with(api, Routes::new())
}

/// The REST API with a plane's own routes, behind the same door and time limit.
pub fn router_with(api: Api, own: Routes) -> Router {
    let server = if api.scheme == "https" { "api" } else { "http" };
    let served = routes(own)
        .into_router()
        .fallback(|| async { http_errors::no_page() })
        .with_state(api.clone());
    let served = prove_first(served, api.clone(), RejectionLog::new(server))
        .layer(middleware::from_fn(index::greet));
    let served = served.layer(middleware::from_fn_with_state(api, limit_time));
    // Before routing: a layer of the router itself would come after it.
    Router::new().fallback_service(MapRequestLayer::new(without_trailing_slash).layer(served))
}

/// Routes of a plane that has these of its own: they are joined with those of each kind in the registry, and the system's.
pub fn routes(own: Routes) -> Routes {
    let mut routes = system_routes().merge(own);
    for kind in KINDS {
        if kind.descriptor.access != Access::Internal {
            routes = kind_routes(routes, &kind.descriptor);
        }
    }
    routes
}

fn system_routes() -> Routes {
    const READ: [(Method, Action); 1] = [(Method::GET, Action::ReadIndex)];
    Routes::new()
        .at(
            "/",
            READ,
            any(|call: AuthenticatedRequest| async move {
                index::document(&call, Action::ReadIndex, index::index)
            }),
        )
        .at(
            "/config",
            [(Method::GET, Action::ReadControlPlaneConfig)],
            any(|call: AuthenticatedRequest| async move {
                index::document(&call, Action::ReadControlPlaneConfig, index::configuration)
            }),
        )
        .at(
            "/who-am-i",
            READ,
            any(|call: AuthenticatedRequest| async move {
                index::document(&call, Action::ReadIndex, index::who)
            }),
        )
        .at(
            "/_resources",
            READ,
            any(|call: AuthenticatedRequest| async move {
                index::document(&call, Action::ReadIndex, index::kinds)
            }),
        )
        .at(
            "/tokens/dataplane",
            [(Method::POST, Action::GenerateDataplaneToken)],
            any(tokens::dataplane),
        )
        .at(
            "/tokens/zone",
            [(Method::POST, Action::GenerateZoneToken)],
            any(tokens::zone),
        )
        .at(
            "/tokens/user",
            [(Method::POST, Action::GenerateUserToken)],
            any(tokens::user),
        )
        .at(
            "/torii/tokens",
            [(Method::GET, Action::ReadAudit)],
            any(token_lifecycle::list),
        )
        .at(
            "/torii/tokens/revoke",
            [(Method::POST, Action::GenerateUserToken)],
            any(token_lifecycle::revoke),
        )
        .at(
            "/torii/tokens/keys",
            [(Method::POST, Action::GenerateUserToken)],
            any(token_lifecycle::rotate),
        )
        .at(
            "/torii/resources",
            [(Method::PUT, Action::WriteResource(Access::Open))],
            any(batch::apply),
        )
        .at(
            "/torii/changes/{revisions}",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(history::changes),
        )
        .at(
            "/torii/undo/{revisions}",
            [(Method::POST, Action::WriteResource(Access::Open))],
            any(history::undo),
        )
        .at(
            "/torii/watch",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(watch::watch),
        )
        .at(
            "/torii/names",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(hostnames::read),
        )
        .at(
            "/torii/audit",
            [(Method::GET, Action::ReadAudit)],
            any(audit::read),
        )
        .at(
            "/torii/snapshot",
            [(Method::GET, Action::ManageStore)],
            any(maintenance::snapshot),
        )
        .at(
            "/torii/keys",
            [
                (Method::GET, Action::ManageStore),
                (Method::POST, Action::ManageStore),
            ],
            any(maintenance::keys),
        )
        .at(
            "/torii/compact",
            [(Method::POST, Action::ManageStore)],
            any(maintenance::compact),
        )
}

fn kind_routes(mut routes: Routes, kind: &'static Descriptor) -> Routes {
    let read = (Method::GET, Action::ReadResource(kind.access));
    let write = |method| (method, Action::WriteResource(kind.access));
    let each = || [write(Method::PUT), write(Method::DELETE), read.clone()];
    let all = || [read.clone()];
    for path in std::iter::once(&kind.plural).chain(kind.aliases) {
        routes = routes.at(
            &format!("/{path}"),
            all(),
            any(move |call: AuthenticatedRequest| async move { list(kind, None, &call).await }),
        );
        routes = match kind.scope {
            Scope::Global => routes.at(
                &format!("/{path}/{{name}}"),
                each(),
                any(
                    move |Path(name): Path<String>, call: AuthenticatedRequest| async move {
                        one(kind, "", &name, &call).await
                    },
                ),
            ),
            Scope::Mesh => routes
                .at(
                    &format!("/meshes/{{mesh}}/{path}"),
                    all(),
                    any(
                        move |Path(mesh): Path<String>, call: AuthenticatedRequest| async move {
                            list(kind, Some(&mesh), &call).await
                        },
                    ),
                )
                .at(
                    &format!("/meshes/{{mesh}}/{path}/{{name}}"),
                    each(),
                    any(
                        move |Path((mesh, name)): Path<(String, String)>,
                              call: AuthenticatedRequest| async move {
                            one(kind, &mesh, &name, &call).await
                        },
                    ),
                ),
        };
    }
    routes
}

async fn list(kind: &Descriptor, mesh: Option<&str>, call: &AuthenticatedRequest) -> Response {
    if call.method != Method::GET {
        return http_errors::no_method("GET");
    }
    if let Err(refused) = http_errors::accepts_json(&call.headers) {
        return refused.into_response();
    }
    read::list(kind, mesh, call)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn one(kind: &Descriptor, mesh: &str, name: &str, call: &AuthenticatedRequest) -> Response {
    if let Err(refused) = http_errors::accepts_json(&call.headers) {
        return refused.into_response();
    }
    match call.method {
        Method::GET => read::one(kind, mesh, name, call).await.map_err(Into::into),
        Method::PUT => item::put(kind, mesh, name, call).await,
        Method::DELETE => item::delete(kind, mesh, name, call).await,
        _ => return http_errors::no_method("PUT, DELETE, GET"),
    }
    .unwrap_or_else(IntoResponse::into_response)
}

/// Gives a request up after the API's time: a read failed, a write's outcome is unknown.
async fn limit_time(State(api): State<Api>, request: Request, next: Next) -> Response {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    match tokio::time::timeout(api.timeout, next.run(request)).await {
        Ok(response) => response,
        Err(_) if reads => Problem::unavailable("the answer took too long").into_response(),
        Err(_) => Problem::unknown_outcome("the request took too long").into_response(),
    }
}

/// `/meshes/` is `/meshes` (control-plane-api §2).
fn without_trailing_slash(mut request: Request) -> Request {
    if let Some(uri) = trimmed(request.uri()) {
        *request.uri_mut() = uri;
    }
    request
}

fn trimmed(uri: &Uri) -> Option<Uri> {
    let path = uri
        .path()
        .strip_suffix('/')
        .filter(|path| !path.is_empty())?;
    let path = match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path).ok()?);
    Uri::from_parts(parts).ok()
}
