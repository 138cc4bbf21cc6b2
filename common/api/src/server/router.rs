//! Builds the API router from the system routes and the routes of every registered kind.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use http::uri::PathAndQuery;
use http::{Method, Uri};
use torii_audit::Via;
use torii_auth::{Action, Principal};
use torii_resource::Access;
use torii_runtime::{RejectionLog, shares};
use tower::Layer as _;
use tower::util::MapRequestLayer;
use utoipa_axum::routes;

use crate::admin::{access, audit, index, maintenance, placement};
use crate::api::Api;
use crate::authn::authn_layer::require_authentication;
use crate::inspect::hostnames;
use crate::login;
use crate::resources::{batch, history, watch};
use crate::rollouts::admission::user_name;
use crate::server::openapi::{self, ServedDocument};
use crate::server::problem::Problem;
use crate::server::routes::Routes;
use crate::server::{http_errors, kind_routes};
use crate::tokens::{self, token_lifecycle};
use crate::traffic;

/// Returns the router of the REST API.
pub fn router(api: Api) -> Router {
    router_with(api, Routes::new())
}

/// Returns the router with `extra` routes added, behind the same authentication and timeout.
pub fn router_with(api: Api, extra: Routes) -> Router {
    let server = if api.scheme == "https" { "api" } else { "http" };
    let routes = routes(extra);
    let document = ServedDocument::new(routes.descriptions(), Arc::clone(&api.mode));
    let handlers: Router = routes
        .into_router(&api)
        .fallback(|| async { http_errors::not_found() })
        .with_state(api.clone());
    // A layer on `handlers` would be copied, with its state, for each method of each path.
    let router: Router = Router::new()
        .fallback_service(handlers)
        .layer(axum::Extension(document))
        .layer(middleware::from_fn_with_state(api.clone(), charge_user));
    let rejections = RejectionLog::new(server);
    let router = require_authentication(router, api.clone(), rejections.clone());
    // These two are the only exceptions to authentication.
    let router = router.layer(middleware::from_fn(index::anonymous_index));
    let router = login::with_login(router, &api, rejections);
    let audit_log = api.audit_log.clone();
    let router = router.layer(middleware::from_fn_with_state(api, enforce_timeout));
    let router = audit_log.layer(router, Via::Api);
    // Wraps the router, because a layer on the router itself would run after routing.
    Router::new().fallback_service(MapRequestLayer::new(without_trailing_slash).layer(router))
}

/// Merges `extra` with the system routes and the routes of every registered kind.
pub fn routes(extra: Routes) -> Routes {
    system_routes().merge(extra).merge(kind_routes::routes())
}

fn system_routes() -> Routes {
    const READ: Action = Action::ReadResource(Access::Open);
    const WRITE: Action = Action::WriteResource(Access::Open);
    Routes::new()
        .route(Action::ReadIndex, || routes!(index::index))
        .route(Action::ReadControlPlaneConfig, || {
            routes!(index::configuration)
        })
        .route(Action::ReadIndex, || routes!(index::who_am_i))
        .route(Action::ReadIndex, || routes!(login::log_out))
        .route(Action::ReadIndex, || routes!(access::describe))
        .route(Action::ReadIndex, || routes!(access::check))
        .route(Action::ReadIndex, || routes!(index::kinds))
        .route(Action::ReadIndex, || routes!(openapi::serve))
        .route(Action::GenerateDataplaneToken, || {
            routes!(tokens::issue_dataplane_token)
        })
        .route(Action::GenerateZoneToken, || {
            routes!(tokens::issue_zone_token)
        })
        .route(Action::GenerateUserToken, || {
            routes!(tokens::issue_user_token)
        })
        .route(Action::ReadAudit, || routes!(token_lifecycle::list))
        .route(Action::ManageTokens, || routes!(token_lifecycle::revoke))
        .route(Action::ManageTokens, || routes!(token_lifecycle::rotate))
        .route(WRITE, || routes!(batch::apply))
        .route(WRITE, || routes!(batch::delete::delete))
        .route(READ, || routes!(batch::delete::preview))
        .route(READ, || routes!(history::changes))
        .route(WRITE, || routes!(history::undo))
        .route(READ, || routes!(watch::watch))
        .route(Action::ReadStatus, || routes!(hostnames::read))
        .route(Action::ReadScopedStatus, || routes!(traffic::read))
        .route(Action::ReadScopedStatus, || routes!(traffic::follow))
        .route(Action::ReadScopedStatus, || {
            routes!(traffic::failures::list)
        })
        .route(Action::ReadAudit, || routes!(audit::read))
        .route(Action::ManageStore, || routes!(maintenance::snapshot))
        .route(Action::ManageStore, || routes!(maintenance::list_keys))
        .route(Action::ManageStore, || routes!(maintenance::rotate_keys))
        .route(Action::ManageStore, || routes!(maintenance::compact))
        .route(Action::ManageStore, || {
            routes!(maintenance::put_recovery_failure)
        })
        .route(Action::ManageStore, || routes!(placement::put_warning))
}

/// Counts the work of a request against the shares of its user, unless that is an admin.
async fn charge_user(State(api): State<Api>, request: Request, next: Next) -> Response {
    let user = match request
        .extensions()
        .get::<Principal>()
        .map(Principal::identity)
    {
        Some(identity) if !api.permissions(identity).is_admin() => user_name(identity).cloned(),
        _ => None,
    };
    shares::on_behalf_of(user, next.run(request)).await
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
