//! The list of a server's routes: what the router is made from, and what tests go through.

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

/// A route with what callers can do there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestRoute {
    /// Method.
    pub method: Method,
    /// Path with `{parameters}`.
    pub path: String,
    /// The right that it needs at least. A handler may ask for more once it knows the resources.
    pub action: Action,
}

/// Routes, each with the right that it needs: a caller without it is refused before his request's body is read, and a
/// method that is not listed is not served.
#[derive(Clone, Debug, Default)]
pub struct Routes {
    router: Router<Api>,
    list: Vec<RestRoute>,
}

impl Routes {
    /// None.
    pub fn new() -> Self {
        Self::default()
    }

    /// With a path, its methods and what they need, and who answers them.
    #[must_use]
    pub fn at<const N: usize>(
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
        let check = middleware::from_fn_with_state(routes.to_vec(), check);
        self.router = self.router.route(path, handler.layer(check));
        self.list.extend(routes);
        self
    }

    /// With those of another list.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.list.extend(other.list);
        self
    }

    /// With a value that the handlers find as an [`Extension`](axum::Extension).
    #[must_use]
    pub fn with<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.router = self.router.layer(axum::Extension(value));
        self
    }

    /// All of them, in the order in which they were added.
    pub fn list(&self) -> &[RestRoute] {
        &self.list
    }

    pub(crate) fn into_router(self) -> Router<Api> {
        self.router
    }
}

/// Refuses who may not, before anything of the body is read.
async fn check(State(routes): State<Vec<RestRoute>>, request: Request, next: Next) -> Response {
    let Some(route) = routes
        .iter()
        .find(|route| route.method == *request.method())
    else {
        let methods: Vec<_> = routes.iter().map(|route| route.method.as_str()).collect();
        return http_errors::no_method(&methods.join(", "));
    };
    let allowed = match request.extensions().get::<Principal>() {
        Some(proof) => authz::check(proof.identity(), route.action),
        None => Err(Problem::unauthenticated("Unauthenticated")),
    };
    match allowed {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into_response(),
    }
}
