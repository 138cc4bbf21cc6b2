//! Builds the API client from the pod's service account or from a kubeconfig.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response};
use kube::client::ConfigExt as _;
use kube::client::retry::RetryPolicy;
use kube::config::InferConfigError;
use kube::{Client, Config};
use tokio::time::Instant;
use tower::retry::RetryLayer;
use tower::{Service, ServiceBuilder, service_fn};

use super::connector::Connectors;
use super::pool::{ConnectionPool, Keepalive};
use crate::telemetry;

/// Timeout for the response headers, including all retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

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
    /// The kubeconfig's server name is neither a hostname nor an IP address.
    #[error("invalid kubeconfig: tls-server-name must be a hostname or an IP address")]
    ServerName,
    /// The proxy is not an HTTP proxy. The message omits its URL, which can contain a password.
    #[error(
        "invalid proxy for the API server: proxy-url or HTTPS_PROXY must start with http:// or https://"
    )]
    ProxyScheme,
    /// The credentials or the CA certificate cannot be used.
    #[error("invalid Kubernetes client configuration: {0}")]
    Client(#[from] kube::Error),
}

/// What a client is used for, which decides how long it tolerates a failing API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientPurpose {
    /// Retries requests that get 429, 503 or 504 with backoff, and honors `Retry-After`.
    Controllers,
    /// Does not retry, because the deadlines of leader election require that an outage
    /// is seen at once.
    LeaderElection,
}

impl ClientPurpose {
    fn keepalive(self) -> Keepalive {
        let (interval, timeout) = match self {
            // Closing a connection that is only slow would restart all of its watches.
            Self::Controllers => (10, 15),
            // A dead connection is closed before the renew deadline, so the attempt that follows the
            // deadline gets a new one while the Lease is still valid.
            Self::LeaderElection => (4, 5),
        };
        Keepalive {
            interval: Duration::from_secs(interval),
            timeout: Duration::from_secs(timeout),
        }
    }
}

/// Returns a client for the API server of the in-cluster configuration or the kubeconfig. Its clones
/// share its connections.
pub(crate) async fn connect(purpose: ClientPurpose) -> Result<Client, ConnectError> {
    build(Config::infer().await?, purpose, purpose.keepalive())
}

fn build(
    mut config: Config,
    purpose: ClientPurpose,
    keepalive: Keepalive,
) -> Result<Client, ConnectError> {
    if config.accept_invalid_certs {
        return Err(ConnectError::Insecure);
    }
    let agent = HeaderValue::from_static(concat!("torii-kube/", env!("CARGO_PKG_VERSION")));
    config.headers.push((USER_AGENT, agent));
    let server = config.cluster_url.clone();
    let connectors = Connectors::new(&config)?;
    let pool = Arc::new(ConnectionPool::new(server, connectors, keepalive));
    let retries = RetryLayer::new(RetryPolicy::server_retry());
    let service = ServiceBuilder::new()
        .layer_fn(Measured)
        .timeout(REQUEST_TIMEOUT)
        .layer(config.base_uri_layer())
        .option_layer((purpose == ClientPurpose::Controllers).then_some(retries))
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .service(service_fn(move |request| Arc::clone(&pool).send(request)));
    Ok(Client::new(service, config.default_namespace))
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
        let started = Instant::now();
        let response = self.0.call(request);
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
mod tests;
