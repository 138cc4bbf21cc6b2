//! A server that is asked over HTTP with a token: the API server, and REST of the plane.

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
/// Time limit for the head of an answer, and again for its body unless that goes on.
const PATIENCE: Duration = Duration::from_secs(30);
/// A connection that is silent for so long is asked whether it lives: watches say nothing for minutes.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// Token that requests carry.
#[derive(Clone)]
pub(crate) enum Bearer {
    /// Nothing, or a certificate.
    None,
    /// A token that stays.
    Fixed(String),
    /// A file whose token is replaced before it ends.
    File(PathBuf),
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HttpClientError {
    /// Nothing came back, or not all of it.
    #[error("{server} cannot be asked: {reason}")]
    Unreachable {
        /// Address of the server.
        server: String,
        /// Cause of the failure.
        reason: String,
    },
    /// Token that cannot be read, or cannot be sent.
    #[error("{0}")]
    Credential(String),
}

/// Client of one server. Cheap to clone: all clones share its connections.
#[derive(Clone)]
pub(crate) struct HttpsClient {
    client: legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    base: Uri,
    bearer: Bearer,
}

impl HttpsClient {
    pub(crate) fn new(base: Uri, tls: ClientConfig, bearer: Bearer) -> Self {
        Self::with(base, None, tls, bearer)
    }

    /// Client of a server at an address that its certificate does not have: it must have this name.
    pub(crate) fn named(
        base: Uri,
        name: ServerName<'static>,
        tls: ClientConfig,
        bearer: Bearer,
    ) -> Self {
        Self::with(base, Some(name), tls, bearer)
    }

    fn with(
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
            .http2_keep_alive_interval(KEEPALIVE)
            .http2_keep_alive_timeout(KEEPALIVE)
            .http2_keep_alive_while_idle(true)
            .build(connector);
        Self {
            client,
            base,
            bearer,
        }
    }

    /// Asks, and returns when the head of the answer is there. The request's URI is a path with its query.
    pub(crate) async fn open(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Incoming>, HttpClientError> {
        let (mut head, body) = request.into_parts();
        head.uri = self.at(&head.uri)?;
        let agent = HeaderValue::from_static(concat!("torii-kube/", env!("CARGO_PKG_VERSION")));
        head.headers.insert(USER_AGENT, agent);
        if let Some(token) = self.token()? {
            let mut value =
                HeaderValue::try_from(format!("Bearer {}", token.trim())).map_err(|_| {
                    HttpClientError::Credential(
                        "the token has characters that no token has".to_owned(),
                    )
                })?;
            value.set_sensitive(true);
            head.headers.insert(AUTHORIZATION, value);
        }
        let request = Request::from_parts(head, Full::new(Bytes::from(body)));
        match tokio::time::timeout(PATIENCE, self.client.request(request)).await {
            Ok(answer) => answer.map_err(|error| self.unreachable(innermost(&error))),
            Err(_) => Err(self.late()),
        }
    }

    /// Asks, and returns the whole answer.
    pub(crate) async fn ask(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Bytes>, HttpClientError> {
        let (head, body) = self.open(request).await?.into_parts();
        match tokio::time::timeout(PATIENCE, body.collect()).await {
            Ok(Ok(body)) => Ok(Response::from_parts(head, body.to_bytes())),
            Ok(Err(error)) => Err(self.unreachable(innermost(&error))),
            Err(_) => Err(self.late()),
        }
    }

    /// An error of this server's.
    pub(crate) fn unreachable(&self, reason: String) -> HttpClientError {
        HttpClientError::Unreachable {
            server: self.base.to_string(),
            reason,
        }
    }

    fn late(&self) -> HttpClientError {
        self.unreachable(format!("no answer within {} s", PATIENCE.as_secs()))
    }

    /// The base may have a path of its own: several clusters behind one address.
    fn at(&self, asked: &Uri) -> Result<Uri, HttpClientError> {
        let path = asked.path_and_query().map_or("/", |path| path.as_str());
        let base = self.base.path().trim_end_matches('/');
        let mut parts = self.base.clone().into_parts();
        let whole = format!("{base}{path}").parse();
        parts.path_and_query = Some(
            whole.map_err(|error: http::uri::InvalidUri| self.unreachable(error.to_string()))?,
        );
        Uri::from_parts(parts).map_err(|error| self.unreachable(error.to_string()))
    }

    fn token(&self) -> Result<Option<String>, HttpClientError> {
        match &self.bearer {
            Bearer::None => Ok(None),
            Bearer::Fixed(token) => Ok(Some(token.clone())),
            Bearer::File(path) => std::fs::read_to_string(path).map(Some).map_err(|error| {
                HttpClientError::Credential(format!(
                    "cannot read the token file {}: {error}",
                    path.display()
                ))
            }),
        }
    }
}

impl fmt::Debug for HttpsClient {
    /// Without the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HttpsPeer").field(&self.base).finish()
    }
}

/// TLS that trusts these certificates alone, and shows one when there is one.
///
/// # Errors
/// A sentence that says what cannot be used.
pub(crate) fn tls(
    trusted: Vec<CertificateDer<'static>>,
    identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    for certificate in trusted {
        roots
            .add(certificate)
            .map_err(|error| format!("a CA certificate cannot be used: {error}"))?;
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots);
    match identity {
        Some((chain, key)) => config
            .with_client_auth_cert(chain, key)
            .map_err(|error| format!("the client certificate cannot be used: {error}")),
        None => Ok(config.with_no_client_auth()),
    }
}

/// The certificates of a PEM text, one at least.
///
/// # Errors
/// A sentence that says what is wrong.
pub(crate) fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match certificates {
        Ok(certificates) if certificates.is_empty() => {
            Err("there is no certificate in it".to_owned())
        }
        Ok(certificates) => Ok(certificates),
        Err(error) => Err(format!("it is no PEM: {error}")),
    }
}

/// The last of a chain of causes: the one that says something.
fn innermost(error: &(dyn Error + 'static)) -> String {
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
    fn the_path_of_a_base_stays() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let at = |base: &str| {
            let peer = HttpsClient::new(
                base.parse().unwrap(),
                tls(Vec::new(), None).unwrap(),
                Bearer::None,
            );
            peer.at(&"/api/v1/pods?limit=5".parse().unwrap())
                .unwrap()
                .to_string()
        };
        assert_eq!(
            at("https://10.0.0.1:6443"),
            "https://10.0.0.1:6443/api/v1/pods?limit=5"
        );
        assert_eq!(
            at("https://a/k8s/c1/"),
            "https://a/k8s/c1/api/v1/pods?limit=5"
        );
    }
}
