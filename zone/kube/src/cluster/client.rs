//! Builds the API client from the pod's service account or from a kubeconfig.

use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response};
use kube::client::ClientBuilder;
use kube::config::InferConfigError;
use kube::{Client, Config};
use tokio::time::Instant;
use tower::Service;
use tower::layer::layer_fn;
use tower::timeout::TimeoutLayer;

use super::watch::WATCH_TIMEOUT_SECS;
use crate::telemetry;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the response headers, including all retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the next bytes of a response body. An idle watch ends sooner.
const READ_TIMEOUT: Duration = Duration::from_secs(WATCH_TIMEOUT_SECS as u64 + 10);

/// Error from building the API client.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectError {
    /// There is no service account and no usable kubeconfig.
    #[error(
        "failed to load Kubernetes client configuration: {0}. Run in a pod with a service account, or set KUBECONFIG"
    )]
    InferConfig(#[from] InferConfigError),
    /// The kubeconfig disables certificate verification.
    #[error(
        "invalid kubeconfig: insecure-skip-tls-verify is not supported. Set the cluster's certificate-authority instead"
    )]
    Insecure,
    /// The credentials, the CA certificate or the proxy URL cannot be used.
    #[error("invalid Kubernetes client configuration: {0}")]
    Client(#[from] kube::Error),
}

/// Whether a client retries requests that get 429, 503 or 504.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientRetries {
    /// Retries with backoff, and honors `Retry-After`.
    Enabled,
    /// For leader election and failover, whose deadlines require that an outage is seen at once.
    Disabled,
}

/// Returns a client for the API server of the in-cluster configuration or the kubeconfig.
pub(crate) async fn connect(retries: ClientRetries) -> Result<Client, ConnectError> {
    build(Config::infer().await?, retries)
}

fn build(mut config: Config, retries: ClientRetries) -> Result<Client, ConnectError> {
    if config.accept_invalid_certs {
        return Err(ConnectError::Insecure);
    }
    config.default_retry = retries == ClientRetries::Enabled;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    config.reset_reader_on_write = true;
    let agent = HeaderValue::from_static(concat!("torii-kube/", env!("CARGO_PKG_VERSION")));
    config.headers.push((USER_AGENT, agent));
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&TimeoutLayer::new(REQUEST_TIMEOUT))
        .with_layer(&layer_fn(Measured))
        .build())
}

/// Records the result and the duration of each request.
struct Measured<S>(S);

impl<S, In, Out> Service<Request<In>> for Measured<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        // `Api` attaches the name of its method, such as `watch` or `patch_status`.
        let verb = request.extensions().get::<&'static str>().copied();
        let (started, response) = (Instant::now(), self.0.call(request));
        Box::pin(async move {
            let response = response.await;
            let code = response.as_ref().ok().map(Response::status);
            telemetry::record_api_request(verb.unwrap_or("get"), code, started.elapsed());
            response
        })
    }
}

/// Returns a client whose requests are answered by `router`, for tests that need a response that a
/// real API server does not give on demand.
#[cfg(test)]
pub(crate) fn stub_client(router: axum::Router) -> Client {
    Client::new(router, "default")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use axum::Router;
    use http::StatusCode;

    use super::*;
    use crate::cluster::ApiError;

    /// Sends a request to a server that is unavailable once and then refuses it.
    async fn first_error(retries: ClientRetries) -> ApiError {
        torii_auth::tls::install_provider();
        let requests = Arc::new(AtomicU32::new(0));
        let handler = move || {
            std::future::ready(match requests.fetch_add(1, Ordering::Relaxed) {
                0 => StatusCode::SERVICE_UNAVAILABLE,
                _ => StatusCode::FORBIDDEN,
            })
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, Router::new().fallback(handler)).await });
        let mut config = Config::new(url.parse().unwrap());
        config.root_cert = Some(Vec::new());
        let client = build(config, retries).unwrap();
        client.apiserver_version().await.unwrap_err().into()
    }

    #[tokio::test]
    async fn client_without_retries_reports_an_outage_at_once() {
        assert!(first_error(ClientRetries::Disabled).await.is_unavailable());
        assert!(first_error(ClientRetries::Enabled).await.is_permanent());
    }
}
