//! A minimal HTTPS client that behaves like Go's: HTTP/1.1, no ALPN and one connection per request.
//! Tests see responses unmodified.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use http::Request;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use torii_local::LocalDeployment;
use torii_testing::{Client, Response};

use crate::DEADLINE;

/// A client for one HTTPS server.
#[derive(Debug)]
pub(crate) struct HttpsClient {
    address: SocketAddr,
    config: Arc<ClientConfig>,
    bearer: Option<String>,
}

/// Returns a client for the global REST API with an admin token.
pub(crate) async fn admin_client(deployment: &LocalDeployment) -> HttpsClient {
    let arguments = [
        "generate",
        "user-token",
        "--name",
        "e2e",
        "--group",
        "mesh-system:admin",
    ];
    let token = deployment.torii(&arguments, "").await.unwrap();
    let address = (deployment.layout().node_address(0), 5682);
    HttpsClient::new(address, &deployment.layout().global_ca()).bearer(&token)
}

impl HttpsClient {
    /// Creates a client that trusts the CA certificate in the file `ca`.
    pub(crate) fn new(address: impl Into<SocketAddr>, ca: &Path) -> Self {
        torii_auth::tls::install_provider();
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(ca).unwrap() {
            roots.add(certificate.unwrap()).unwrap();
        }
        let config = ClientConfig::builder_with_provider(torii_auth::tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self {
            address: address.into(),
            config: Arc::new(config),
            bearer: None,
        }
    }

    /// Sends `token` as a bearer token with every request.
    pub(crate) fn bearer(mut self, token: &str) -> Self {
        self.bearer = Some(format!("Bearer {}", token.trim()));
        self
    }

    /// Sends a request and reads the entire response.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&str>,
    ) -> Response {
        tokio::time::timeout(DEADLINE, self.exchange(method, path, headers, body))
            .await
            .unwrap_or_else(|_| panic!("{method} {path}: request timed out"))
    }

    /// Sends a GET request and returns the JSON body. Panics unless the status is 200.
    pub(crate) async fn get(&self, path: &str) -> Value {
        let response = self
            .send("GET", path, &[("accept", "application/json")], None)
            .await;
        assert_eq!(response.status, 200, "{path}: {}", response.body);
        response.json()
    }

    async fn exchange(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&str>,
    ) -> Response {
        let tcp = TcpStream::connect(self.address).await.unwrap();
        let name = ServerName::from(self.address.ip());
        let tls = TlsConnector::from(Arc::clone(&self.config))
            .connect(name, tcp)
            .await
            .unwrap();
        let mut client = Client::from_stream(tls).await.unwrap();
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", self.address.to_string());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(bearer) = &self.bearer {
            request = request.header("authorization", bearer);
        }
        client
            .send(request, body.unwrap_or_default())
            .await
            .unwrap()
    }
}
