//! Builds the API router from the system routes and the routes of every registered kind.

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
use crate::authn::authn_layer::require_authentication;
use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;
use crate::server::routes::Routes;
use crate::{
    admin::audit, admin::index, admin::maintenance, inspect::hostnames, resources::batch,
    resources::history, resources::item, resources::read, resources::watch, server::http_errors,
    tokens, tokens::token_lifecycle,
};

/// Returns the router of the REST API.
pub fn router(api: Api) -> Router {
    router_with(api, Routes::new())
}

/// Returns the router with `extra` routes added, behind the same authentication and timeout.
pub fn router_with(api: Api, extra: Routes) -> Router {
    let server = if api.scheme == "https" { "api" } else { "http" };
    let router = routes(extra)
        .into_router()
        .fallback(|| async { http_errors::not_found() })
        .with_state(api.clone());
    let router = require_authentication(router, api.clone(), RejectionLog::new(server))
        .layer(middleware::from_fn(index::anonymous_index));
    let router = router.layer(middleware::from_fn_with_state(api, enforce_timeout));
    // Wraps the router, because a layer on the router itself would run after routing.
    Router::new().fallback_service(MapRequestLayer::new(without_trailing_slash).layer(router))
}

/// Merges `extra` with the system routes and the routes of every registered kind.
pub fn routes(extra: Routes) -> Routes {
    let mut routes = system_routes().merge(extra);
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
        .route(
            "/",
            READ,
            any(|request: AuthenticatedRequest| async move {
                index::respond_to_get(&request, Action::ReadIndex, index::index)
            }),
        )
        .route(
            "/config",
            [(Method::GET, Action::ReadControlPlaneConfig)],
            any(|request: AuthenticatedRequest| async move {
                index::respond_to_get(
                    &request,
                    Action::ReadControlPlaneConfig,
                    index::configuration,
                )
            }),
        )
        .route(
            "/who-am-i",
            READ,
            any(|request: AuthenticatedRequest| async move {
                index::respond_to_get(&request, Action::ReadIndex, index::who_am_i)
            }),
        )
        .route(
            "/_resources",
            READ,
            any(|request: AuthenticatedRequest| async move {
                index::respond_to_get(&request, Action::ReadIndex, index::kinds)
            }),
        )
        .route(
            "/tokens/dataplane",
            [(Method::POST, Action::GenerateDataplaneToken)],
            any(tokens::issue_dataplane_token),
        )
        .route(
            "/tokens/zone",
            [(Method::POST, Action::GenerateZoneToken)],
            any(tokens::issue_zone_token),
        )
        .route(
            "/tokens/user",
            [(Method::POST, Action::GenerateUserToken)],
            any(tokens::issue_user_token),
        )
        .route(
            "/torii/tokens",
            [(Method::GET, Action::ReadAudit)],
            any(token_lifecycle::list),
        )
        .route(
            "/torii/tokens/revoke",
            [(Method::POST, Action::GenerateUserToken)],
            any(token_lifecycle::revoke),
        )
        .route(
            "/torii/tokens/keys",
            [(Method::POST, Action::GenerateUserToken)],
            any(token_lifecycle::rotate),
        )
        .route(
            "/torii/resources",
            [(Method::PUT, Action::WriteResource(Access::Open))],
            any(batch::apply),
        )
        .route(
            "/torii/changes/{revisions}",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(history::changes),
        )
        .route(
            "/torii/undo/{revisions}",
            [(Method::POST, Action::WriteResource(Access::Open))],
            any(history::undo),
        )
        .route(
            "/torii/watch",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(watch::watch),
        )
        .route(
            "/torii/hostnames",
            [(Method::GET, Action::ReadResource(Access::Open))],
            any(hostnames::read),
        )
        .route(
            "/torii/audit",
            [(Method::GET, Action::ReadAudit)],
            any(audit::read),
        )
        .route(
            "/torii/snapshot",
            [(Method::GET, Action::ManageStore)],
            any(maintenance::snapshot),
        )
        .route(
            "/torii/keys",
            [
                (Method::GET, Action::ManageStore),
                (Method::POST, Action::ManageStore),
            ],
            any(maintenance::keys),
        )
        .route(
            "/torii/compact",
            [(Method::POST, Action::ManageStore)],
            any(maintenance::compact),
        )
}

