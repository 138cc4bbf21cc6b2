//! Passes each request to the routers of the node's current role. The listeners outlive the roles.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;
use torii_api::Problem;
use tower::ServiceExt as _;

use crate::ports::ZoneRouters;

/// How long a request waits for the node to take on a role.
const ROLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A port whose requests the leader answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Port {
    Dataplane,
    Api,
    Http,
}

/// The routers of the current role, or none between two roles. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct CurrentRouters(watch::Sender<Option<Arc<ZoneRouters>>>);

impl CurrentRouters {
    pub(crate) fn set(&self, routers: Option<ZoneRouters>) {
        self.0.send_replace(routers.map(Arc::new));
    }

    /// Returns the router for a listener.
    pub(crate) fn router(&self, port: Port) -> Router {
        let current = self.clone();
        Router::new().fallback(move |request: Request| async move {
            current.dispatch(port, request, |_| true).await
        })
    }

    /// Returns the router of the diagnostics port. `starting` answers while the node has no role.
    pub(crate) fn diagnostics(&self, starting: Router) -> Router {
        let current = self.clone();
        Router::new().fallback(move |request: Request| async move {
            let routers = current.0.borrow().clone();
            call(
                routers.map_or(starting, |routers| routers.diagnostics.clone()),
                request,
            )
            .await
        })
    }

    /// Answers a request as soon as the node has routers that `may_serve` it.
    pub(super) async fn dispatch(
        &self,
        port: Port,
        request: Request,
        may_serve: fn(&ZoneRouters) -> bool,
    ) -> Response {
        let mut changes = self.0.subscribe();
        let waiting = changes.wait_for(|routers| routers.as_deref().is_some_and(may_serve));
        let router = match timeout(ROLE_TIMEOUT, waiting).await {
            Ok(Ok(routers)) => routers.as_deref().map(|routers| match port {
                Port::Dataplane => routers.dataplane.clone(),
                Port::Api => routers.api.clone(),
                Port::Http => routers.http.clone(),
            }),
            _ => None,
        };
        match router {
            Some(router) => call(router, request).await,
            None => failure(
                is_grpc(&request),
                Problem::unavailable("the zone is starting or electing a leader; try again"),
            ),
        }
    }
}

pub(super) async fn call(router: Router, request: Request) -> Response {
    let Ok(response) = router.oneshot(request).await;
    response
}

pub(super) fn is_grpc(request: &Request) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Reports a transient failure in the client's protocol.
pub(super) fn failure(is_grpc: bool, problem: Problem) -> Response {
    if is_grpc {
        tonic::Status::unavailable(problem.detail).into_http()
    } else {
        problem.into_response()
    }
}
