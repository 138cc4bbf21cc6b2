//! Route table. Each route has a handler, the permission that it requires and its OpenAPI
//! description, so a route cannot be served without being described.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::MethodRouter;
use http::Method;
use serde_json::Value;
use torii_auth::{Action, Principal};
use torii_resource::Mode;
use utoipa::openapi::path::Operation;
use utoipa::openapi::{Paths, RefOr, Schema};
use utoipa_axum::router::UtoipaMethodRouter;

use crate::admin::audit;
use crate::api::Api;
use crate::authn::request::on_unprotected;
use crate::ephemeral;
use crate::server::problem::Problem;
use crate::server::{http_errors, openapi};

/// One method of one path, and the permission that it requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestRoute {
    /// HTTP method.
    pub method: Method,
    /// Path with `{parameters}`.
    pub path: String,
    /// Minimum required permission. A handler may require more once it knows the resources
    /// involved.
    pub action: Action,
}

/// Builds a route's operation for a control plane, and the schemas that it refers to. Descriptions
/// are built on demand, because they take megabytes and most processes never serve them.
pub(super) type Describe =
    Arc<dyn Fn(&Mode) -> (Operation, Vec<(String, RefOr<Schema>)>) + Send + Sync>;

#[derive(Clone)]
struct Entry {
    route: RestRoute,
    handler: MethodRouter<Api>,
    describe: Describe,
}

/// Routes with their required permissions. Unauthorized requests are rejected before their body is
/// read, and unlisted methods get 405.
#[derive(Clone, Default)]
pub struct Routes(Vec<Entry>);

impl Routes {
    /// Creates an empty route table.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a handler that requires `action`. `annotated` is `|| routes!(handler)`, for a handler
    /// whose `#[utoipa::path]` attribute gives its method, path and description.
    ///
    /// The description can omit the path parameters `mesh` and `name`, the errors that any request
    /// can get, and the body of an error response.
    ///
    /// # Panics
    /// Panics unless `annotated` has exactly one GET, PUT, POST or DELETE operation.
    #[must_use]
    pub fn route(self, action: Action, annotated: fn() -> UtoipaMethodRouter<Api>) -> Self {
        let (_, paths, handler) = annotated();
        let (method, path, _) = only_operation(paths);
        let describe = Arc::new(move |_: &Mode| {
            let (schemas, paths, _) = annotated();
            (only_operation(paths).2, schemas)
        });
        self.with(
            RestRoute {
                method,
                path,
                action,
            },
            handler,
            describe,
        )
    }

    /// Serves the route that was added last at another path too.
    #[must_use]
    pub fn also_at(self, path: &str, operation_id: &'static str) -> Self {
        let Some(Entry {
            route,
            handler,
            describe,
        }) = self.0.last().cloned()
        else {
            return self;
        };
        let describe = Arc::new(move |mode: &Mode| {
            let (mut operation, schemas) = describe(mode);
            operation.operation_id = Some(operation_id.to_owned());
            (operation, schemas)
        });
        let path = path.to_owned();
        self.with(RestRoute { path, ..route }, handler, describe)
    }

    pub(super) fn with(
        mut self,
        route: RestRoute,
        handler: MethodRouter<Api>,
        describe: Describe,
    ) -> Self {
        self.0.push(Entry {
            route,
            handler,
            describe,
        });
        self
    }

    /// Adds the routes of `other`.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Provides `value` to the handlers as an [`Extension`](axum::Extension).
    #[must_use]
    pub fn with_extension<T: Clone + Send + Sync + 'static>(self, value: T) -> Self {
        let entries = self.0.into_iter().map(|entry| Entry {
            handler: entry.handler.layer(axum::Extension(value.clone())),
            ..entry
        });
        Self(entries.collect())
    }

    /// Returns all routes in insertion order.
    pub fn list(&self) -> Vec<RestRoute> {
        self.0.iter().map(|entry| entry.route.clone()).collect()
    }

    /// Returns the OpenAPI document of these routes on a control plane.
    pub fn openapi(&self, mode: &Mode) -> Value {
        openapi::document(&self.descriptions(), mode)
    }

    pub(super) fn descriptions(&self) -> Vec<(RestRoute, Describe)> {
        self.0
            .iter()
            .map(|entry| (entry.route.clone(), Arc::clone(&entry.describe)))
            .collect()
    }

    pub(crate) fn into_router(self, api: &Api) -> Router<Api> {
        let api = Arc::new(api.clone());
        let mut paths: BTreeMap<String, (Vec<RestRoute>, MethodRouter<Api>)> = BTreeMap::new();
        for Entry { route, handler, .. } in self.0 {
            let (routes, handlers) = paths.entry(route.path.clone()).or_default();
            *handlers = std::mem::take(handlers).merge(handler);
            routes.push(route);
        }
        paths
            .into_iter()
            .fold(Router::new(), |router, (path, (routes, handlers))| {
                let layer = middleware::from_fn_with_state(
                    (Arc::from(routes), Arc::clone(&api)),
                    authorize,
                );
                router.route(&path, handlers.layer(layer))
            })
    }
}