fn kind_routes(mut routes: Routes, kind: &'static Descriptor) -> Routes {
    let read = (Method::GET, Action::ReadResource(kind.access));
    let write = |method| (method, Action::WriteResource(kind.access));
    let item_methods = || [write(Method::PUT), write(Method::DELETE), read.clone()];
    let list_methods = || [read.clone()];
    for path in std::iter::once(&kind.plural).chain(kind.aliases) {
        routes = routes.route(
            &format!("/{path}"),
            list_methods(),
            any(move |request: AuthenticatedRequest| async move {
                handle_list(kind, None, &request).await
            }),
        );
        routes = match kind.scope {
            Scope::Global => routes.route(
                &format!("/{path}/{{name}}"),
                item_methods(),
                any(
                    move |Path(name): Path<String>, request: AuthenticatedRequest| async move {
                        handle_resource(kind, "", &name, &request).await
                    },
                ),
            ),
            Scope::Mesh => routes
                .route(
                    &format!("/meshes/{{mesh}}/{path}"),
                    list_methods(),
                    any(
                        move |Path(mesh): Path<String>, request: AuthenticatedRequest| async move {
                            handle_list(kind, Some(&mesh), &request).await
                        },
                    ),
                )
                .route(
                    &format!("/meshes/{{mesh}}/{path}/{{name}}"),
                    item_methods(),
                    any(
                        move |Path((mesh, name)): Path<(String, String)>,
                              request: AuthenticatedRequest| async move {
                            handle_resource(kind, &mesh, &name, &request).await
                        },
                    ),
                ),
        };
    }
    routes
}

async fn handle_list(
    kind: &Descriptor,
    mesh: Option<&str>,
    request: &AuthenticatedRequest,
) -> Response {
    if request.method != Method::GET {
        return http_errors::method_not_allowed("GET");
    }
    if let Err(rejection) = http_errors::require_accepts_json(&request.headers) {
        return rejection.into_response();
    }
    read::list(kind, mesh, request)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn handle_resource(
    kind: &Descriptor,
    mesh: &str,
    name: &str,
    request: &AuthenticatedRequest,
) -> Response {
    if let Err(rejection) = http_errors::require_accepts_json(&request.headers) {
        return rejection.into_response();
    }
    match request.method {
        Method::GET => read::get(kind, mesh, name, request)
            .await
            .map_err(Into::into),
        Method::PUT => item::put(kind, mesh, name, request).await,
        Method::DELETE => item::delete(kind, mesh, name, request).await,
        _ => return http_errors::method_not_allowed("PUT, DELETE, GET"),
    }
    .unwrap_or_else(IntoResponse::into_response)
}

/// Applies the request timeout. A read that times out has failed, but the outcome of a write is
/// unknown.
async fn enforce_timeout(State(api): State<Api>, request: Request, next: Next) -> Response {
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    match tokio::time::timeout(api.timeout, next.run(request)).await {
        Ok(response) => response,
        Err(_) if is_read => Problem::unavailable("request timed out").into_response(),
        Err(_) => Problem::unknown_outcome("request timed out").into_response(),
    }
}

/// Treats `/meshes/` as `/meshes` (control-plane-api §2).
fn without_trailing_slash(mut request: Request) -> Request {
    if let Some(uri) = trim_trailing_slash(request.uri()) {
        *request.uri_mut() = uri;
    }
    request
}

fn trim_trailing_slash(uri: &Uri) -> Option<Uri> {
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
