//! Opens connections to the API server as the kubeconfig says: directly or through a proxy, with its
//! CA, client certificate and server name. `kube`'s own connector never offers HTTP/2.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::{HeaderValue, Uri};
use hyper_rustls::{
    FixedServerNameResolver, HttpsConnectorBuilder, MaybeHttpsStream, builderstates,
};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use kube::Config;
use kube::client::ConfigExt as _;
use percent_encoding::percent_decode_str;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tower::timeout::Timeout;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _};

use super::ConnectError;

/// Timeout of the TCP handshake, which the kernel answers however busy the API server is.
const TCP_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of all handshakes together. It is client-go's timeout for that of TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection to the API server or to a proxy. Only that to a proxy can have TLS of its own.
type Route = MaybeHttpsStream<TokioIo<TcpStream>>;
pub(super) type Connector = BoxCloneSyncService<Uri, MaybeHttpsStream<Route>, BoxError>;

/// Connectors that differ in the protocols that they offer.
pub(super) struct Connectors {
    /// Prefers HTTP/2.
    pub(super) any_version: Connector,
    pub(super) http1: Connector,
}

impl Connectors {
    /// # Errors
    /// Fails if the certificates, the server name or the proxy URL cannot be used.
    pub(super) fn new(config: &Config) -> Result<Self, ConnectError> {
        let tls = config.rustls_client_config()?;
        let name = config
            .tls_server_name
            .clone()
            .map(ServerName::try_from)
            .transpose()
            .map_err(|_| ConnectError::ServerName)?;
        let with_tls = || -> HttpsConnectorBuilder<builderstates::WantsProtocols1> {
            let builder = HttpsConnectorBuilder::new().with_tls_config(tls.clone());
            match name.clone().map(FixedServerNameResolver::new) {
                Some(name) => builder.https_or_http().with_server_name_resolver(name),
                None => builder.https_or_http(),
            }
        };
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(TCP_TIMEOUT));
        let route: BoxCloneSyncService<Uri, Route, BoxError> = match &config.proxy_url {
            None => BoxCloneSyncService::new(
                tcp.map_response(MaybeHttpsStream::Http)
                    .map_err(BoxError::from),
            ),
            Some(url) if matches!(url.scheme_str(), Some("http" | "https")) => {
                let to_proxy = with_tls().enable_http1().wrap_connector(tcp);
                let mut tunnel = Tunnel::new(url.clone(), to_proxy);
                if let Some(credentials) = proxy_authorization(url) {
                    tunnel = tunnel.with_auth(credentials);
                }
                BoxCloneSyncService::new(tunnel.map_err(BoxError::from))
            }
            Some(_) => return Err(ConnectError::ProxyScheme),
        };
        let limited = |connector| Connector::new(Timeout::new(connector, CONNECT_TIMEOUT));
        let any_version = with_tls().enable_all_versions();
        Ok(Self {
            any_version: limited(any_version.wrap_connector(route.clone())),
            http1: limited(with_tls().enable_http1().wrap_connector(route)),
        })
    }
}

/// Returns the `Proxy-Authorization` header for the `USER:PASSWORD` in a proxy's URL.
fn proxy_authorization(url: &Uri) -> Option<HeaderValue> {
    let (credentials, _) = url.authority()?.as_str().rsplit_once('@')?;
    let credentials = BASE64.encode(percent_decode_str(credentials).collect::<Vec<_>>());
    HeaderValue::try_from(format!("Basic {credentials}")).ok()
}
