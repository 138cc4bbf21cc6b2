//! HTTP transport for requests to a single node.

use std::error::Error;
use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, StatusCode, Uri};
use reqwest::{Client, ClientBuilder, redirect};
use rustls::ClientConfig;
use tokio::time::timeout;
use torii_auth::tls::{
    certificates_from_pem, client_config, explain_handshake_error, install_provider,
    pinned_client_config,
};

use crate::context::RedactedString;

use super::{ClientError, HttpRequest, ProxyVariables};

/// Timeout for connecting, including the proxy and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// HTTP/2 ping interval and timeout. Pings end a watch on a hung node if there is no other node.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// How long an unused connection is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a health check.
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// How to connect to a node.
#[derive(Clone, Debug)]
pub enum ConnectVia {
    /// Through the proxy that the variables select for the node, if any.
    Proxy(ProxyVariables),
    /// Directly.
    Direct,
}

/// A failure to get a response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    /// The request did not reach a control plane, so it was not applied.
    #[error("{0}")]
    NotSent(String),
    /// The request may have reached the control plane.
    #[error("{0}")]
    Interrupted(String),
    /// The response exceeds this many bytes.
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
}

/// A response with any status.
#[derive(Debug)]
pub struct HttpResponse {
    /// Status code.
    pub status: StatusCode,
    /// Response headers.
    pub headers: HeaderMap,
    /// The whole body. Empty if a streaming request succeeded.
    pub body: Bytes,
    /// Source of the unread part of the body.
    pub(super) unread: reqwest::Response,
}

/// An HTTP client for one node. It reuses connections.
#[derive(Clone, Debug)]
pub struct HttpTransport {
    /// Scheme and authority of the node.
    address: String,
    client: Client,
    /// Has its own connections, so that a health check never waits behind a large body.
    health_client: Client,
    is_proxied: bool,
}

