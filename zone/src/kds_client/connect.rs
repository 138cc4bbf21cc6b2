//! Connects to a global control plane node and adds the zone's headers to each request
//! (kds §1.1, §1.3).

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::TryFutureExt as _;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::CertificateError;
use rustls::pki_types::ServerName;
use tokio::net::UdpSocket;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tower::ServiceExt as _;

use torii_api::admin::expiry;
use torii_auth::tls::{
    ALPN_H2, TlsError, certificates_from_pem, explain_handshake_error, pinned_client_config,
};
use torii_auth::token::{self, TokenFileError};
use torii_auth::{TrustBundle, Validity};
use torii_resource::{ResourceKey, kinds};
use torii_store::Store;

use super::global_nodes;
use torii_kds::kuma::{self, InvalidKdsHeader, ZoneInstanceId};

use super::liveness::{Liveness, ObservedSocket};
use super::{KdsClient, token_renewal};
use crate::config::{GlobalAddress, ZoneConfig};

/// Timeout for establishing a connection, including TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the TCP connection, divided among all addresses of a hostname.
const TCP_CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// A failure to connect to the global control plane.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    /// No CA certificate is configured.
    #[error(
        "cannot verify the global control plane's certificate: set --global-ca-file FILE to the global's `ca.crt`"
    )]
    NoCa,
    /// A file could not be read.
    #[error("failed to read {path}: {source}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A quorum did not confirm that this node leads the zone.
    #[error(transparent)]
    NotLeader(#[from] torii_store::Error),
    /// The token file is invalid.
    #[error(transparent)]
    Token(#[from] TokenFileError),
    /// The connection failed.
    #[error("failed to connect to the global control plane at {address}: {reason}")]
    Transport {
        /// Address of the global.
        address: String,
        /// The cause of the failure.
        reason: String,
    },
    /// The CA file has no usable certificate.
    #[error("invalid --global-ca-file: {0}")]
    Certificate(#[from] TlsError),
    /// The address is not a valid URI authority.
    #[error("invalid global address: {0}")]
    Address(#[from] http::Error),
    /// A value is not valid in a header.
    #[error(transparent)]
    Header(#[from] InvalidKdsHeader),
}

/// Returns the trust bundle synced from the global. Empty until its first CA rotation.
pub(super) fn trust_bundle(store: &Store) -> TrustBundle {
    let key = ResourceKey::of::<kinds::Config>("", kinds::TRUST_BUNDLE_CONFIG);
    let view = store.view();
    let config = view
        .get(&key)
        .and_then(|resource| resource.decode::<kinds::Config>().ok());
    let bundle = config.and_then(|config| serde_json::from_str(&config.config).ok());
    bundle.unwrap_or_default()
}

/// Returns whether this node can connect to any global node, or the zone has none. It opens no stream.
pub(crate) async fn reaches_global(config: &ZoneConfig, store: &Store) -> bool {
    let (bundle, liveness) = (trust_bundle(store), Liveness::default());
    let nodes = global_nodes::all(config).await;
    let attempts = nodes.iter().map(|node| {
        tokio::time::timeout(
            CONNECT_TIMEOUT,
            open_channel(config, &bundle, node, &liveness),
        )
    });
    let results = futures::future::join_all(attempts).await;
    nodes.is_empty() || results.iter().any(|result| matches!(result, Ok(Ok(_))))
}

/// Connects to a global. Only connecting has a timeout; calls on the connection have none
/// (kds §1.1). Received bytes are reported to `liveness`.
pub(super) async fn open_channel(
    config: &ZoneConfig,
    trust_bundle: &TrustBundle,
    address: &GlobalAddress,
    liveness: &Liveness,
) -> Result<Channel, ConnectError> {
    let transport_error = |error: tonic::transport::Error| ConnectError::Transport {
        address: address.to_string(),
        reason: describe_cause(&error),
    };
    let endpoint = Endpoint::from_shared(format!("http://{}", address.authority()))
        .map_err(transport_error)?
        .connect_timeout(CONNECT_TIMEOUT)
        // Kuma treats pings more frequent than every 20 s as abuse (kds §1.1).
        .http2_keep_alive_interval(Duration::from_secs(20))
        .keep_alive_timeout(Duration::from_secs(15))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20);
    let liveness = liveness.clone();
    if !address.tls {
        let connector =
            tower::service_fn(move |uri| connect_tcp(uri, liveness.clone()).map_ok(TokioIo::new));
        let connected = endpoint.connect_with_connector(connector).await;
        return connected.map_err(transport_error);
    }
    let path = config.global_ca_file.as_ref().ok_or(ConnectError::NoCa)?;
    let trusted = trust_bundle.resolve(&read_file(path).await?)?;
    let trusted = certificates_from_pem(trusted.as_bytes())?;
    let tls = TlsConnector::from(Arc::new(pinned_client_config(&trusted, ALPN_H2)?));
    // Do TLS outside tonic, so that a global can present the pinned certificate itself instead of
    // one signed by it.
    let origin = Uri::builder()
        .scheme("https")
        .authority(address.authority())
        .path_and_query("/")
        .build()?;
    let host = address.host.clone();
    let san = config.global_san.clone();
    let connector = tower::service_fn(move |uri| {
        connect_as_either(
            uri,
            host.clone(),
            san.clone(),
            tls.clone(),
            liveness.clone(),
        )
    });
    let endpoint = endpoint.origin(origin);
    endpoint
        .connect_with_connector(connector)
        .await
        .map_err(transport_error)
}

/// Verifies the certificate against `host`, and tries `san` if the certificate lacks that name.
async fn connect_as_either(
    uri: Uri,
    host: String,
    san: Option<String>,
    tls: TlsConnector,
    liveness: Liveness,
) -> io::Result<TokioIo<TlsStream<ObservedSocket>>> {
    let lacks_name = |error: &io::Error| {
        matches!(
            error.get_ref().and_then(|inner| inner.downcast_ref()),
            Some(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
            ))
        )
    };
    let first = connect_tls(uri.clone(), host, tls.clone(), liveness.clone()).await;
    match (first, san) {
        (Err(error), Some(san)) if lacks_name(&error) => connect_tls(uri, san, tls, liveness).await,
        (result, _) => result,
    }
}

async fn connect_tls(
    uri: Uri,
    host: String,
    tls: TlsConnector,
    liveness: Liveness,
) -> io::Result<TokioIo<TlsStream<ObservedSocket>>> {
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let socket = connect_tcp(uri, liveness).await?;
    tls.connect(name, socket).await.map(TokioIo::new)
}

async fn connect_tcp(uri: Uri, liveness: Liveness) -> io::Result<ObservedSocket> {
    let socket = configure_tcp(HttpConnector::new()).oneshot(uri).await;
    Ok(liveness.observe(socket.map_err(io::Error::other)?.into_inner()))
}

/// Configures the TCP connector. The timeout is split across a hostname's addresses, so that an
/// unresponsive one cannot use all of it.
fn configure_tcp<R>(mut connector: HttpConnector<R>) -> HttpConnector<R> {
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(TCP_CONNECT_TIMEOUT));
    connector
}

/// Reads the token that the operator provided, if the zone has one.
pub(super) async fn read_token(config: &ZoneConfig) -> Result<Option<String>, ConnectError> {
    match &config.token_file {
        Some(path) => Ok(Some(token::from_text(&read_file(path).await?, path)?)),
        None => Ok(None),
    }
}

/// Returns the zone's newest token, and shows its expiry in status and metrics.
pub(super) async fn load_token(kds: &KdsClient) -> Result<Option<String>, ConnectError> {
    let Some(original) = read_token(&kds.config).await? else {
        return Ok(None);
    };
    let token = token_renewal::current(kds, &original);
    let validity = Validity::from_token(&token);
    if let Some(validity) = &validity {
        expiry::record_zone_token(&kds.config.name, validity);
    }
    kds.update_status(|status| {
        status.token = validity;
        status.original_token = if token == original {
            None
        } else {
            Validity::from_token(&original)
        };
    });
    Ok(Some(token))
}

/// Builds a request with the zone's headers. The token file is read every time, so tokens can
/// rotate without a restart.
pub(super) async fn build_request<T>(
    kds: &KdsClient,
    message: T,
) -> Result<Request<T>, ConnectError> {
    // A new stream replaces that of the zone's other node, so a deposed leader must not open one.
    if crate::cluster::id(&kds.store.view()).is_some() {
        kds.store.linearizable().await?;
    }
    let config = &kds.config;
    let token = load_token(kds).await?;
    let mut request = Request::new(message);
    kuma::add_zone_headers(
        request.metadata_mut(),
        &config.name,
        &kds.server_info.version,
        false,
        token.as_deref(),
    )?;
    let instance = ZoneInstanceId {
        address: source_address(config).await,
        ..ZoneInstanceId::clone(&kds.instance)
    };
    instance.add_to(request.metadata_mut())?;
    Ok(request)
}

/// Returns the zone's IP address, which lets the global distinguish it from a zone with a copy of
/// its data directory. If the zone listens on all interfaces, this is its source address toward the
/// global.
pub(super) async fn source_address(config: &ZoneConfig) -> IpAddr {
    if !config.address.is_unspecified() {
        return config.address;
    }
    for global in &config.globals {
        let local_addr = async {
            let socket = UdpSocket::bind((config.address, 0)).await?;
            // Connecting a UDP socket only selects a route and sends nothing.
            socket.connect((global.host.as_str(), global.port)).await?;
            socket.local_addr()
        };
        if let Ok(from) = local_addr.await {
            return from.ip();
        }
    }
    config.address
}

async fn read_file(path: &Path) -> Result<String, ConnectError> {
    tokio::fs::read_to_string(path)
        .await
        .map_err(|source| ConnectError::File {
            path: path.to_owned(),
            source,
        })
}

/// Returns a readable cause: a known TLS failure, or the last error in the chain. Tonic's own
/// message is only "transport error".
fn describe_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let last = std::iter::successors(Some(error), |error| error.source()).last();
    let fallback = || last.unwrap_or(error).to_string();
    explain_handshake_error(error).map_or_else(fallback, str::to_owned)
}

/// Describes a stream failure for the operator, with a hint if the peer is not a KDS server.
pub(super) fn describe_failure(status: &Status) -> String {
    const HINT: &str =
        "--global-address must be the global control plane's KDS port: grpcs://ADDRESS:5685";
    if let Some(meaning) = explain_handshake_error(status) {
        return format!("{meaning}; {HINT}");
    }
    let message = status.message();
    let non_grpc_errors = ["protocol error", "operation was canceled", "http2 error"];
    if status.code() == Code::Unimplemented
        || non_grpc_errors.iter().any(|text| message.contains(text))
    {
        return format!("the address is not a KDS port ({message}); {HINT}");
    }
    if message.contains("expected a dataplane token") {
        return format!("the address is a zone's data plane port; {HINT}");
    }
    format!("{:?}: {message}", status.code())
}

#[cfg(test)]
mod tests;
