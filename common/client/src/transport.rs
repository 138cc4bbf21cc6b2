//! A request to one node.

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
use torii_auth::tls::meaning;

use crate::context::RedactedString;

use super::ClientError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Silence on a connection after which the other end's machine is asked whether it is there.
const SILENCE: Duration = Duration::from_secs(10);
/// Interval of these questions.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Questions without an answer that end the connection.
const PROBES: u32 = 3;

/// A call to make.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// Method.
    pub method: Method,
    /// Path and query, beginning with a slash.
    pub path: String,
    /// Body; empty for none.
    pub body: Bytes,
    /// Media type of the body.
    pub content_type: &'static str,
    /// Whether doing it twice is the same as doing it once.
    pub idempotent: bool,
    /// Timeout for the head of the answer.
    pub timeout: Duration,
    /// Key under which a change is done once, however often it is sent.
    pub once: Option<String>,
    /// Entity tag that the resource must still have.
    pub if_match: Option<String>,
}

impl HttpRequest {
    /// A call without a body, for which half a minute must do.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        let changes = matches!(method, Method::PUT | Method::DELETE);
        Self {
            once: changes.then(|| uuid::Uuid::new_v4().to_string()),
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

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransportError {
    /// Request that did not reach a control plane, so nothing was done.
    NotSent(String),
    /// The request may have arrived.
    Cut(String),
}

impl TransportError {
    /// Text of the error.
    pub fn reason(&self) -> &str {
        match self {
            Self::NotSent(reason) | Self::Cut(reason) => reason,
        }
    }
}

/// HTTP/1.1 over TLS that trusts one CA. Kept-alive connections are reused.
#[derive(Clone, Debug)]
pub struct HttpTransport {
    client: legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

impl HttpTransport {
    /// Trusts the certificates in `ca` (PEM); with none, only plain HTTP works.
    pub fn new(ca: &str) -> Result<Self, ClientError> {
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls(ca)?)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp());
        Ok(Self {
            client: legacy::Client::builder(TokioExecutor::new()).build(connector),
        })
    }

    /// Asks the node at `base`; returns when the head of the answer is there.
    pub async fn send(
        &self,
        base: &Uri,
        call: &HttpRequest,
        token: Option<&RedactedString>,
    ) -> Result<Response<Incoming>, TransportError> {
        let request = request(base, call, token)?;
        let answer = tokio::time::timeout(call.timeout, self.client.request(request)).await;
        match answer {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) if error.is_connect() || meaning(&error).is_some() => {
                Err(TransportError::NotSent(innermost(&error)))
            }
            Ok(Err(error)) if is_no_http(&error) => Err(TransportError::NotSent(
                "it does not speak HTTP here: is it https://, and REST's port, 5682?".to_owned(),
            )),
            Ok(Err(error)) => Err(TransportError::Cut(innermost(&error))),
            Err(_) => Err(TransportError::Cut(format!(
                "no answer within {} s",
                call.timeout.as_secs()
            ))),
        }
    }
}

/// Connections for TLS to go over: nobody is waited for who does not answer at once.
pub fn tcp() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
    // A node that loses its power says nothing of it, and an answer may take as long as it likes once it has begun.
    tcp.set_keepalive(Some(SILENCE));
    tcp.set_keepalive_interval(Some(PROBE_INTERVAL));
    tcp.set_keepalive_retries(Some(PROBES));
    tcp
}

/// TLS that trusts the certificates in `ca` (PEM) alone.
///
/// # Errors
/// When they cannot be read.
pub fn tls(ca: &str) -> Result<ClientConfig, ClientError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(ca.as_bytes()) {
        let certificate = certificate.map_err(|error| ClientError::Ca(error.to_string()))?;
        roots
            .add(certificate)
            .map_err(|error| ClientError::Ca(error.to_string()))?;
    }
    if roots.is_empty() && !ca.trim().is_empty() {
        return Err(ClientError::Ca("it has no certificate in it".to_owned()));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| ClientError::Ca(error.to_string()))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(config)
}

fn request(
    base: &Uri,
    call: &HttpRequest,
    token: Option<&RedactedString>,
) -> Result<Request<Full<Bytes>>, TransportError> {
    let unsendable = |error: &dyn std::fmt::Display| TransportError::NotSent(error.to_string());
    let uri = Uri::builder()
        .scheme(base.scheme_str().unwrap_or("https"))
        .authority(base.authority().map_or("", |authority| authority.as_str()))
        .path_and_query(call.path.as_str())
        .build()
        .map_err(|error| unsendable(&error))?;
    let mut request = Request::builder()
        .method(call.method.clone())
        .uri(uri)
        .header(ACCEPT, "application/json")
        .header(USER_AGENT, concat!("torii/", env!("CARGO_PKG_VERSION")));
    if !call.body.is_empty() {
        request = request.header(CONTENT_TYPE, call.content_type);
    }
    if let Some(key) = &call.once {
        request = request.header("idempotency-key", key);
    }
    if let Some(tag) = &call.if_match {
        request = request.header(IF_MATCH, tag);
    }
    if let Some(token) = token {
        let mut value =
            HeaderValue::try_from(format!("Bearer {}", token.expose())).map_err(|_| {
                TransportError::NotSent("the token has characters that no token has".to_owned())
            })?;
        value.set_sensitive(true);
        request = request.header(AUTHORIZATION, value);
    }
    request
        .body(Full::new(call.body.clone()))
        .map_err(|error| unsendable(&error))
}

/// Whether what came back is no answer at all, e.g. a TLS alert.
fn is_no_http(error: &(dyn Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.any(|cause| {
        cause
            .downcast_ref::<hyper::Error>()
            .is_some_and(hyper::Error::is_parse)
    })
}

/// The cause that says something: what it means, or the last of the chain.
pub fn innermost(error: &(dyn Error + 'static)) -> String {
    if let Some(meaning) = meaning(error) {
        return meaning.to_owned();
    }
    let mut cause = error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    match cause.downcast_ref::<io::Error>().map(io::Error::kind) {
        // The system's own words are of a deadline that nobody knows.
        Some(io::ErrorKind::TimedOut) => "it does not answer".to_owned(),
        _ => cause.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silence_is_told_in_words_that_help() {
        let elapsed = tokio::time::timeout(Duration::ZERO, std::future::pending::<()>()).await;
        let connecting = io::Error::new(io::ErrorKind::TimedOut, elapsed.unwrap_err());
        assert_eq!(innermost(&connecting), "it does not answer");
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        assert_eq!(innermost(&refused), refused.to_string());
    }
}