impl HttpTransport {
    /// Creates a transport for the node at `url` that trusts the PEM certificates in `ca`. If `ca`
    /// is empty, it trusts the system's CAs.
    ///
    /// # Errors
    /// Fails if the certificates or the proxy URL are invalid.
    pub fn new(url: &Uri, ca: &str, via: &ConnectVia) -> Result<Self, ClientError> {
        let mut tls = tls_config(ca)?;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let authority = url.authority().map(ToString::to_string).unwrap_or_default();
        let proxy = match via {
            ConnectVia::Proxy(variables) => variables.select(url)?,
            ConnectVia::Direct => None,
        };
        let build = || {
            let builder = if ca.is_empty() && url.scheme_str() == Some("https") {
                install_provider();
                Client::builder()
            } else {
                Client::builder().tls_backend_preconfigured(tls.clone())
            };
            let mut builder = without_proxy_or_redirects(builder)
                .user_agent(concat!("torii/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT_TIMEOUT)
                .pool_idle_timeout(IDLE_TIMEOUT)
                .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
                .http2_keep_alive_timeout(KEEPALIVE_INTERVAL);
            if let Some(proxy) = &proxy {
                builder = builder.proxy(proxy.clone());
            }
            let client = builder.build();
            client.map_err(|error| ClientError::Request(root_cause(&error)))
        };
        Ok(Self {
            address: format!("{}://{authority}", url.scheme_str().unwrap_or("https")),
            client: build()?,
            health_client: build()?,
            is_proxied: proxy.is_some(),
        })
    }

    /// Returns the node's URL, without a trailing slash.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sends a request once.
    ///
    /// # Errors
    /// Fails if no complete response arrives. The error tells whether the node may have received
    /// the request.
    pub async fn send(
        &self,
        request: &HttpRequest,
        token: Option<&RedactedString>,
    ) -> Result<HttpResponse, TransportError> {
        let url = format!("{}{}", self.address, request.path);
        let mut builder = self
            .client
            .request(request.method.clone(), url)
            .header(ACCEPT, "application/json")
            .headers(request.headers.clone())
            .body(request.body.clone());
        if !request.body.is_empty() || request.method == http::Method::PUT {
            builder = builder.header(CONTENT_TYPE, request.content_type);
        }
        if let Some(token) = token {
            builder = builder.bearer_auth(token.expose());
        }
        let mut response = self.step(request.timeout, builder.send()).await?;
        let mut body = BytesMut::new();
        if !(request.streaming && response.status().is_success()) {
            while let Some(chunk) = self.step(request.timeout, response.chunk()).await? {
                if body.len() + chunk.len() > request.max_response_bytes {
                    return Err(TransportError::TooLarge(request.max_response_bytes));
                }
                body.extend_from_slice(&chunk);
            }
        }
        Ok(HttpResponse {
            status: response.status(),
            headers: std::mem::take(response.headers_mut()),
            body: body.freeze(),
            unread: response,
        })
    }

    /// Checks that the node's process responds. `GET /` needs no token and no quorum.
    pub(super) async fn check_health(&self) -> Result<(), TransportError> {
        let check = async {
            let mut response = self.health_client.get(&self.address).send().await?;
            // Read the body, so that the connection can be reused.
            while response.chunk().await?.is_some() {}
            Ok(())
        };
        self.step(HEALTH_CHECK_TIMEOUT, check).await
    }

    /// Runs one step of an exchange with a timeout, and classifies its failure.
    async fn step<T>(
        &self,
        limit: Duration,
        step: impl Future<Output = reqwest::Result<T>>,
    ) -> Result<T, TransportError> {
        let Ok(result) = timeout(limit, step).await else {
            let reason = format!("no response within {} s", limit.as_secs());
            return Err(TransportError::Interrupted(reason));
        };
        result.map_err(|error| {
            let cause = root_cause(&error);
            if error.is_connect() && self.is_proxied {
                TransportError::NotSent(format!("{cause} (through the proxy in HTTPS_PROXY)"))
            } else if error.is_connect() || explain_handshake_error(&error).is_some() {
                TransportError::NotSent(cause)
            } else if error.is_builder() {
                TransportError::NotSent(format!("invalid address or token: {cause}"))
            } else if is_not_http(&error) {
                TransportError::NotSent(
                    "the response is not HTTP; check that the URL uses https:// and the REST port (5682)".to_owned(),
                )
            } else {
                TransportError::Interrupted(cause)
            }
        })
    }
}

/// Returns a reqwest builder that trusts only the PEM certificates in `ca`, which may be empty. The
/// client ignores proxy variables and never follows redirects.
///
/// Use this instead of `reqwest::Client::builder`, which needs a process-wide crypto provider and
/// the system's CA certificates even for plain HTTP.
///
/// # Errors
/// Fails if the certificates cannot be parsed.
pub fn direct_client(ca: &str) -> Result<ClientBuilder, ClientError> {
    let builder = Client::builder().tls_backend_preconfigured(tls_config(ca)?);
    Ok(without_proxy_or_redirects(builder))
}

fn without_proxy_or_redirects(builder: ClientBuilder) -> ClientBuilder {
    builder.no_proxy().redirect(redirect::Policy::none())
}

/// Returns a TLS configuration that trusts only the PEM certificates in `ca`. A server may also
/// present one of them itself, as with the certificate that Kuma generates.
///
/// # Errors
/// Fails if the certificates cannot be parsed.
pub fn tls_config(ca: &str) -> Result<ClientConfig, ClientError> {
    let config = match ca.trim() {
        "" => client_config(&[], None, &[]),
        _ => certificates_from_pem(ca.as_bytes()).and_then(|cas| pinned_client_config(&cas, &[])),
    };
    config.map_err(|error| ClientError::Ca(error.to_string()))
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

/// Returns whether the peer sent something other than HTTP, such as a TLS alert.
fn is_not_http(error: &(dyn Error + 'static)) -> bool {
    causes(error)
        .filter_map(|cause| cause.downcast_ref())
        .any(hyper::Error::is_parse)
}

/// Returns the most useful description of `error`: an explanation of a known error, or else its
/// root cause.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    if let Some(explanation) = explain_handshake_error(error) {
        return explanation.to_owned();
    }
    let cause = causes(error).last().unwrap_or(error);
    let io_kind = cause.downcast_ref().map(io::Error::kind);
    // The default messages, such as "deadline has elapsed", do not say what timed out.
    if io_kind == Some(io::ErrorKind::TimedOut)
        || error.downcast_ref().is_some_and(reqwest::Error::is_timeout)
    {
        return "connection timed out".to_owned();
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_has_clear_message() {
        let elapsed = timeout(Duration::ZERO, std::future::pending::<()>()).await;
        let connecting = io::Error::new(io::ErrorKind::TimedOut, elapsed.unwrap_err());
        assert_eq!(root_cause(&connecting), "connection timed out");
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        assert_eq!(root_cause(&refused), refused.to_string());
    }
}
