//! HTTP transport for requests to a single node.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, IF_MATCH, USER_AGENT};
use http::{Method, Request, Response, Uri};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use torii_auth::tls::explain_handshake_error;

use crate::context::RedactedString;

use super::ClientError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Idle time before TCP keepalive probes start.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(10);
/// Interval between keepalive probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Number of unacknowledged probes after which the connection is closed.
const KEEPALIVE_RETRIES: u32 = 3;

/// A request to the REST API.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// HTTP method.
    pub method: Method,
    /// Path and query, starting with a slash.
    pub path: String,
    /// Request body; may be empty.
    pub body: Bytes,
    /// Media type of the body.
    pub content_type: &'static str,
    /// Whether the request can safely be sent more than once.
    pub idempotent: bool,
    /// Timeout for receiving the response headers.
    pub timeout: Duration,
    /// Key that lets the server apply a change only once across retries.
    pub idempotency_key: Option<String>,
    /// `ETag` that the resource must still have.
    pub if_match: Option<String>,
}

impl HttpRequest {
    /// Creates a request with no body and a 30 s timeout.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        let is_write = matches!(method, Method::PUT | Method::DELETE);
        Self {
            idempotency_key: is_write.then(|| uuid::Uuid::new_v4().to_string()),
            idempotent: method != Method::POST,
            method,
            path: path.into(),
            body: Bytes::new(),
            content_type: "application/json",
            timeout: Duration::from_secs(30),
            if_match: None,
        }
    }
}

/// A failure to get a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransportError {
    /// The request did not reach a control plane, so it was not applied.
    NotSent(String),
    /// The request may have reached the control plane.
    Interrupted(String),
}

impl TransportError {
    /// Returns the error message.
    pub fn reason(&self) -> &str {
        match self {
            Self::NotSent(reason) | Self::Interrupted(reason) => reason,
        }
    }
}

/// An HTTP/1.1 client that trusts only the given CAs and reuses connections.
#[derive(Clone, Debug)]
pub struct HttpTransport {
    client: legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

impl HttpTransport {
    /// Creates a transport that trusts the PEM certificates in `ca`. If `ca` is empty, only plain
    /// HTTP works.
    ///
    /// # Errors
    /// Fails if the certificates cannot be parsed.
    pub fn new(ca: &str) -> Result<Self, ClientError> {
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls_config(ca)?)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp_connector());
        Ok(Self {
            client: legacy::Client::builder(TokioExecutor::new()).build(connector),
        })
    }

    /// Sends a request to the node at `base` and returns once the response headers arrive.
    ///
    /// # Errors
    /// Fails if no response arrives. The error tells whether the node may have received the
    /// request.
    pub async fn send(
        &self,
        base: &Uri,
        call: &HttpRequest,
        token: Option<&RedactedString>,
    ) -> Result<Response<Incoming>, TransportError> {
        let request = build_request(base, call, token)?;
        let result = tokio::time::timeout(call.timeout, self.client.request(request)).await;
        match result {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_connect() || explain_handshake_error(&error).is_some() => {
                Err(TransportError::NotSent(root_cause(&error)))
            }
            Ok(Err(error)) if is_not_http(&error) => Err(TransportError::NotSent(
                "the response is not HTTP; check that the URL uses https:// and the REST port (5682)".to_owned(),
            )),
            Ok(Err(error)) => Err(TransportError::Interrupted(root_cause(&error))),
            Err(_) => Err(TransportError::Interrupted(format!(
                "no response within {} s",
                call.timeout.as_secs()
            ))),
        }
    }
}

/// Returns a TCP connector with a short connect timeout and keepalive.
pub fn tcp_connector() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    // Response bodies have no timeout, so only keepalive detects a node that loses power
    // mid-response.
    tcp.set_keepalive(Some(KEEPALIVE_IDLE));
    tcp.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
    tcp.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    tcp
}

/// Returns a TLS configuration that trusts only the PEM certificates in `ca`.
///
/// # Errors
/// Fails if the certificates cannot be parsed.
pub fn tls_config(ca: &str) -> Result<ClientConfig, ClientError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(ca.as_bytes()) {
        let certificate = certificate.map_err(|error| ClientError::Ca(error.to_string()))?;
        roots
            .add(certificate)
            .map_err(|error| ClientError::Ca(error.to_string()))?;
    }
    if roots.is_empty() && !ca.trim().is_empty() {
        return Err(ClientError::Ca("no certificate found".to_owned()));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| ClientError::Ca(error.to_string()))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(config)
}

fn build_request(
    base: &Uri,
    call: &HttpRequest,
    token: Option<&RedactedString>,
) -> Result<Request<Full<Bytes>>, TransportError> {
    let not_sent = |error: &dyn std::fmt::Display| TransportError::NotSent(error.to_string());
    let uri = Uri::builder()
        .scheme(base.scheme_str().unwrap_or("https"))
        .authority(base.authority().map_or("", |authority| authority.as_str()))
        .path_and_query(call.path.as_str())
        .build()
        .map_err(|error| not_sent(&error))?;
    let mut request = Request::builder()
        .method(call.method.clone())
        .uri(uri)
        .header(ACCEPT, "application/json")
        .header(USER_AGENT, concat!("torii/", env!("CARGO_PKG_VERSION")));
    if !call.body.is_empty() {
        request = request.header(CONTENT_TYPE, call.content_type);
    }
    if let Some(key) = &call.idempotency_key {
        request = request.header("idempotency-key", key);
    }
    if let Some(etag) = &call.if_match {
        request = request.header(IF_MATCH, etag);
    }
    if let Some(token) = token {
        let mut value =
            HeaderValue::try_from(format!("Bearer {}", token.expose())).map_err(|_| {
                TransportError::NotSent("the token contains invalid characters".to_owned())
            })?;
        value.set_sensitive(true);
        request = request.header(AUTHORIZATION, value);
    }
    request
        .body(Full::new(call.body.clone()))
        .map_err(|error| not_sent(&error))
}

/// Returns whether the peer sent something other than HTTP, such as a TLS alert.
fn is_not_http(error: &(dyn Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.any(|cause| {
        cause
            .downcast_ref::<hyper::Error>()
            .is_some_and(hyper::Error::is_parse)
    })
}

/// Returns the most useful description of `error`: an explanation of a known error, or else its
/// root cause.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    if let Some(explanation) = explain_handshake_error(error) {
        return explanation.to_owned();
    }
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    match cause.downcast_ref::<io::Error>().map(io::Error::kind) {
        // The default message ("deadline has elapsed") does not say what timed out.
        Some(io::ErrorKind::TimedOut) => "connection timed out".to_owned(),
        _ => cause.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_has_clear_message() {
        let elapsed = tokio::time::timeout(Duration::ZERO, std::future::pending::<()>()).await;
        let connecting = io::Error::new(io::ErrorKind::TimedOut, elapsed.unwrap_err());
        assert_eq!(root_cause(&connecting), "connection timed out");
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        assert_eq!(root_cause(&refused), refused.to_string());
    }
}
