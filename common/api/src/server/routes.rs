//! Route table with the permission that each route requires. Used to build the router and to test
//! every route.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::MethodRouter;
use http::Method;
use torii_auth::{Action, Principal};

use crate::api::Api;
use crate::authn::authz;
use crate::server::http_errors;
use crate::server::problem::Problem;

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

/// Routes with their required permissions. Unauthorized requests are rejected before their body is
/// read, and unlisted methods get 405.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    router: Router<Api>,
    list: Vec<RestRoute>,
}

impl Routes {
    /// Creates an empty route table.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a path with its handler, its methods and their required permissions.
    #[must_use]
    pub fn route<const N: usize>(
        mut self,
        path: &str,
        methods: [(Method, Action); N],
        handler: MethodRouter<Api>,
    ) -> Self {
        let routes = methods.map(|(method, action)| RestRoute {
            method,
            path: path.to_owned(),
            action,
        });
        let layer = middleware::from_fn_with_state(routes.to_vec(), authorize);
        self.router = self.router.route(path, handler.layer(layer));
        self.list.extend(routes);
        self
    }

    /// Adds the routes of `other`.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.list.extend(other.list);
        self
    }

    /// Provides `value` to the handlers as an [`Extension`](axum::Extension).
    #[must_use]
    pub fn with_extension<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.router = self.router.layer(axum::Extension(value));
        self
    }

    /// Returns all routes in insertion order.
    pub fn list(&self) -> &[RestRoute] {
        &self.list
    }

    pub(crate) fn into_router(self) -> Router<Api> {
        self.router
    }
}

/// Authorizes a request before its body is read.
async fn authorize(State(routes): State<Vec<RestRoute>>, request: Request, next: Next) -> Response {
    let Some(route) = routes
        .iter()
        .find(|route| route.method == *request.method())
    else {
        let methods: Vec<_> = routes.iter().map(|route| route.method.as_str()).collect();
        return http_errors::method_not_allowed(&methods.join(", "));
    };
    let allowed = match request.extensions().get::<Principal>() {
        Some(principal) => authz::check(principal.identity(), route.action),
        None => Err(Problem::unauthenticated("Unauthenticated")),
    };
    match allowed {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}