impl fmt::Debug for Routes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.list()).finish()
    }
}

#[expect(
    clippy::panic,
    reason = "routes are constant, so any test that builds them finds this"
)]
fn only_operation(paths: Paths) -> (Method, String, Operation) {
    let mut operations = paths.paths.into_iter().flat_map(|(path, item)| {
        let methods = [
            (Method::GET, item.get),
            (Method::PUT, item.put),
            (Method::POST, item.post),
            (Method::DELETE, item.delete),
        ];
        methods
            .into_iter()
            .filter_map(move |(method, operation)| Some((method, path.clone(), operation?)))
    });
    match (operations.next(), operations.next()) {
        (Some(operation), None) => operation,
        _ => panic!("a route must have exactly one operation"),
    }
}

/// Authorizes a request before its body is read, and holds back the acknowledgment of a write until that lasts.
async fn authorize(
    State((routes, api)): State<(Arc<[RestRoute]>, Arc<Api>)>,
    request: Request,
    next: Next,
) -> Response {
    let Some(route) = routes
        .iter()
        .find(|route| route.method == *request.method())
    else {
        let methods: Vec<_> = routes.iter().map(|route| route.method.as_str()).collect();
        return http_errors::method_not_allowed(&methods.join(", "));
    };
    audit::note_route(route);
    if ignores_dry_run(route, &request) {
        let reason = "this endpoint does not support dryRun; nothing was changed. Use it with PUT /torii/resources or POST /torii/undo/REVISIONS, or preview a deletion with POST /torii/delete-preview";
        return Problem::bad_request(reason).into_response();
    }
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    let action = match route.action {
        // The write path still authorizes a request that turns out to be a write.
        Action::WriteResource(access)
            if parameters.any(|pair| matches!(pair, "dryRun=true" | "dryRun=All")) =>
        {
            Action::ReadResource(access)
        }
        action => action,
    };
    let Some(principal) = request.extensions().get::<Principal>().cloned() else {
        return Problem::unauthenticated("Unauthenticated").into_response();
    };
    let permissions = api.permissions(principal.identity());
    if let Err(denied) = permissions.check(action)
        && permissions.check(route.action).is_err()
    {
        return Problem::from(denied).into_response();
    }
    let is_write = route.method != Method::GET
        && matches!(
            action,
            Action::WriteResource(_)
                | Action::GenerateUserToken
                | Action::GenerateDataplaneToken
                | Action::ManageTokens
                | Action::AcceptGlobal
                | Action::AcceptZone
                | Action::ManageMembers
                | Action::ManageStore
        );
    let choice = on_unprotected(request.headers()).unwrap_or_default();
    let response = next.run(request).await;
    if is_write && response.status().is_success() {
        let principal = principal.with_unprotected(choice);
        if let Err(problem) = ephemeral::wait_until_saved(&api, &principal).await {
            return problem.into_response();
        }
    }
    response
}

/// Returns whether the request asks for a dry run, and the route would act on it for real.
fn ignores_dry_run(route: &RestRoute, request: &Request) -> bool {
    const SUPPORTED: [&str; 2] = ["/torii/resources", "/torii/undo/{revisions}"];
    route.method != Method::GET
        && !SUPPORTED.contains(&route.path.as_str())
        && Query::<Vec<(String, String)>>::try_from_uri(request.uri()).is_ok_and(|Query(query)| {
            query
                .iter()
                .any(|(name, value)| name == "dryRun" && value != "false")
        })
}
