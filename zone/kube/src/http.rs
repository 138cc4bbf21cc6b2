//! HTTPS client with bearer token authentication, used for the API server and the control plane's
//! REST API.

use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, USER_AGENT};
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the response headers, and separately for the body unless it is streamed.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// HTTP/2 keepalive interval and timeout. Needed because watches can be idle for minutes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Source of the bearer token.
#[derive(Clone)]
pub(crate) enum Bearer {
    /// No token. The client may authenticate with a certificate instead.
    None,
    /// A static token.
    Fixed(String),
    /// A token file. It is read for each request because the token is rotated before it expires.
    File(PathBuf),
}

/// Error from a request that got no complete response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpClientError {
    /// The connection failed or timed out, or the response was incomplete.
    #[error("request to {server} failed: {reason}")]
    Unreachable {
        /// Address of the server.
        server: String,
        /// Cause of the failure.
        reason: String,
    },
    /// The token cannot be read or is not a valid header value.
    #[error("{0}")]
    Credential(String),
}

/// HTTPS client for one server. Clones are cheap and share the connection pool.
#[derive(Clone)]
pub(crate) struct HttpsClient {
    client: legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    base: Uri,
    bearer: Bearer,
}

impl HttpsClient {
    pub(crate) fn new(base: Uri, tls: ClientConfig, bearer: Bearer) -> Self {
        Self::build(base, None, tls, bearer)
    }

    /// Creates a client that verifies the server certificate against `name` instead of the host in
    /// `base`.
    pub(crate) fn with_server_name(
        base: Uri,
        name: ServerName<'static>,
        tls: ClientConfig,
        bearer: Bearer,
    ) -> Self {
        Self::build(base, Some(name), tls, bearer)
    }

    fn build(
        base: Uri,
        name: Option<ServerName<'static>>,
        tls: ClientConfig,
        bearer: Bearer,
    ) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let mut connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http();
        if let Some(name) = name {
            let name = FixedServerNameResolver::new(name);
            connector = connector.with_server_name_resolver(name);
        }
        let connector = connector.enable_all_versions().wrap_connector(tcp);
        let client = legacy::Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .http2_keep_alive_timeout(KEEPALIVE_INTERVAL)
            .http2_keep_alive_while_idle(true)
            .build(connector);
        Self {
            client,
            base,
            bearer,
        }
    }

    /// Sends a request and returns as soon as the response headers arrive. The request URI is a
    /// path and query.
    pub(crate) async fn send_streaming(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Incoming>, HttpClientError> {
        let (mut head, body) = request.into_parts();
        head.uri = self.resolve_uri(&head.uri)?;
        let agent = HeaderValue::from_static(concat!("torii-kube/", env!("CARGO_PKG_VERSION")));
        head.headers.insert(USER_AGENT, agent);
        if let Some(token) = self.token()? {
            let mut value =
                HeaderValue::try_from(format!("Bearer {}", token.trim())).map_err(|_| {
                    HttpClientError::Credential("the token contains invalid characters".to_owned())
                })?;
            value.set_sensitive(true);
            head.headers.insert(AUTHORIZATION, value);
        }
        let request = Request::from_parts(head, Full::new(Bytes::from(body)));
        match tokio::time::timeout(REQUEST_TIMEOUT, self.client.request(request)).await {
            Ok(response) => response.map_err(|error| self.unreachable(root_cause(&error))),
            Err(_) => Err(self.timeout_error()),
        }
    }

    /// Sends a request and returns the complete response.
    pub(crate) async fn send(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Bytes>, HttpClientError> {
        let (head, body) = self.send_streaming(request).await?.into_parts();
        match tokio::time::timeout(REQUEST_TIMEOUT, body.collect()).await {
            Ok(Ok(body)) => Ok(Response::from_parts(head, body.to_bytes())),
            Ok(Err(error)) => Err(self.unreachable(root_cause(&error))),
            Err(_) => Err(self.timeout_error()),
        }
    }

    /// Returns an `Unreachable` error for this server.
    pub(crate) fn unreachable(&self, reason: String) -> HttpClientError {
        HttpClientError::Unreachable {
            server: self.base.to_string(),
            reason,
        }
    }

    fn timeout_error(&self) -> HttpClientError {
        self.unreachable(format!(
            "no response within {} s",
            REQUEST_TIMEOUT.as_secs()
        ))
    }

    /// Appends the request path to the base URL. The base can have a path prefix when several
    /// clusters share one address.
    fn resolve_uri(&self, uri: &Uri) -> Result<Uri, HttpClientError> {
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let base = self.base.path().trim_end_matches('/');
        let mut parts = self.base.clone().into_parts();
        let joined = format!("{base}{path}").parse();
        parts.path_and_query = Some(
            joined.map_err(|error: http::uri::InvalidUri| self.unreachable(error.to_string()))?,
        );
        Uri::from_parts(parts).map_err(|error| self.unreachable(error.to_string()))
    }

    fn token(&self) -> Result<Option<String>, HttpClientError> {
        match &self.bearer {
            Bearer::None => Ok(None),
            Bearer::Fixed(token) => Ok(Some(token.clone())),
            Bearer::File(path) => std::fs::read_to_string(path).map(Some).map_err(|error| {
                HttpClientError::Credential(format!(
                    "failed to read token file {}: {error}",
                    path.display()
                ))
            }),
        }
    }
}

impl fmt::Debug for HttpsClient {
    /// Omits the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HttpsClient").field(&self.base).finish()
    }
}

/// Builds a TLS configuration that trusts only `trusted` and presents `identity`, if any, as the
/// client certificate.
///
/// # Errors
/// Returns a message if a CA certificate or the client certificate is invalid.
pub(crate) fn tls_config(
    trusted: Vec<CertificateDer<'static>>,
    identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    for certificate in trusted {
        roots
            .add(certificate)
            .map_err(|error| format!("invalid CA certificate: {error}"))?;
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    match identity {
        Some((chain, key)) => config
            .with_client_auth_cert(chain, key)
            .map_err(|error| format!("invalid client certificate: {error}")),
        None => Ok(config.with_no_client_auth()),
    }
}

/// Parses one or more PEM certificates.
///
/// # Errors
/// Returns a message if the PEM is invalid or contains no certificate.
pub(crate) fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err("no certificate found".to_owned()),
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(format!("invalid PEM: {error}")),
    }
}

/// Returns the message of the last error in the source chain, which is the most specific one.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_uri_keeps_base_path() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let resolve = |base: &str| {
            let client = HttpsClient::new(
                base.parse().unwrap(),
                tls_config(Vec::new(), None).unwrap(),
                Bearer::None,
            );
            client
                .resolve_uri(&"/api/v1/pods?limit=5".parse().unwrap())
                .unwrap()
                .to_string()
        };
        assert_eq!(
            resolve("https://10.0.0.1:6443"),
            "https://10.0.0.1:6443/api/v1/pods?limit=5"
        );
        assert_eq!(
            resolve("https://a/k8s/c1/"),
            "https://a/k8s/c1/api/v1/pods?limit=5"
        );
    }
}
