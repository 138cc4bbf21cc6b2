//! HTTP server of the admission webhooks. Any client in the cluster can reach it, so requests are
//! treated as untrusted.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::CONNECTION;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Json, Router};
use kube::core::DynamicObject;
use kube::core::admission::{AdmissionRequest, AdmissionResponse, AdmissionReview};
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use torii_runtime::ServeOptions;

use super::inject::Injector;
use super::metrics::record;
use super::queue::BodyQueue;
use super::validate::AdmissionValidator;

/// Maximum number of connections. An API server opens one for each concurrent request, and runs at
/// most 600 requests at once by default. This is enough for three of them.
const MAX_CONNECTIONS: usize = 2048;
/// Idle timeout of connections. It exceeds the API server's own 90 s, because closing first can
/// race with a request that the API server does not retry. A new connection also costs more than
/// most requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Serves `router` until `stop` is canceled.
///
/// Each connection carries one request at a time, so that the connection limit bounds the requests.
/// With HTTP/2, a queued request could also use up the flow control window of those ahead of it.
/// The API server uses HTTP/1.1 for a webhook behind a Service anyway.
///
/// # Errors
/// Fails if the listener's local address cannot be read.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    router: Router,
    stop: CancellationToken,
) -> io::Result<()> {
    let mut tls = Arc::unwrap_or_clone(tls);
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    torii_runtime::fd_limit::raise_limit();
    let defaults = ServeOptions::new("webhook");
    let options = ServeOptions {
        header_read_timeout: IDLE_TIMEOUT,
        // Applies to clients that use HTTP/2 without negotiating it.
        max_streams: 1,
        // No client authenticates. Leave room to accept a connection that evicts another.
        max_unauthenticated: MAX_CONNECTIONS.min(defaults.max_connections * 3 / 4),
        authn_timeout: Duration::from_secs(3600),
        ..defaults
    };
    torii_runtime::serve_tls(listener, Arc::new(tls), router, stop, options).await
}

/// Returns the router for `POST /validate` and, if `injector` is set, `POST /inject`. Each has its
/// own queue, so that a burst of pods cannot make the API server skip validation.
pub(crate) fn router(validator: AdmissionValidator, injector: Option<Injector>) -> Router {
    let validating = post(validate)
        .route_layer(from_fn_with_state("/validate", record))
        .with_state((Arc::new(validator), Arc::new(BodyQueue::new())));
    let router = Router::new().route("/validate", validating);
    let Some(injector) = injector else {
        return router;
    };
    let mutating = post(inject_sidecar)
        .route_layer(from_fn_with_state("/inject", record))
        .with_state((Arc::new(injector), Arc::new(BodyQueue::new())));
    router.route("/inject", mutating)
}

async fn validate(
    State((validator, queue)): State<(Arc<AdmissionValidator>, Arc<BodyQueue>)>,
    request: Request,
) -> Result<Response, StatusCode> {
    let body = queue.read(request).await?;
    let control_planes = validator.control_planes.clone();
    // `body` keeps its share of the budget, which now stands for the document.
    let check = body
        .clone()
        .process(move |bytes| Ok(validator.validate(&parse(bytes)?)));
    let (mut response, write) = check.await?;
    if let Some(write) = write {
        control_planes.check(write, &mut response).await;
    }
    drop(body);
    Ok(respond(response))
}

async fn inject_sidecar(
    State((injector, queue)): State<(Arc<Injector>, Arc<BodyQueue>)>,
    request: Request,
) -> Result<Response, StatusCode> {
    let body = queue.read(request).await?;
    let cache = Arc::clone(&injector);
    let decide = body.clone().process(move |bytes| {
        let request = parse(bytes)?;
        let response = cache.admit_from_cache(&request).map(respond);
        Ok((
            response,
            AdmissionResponse::from(&request),
            request.namespace,
        ))
    });
    let (response, mut denial, namespace) = decide.await?;
    if let Some(response) = response {
        return Ok(response);
    }
    match injector.get_namespace(&namespace.unwrap_or_default()).await {
        // Parse again, so that only the raw bytes are kept while waiting for the API server.
        Ok(namespace) => {
            let admit = move |bytes: &[u8]| injector.admit(&parse(bytes)?, namespace.as_ref());
            body.process(move |bytes| admit(bytes).map(respond)).await
        }
        Err(status) => {
            (denial.allowed, denial.result) = (false, *status);
            // This pod may be partitioned and no longer the leader. Close the connection so that
            // the next request can reach another pod.
            Ok(([(CONNECTION, "close")], respond(denial)).into_response())
        }
    }
}

/// Parses an AdmissionReview. The object is not typed, so that it keeps the fields of newer
/// Kubernetes versions.
fn parse(bytes: &[u8]) -> Result<AdmissionRequest<DynamicObject>, StatusCode> {
    let review =
        serde_json::from_slice::<AdmissionReview<DynamicObject>>(bytes).map_err(|error| {
            // The message can quote the object.
            tracing::debug!(column = error.column(), "failed to parse AdmissionReview");
            StatusCode::BAD_REQUEST
        })?;
    review.try_into().map_err(|_| StatusCode::BAD_REQUEST)
}

fn respond(response: AdmissionResponse) -> Response {
    Json(response.into_review()).into_response()
}

#[cfg(test)]
mod tests;
