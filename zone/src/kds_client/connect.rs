//! The connection to a node of the global, and the headers of every call on it (kds §1.1, §1.3).

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, UdpSocket};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};
use tower::ServiceExt as _;

use torii_api::admin::expiry;
use torii_auth::tls::{
    ALPN_H2, TlsError, certificates_from_pem, client_config_with_known, meaning,
};
use torii_auth::token::{self, TokenFileError};
use torii_auth::{TrustBundle, Validity};
use torii_kds::kuma::{self, BadHeader, ZoneInstanceId};

use super::KdsClient;
use crate::config::{GlobalAddress, ZoneConfig};

/// Time for a connection with TLS.
const CONNECTED: Duration = Duration::from_secs(5);
/// The part of it in which all addresses of a name have their turn.
const ANSWERED: Duration = Duration::from_secs(4);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    /// No CA certificate to trust.
    #[error(
        "no certificate to check the global with: say --global-ca-file FILE (`ca.crt` of `torii global init`)"
    )]
    NoCa,
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// The token's file.
    #[error(transparent)]
    Token(#[from] TokenFileError),
    /// No connection.
    #[error("cannot connect to the global at {address}: {reason}")]
    Transport {
        /// Address of the global.
        address: String,
        /// Why.
        reason: String,
    },
    /// The file has no certificate that can be used.
    #[error("--global-ca-file: {0}")]
    Certificate(#[from] TlsError),
    /// An address that is none.
    #[error("the global's address cannot be used: {0}")]
    Address(#[from] http::Error),
    /// A value that a header cannot carry.
    #[error(transparent)]
    Header(#[from] BadHeader),
}

/// Connects. The only thing with a time limit is the connection itself, never a call on it (kds §1.1).
pub(super) async fn channel(
    config: &ZoneConfig,
    authorities: &TrustBundle,
    address: &GlobalAddress,
) -> Result<Channel, ConnectError> {
    let failed = |error: tonic::transport::Error| ConnectError::Transport {
        address: address.to_string(),
        reason: cause(&error),
    };
    let endpoint = Endpoint::from_shared(format!("http://{}", address.authority()))
        .map_err(failed)?
        .tcp_nodelay(true)
        .connect_timeout(CONNECTED)
        // Not more often than every 20 s: Kuma counts faster ones as an attack (kds §1.1).
        .http2_keep_alive_interval(Duration::from_secs(20))
        .keep_alive_timeout(Duration::from_secs(15))
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(16 << 20);
    if !address.tls {
        return endpoint.connect().await.map_err(failed);
    }
    let path = config.global_ca_file.as_ref().ok_or(ConnectError::NoCa)?;
    let trusted = authorities.instead_of(&read(path).await?)?;
    let trusted = certificates_from_pem(trusted.as_bytes())?;
    let tls = TlsConnector::from(Arc::new(client_config_with_known(&trusted, ALPN_H2)?));
    // TLS is ours, so that a global may show the very certificate of the file; tonic only sees the stream in it.
    let origin = Uri::builder()
        .scheme("https")
        .authority(address.authority())
        .path_and_query("/")
        .build()?;
    let host = address.host.clone();
    let connector = tower::service_fn(move |uri| encrypted(uri, host.clone(), tls.clone()));
    let endpoint = endpoint.origin(origin);
    endpoint
        .connect_with_connector(connector)
        .await
        .map_err(failed)
}

async fn encrypted(
    uri: Uri,
    host: String,
    tls: TlsConnector,
) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let stream = tcp(HttpConnector::new()).oneshot(uri).await;
    let stream = stream.map_err(io::Error::other)?.into_inner();
    tls.connect(name, stream).await.map(TokioIo::new)
}

/// Connections for TLS to go over. A name may have several addresses: one that is silent must not take the time of the others.
fn tcp<R>(mut connector: HttpConnector<R>) -> HttpConnector<R> {
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(ANSWERED));
    connector
}

/// A call with the zone's headers. The token file is read for each, so that tokens rotate without a restart.
pub(super) async fn request<T>(
    upstream: &KdsClient,
    message: T,
) -> Result<Request<T>, ConnectError> {
    let config = &upstream.config;
    let token = match &config.token_file {
        Some(path) => Some(token::from_text(&read(path).await?, path)?),
        None => None,
    };
    let validity = token.as_deref().and_then(Validity::of_token);
    if let Some(token) = &validity {
        expiry::measure_zone(&config.name, token);
    }
    upstream.set(|standing| standing.token = validity);
    let mut request = Request::new(message);
    kuma::zone_headers(
        request.metadata_mut(),
        &config.name,
        &upstream.about.version,
        false,
        token.as_deref(),
    )?;
    let process = ZoneInstanceId {
        address: place(config).await,
        ..ZoneInstanceId::clone(&upstream.process)
    };
    process.add_to(request.metadata_mut())?;
    Ok(request)
}

/// Address of the zone: by that the global tells it from another one with a copy of its folder. For one that listens on all
/// addresses of its machine it is the one that it calls from.
pub(super) async fn place(config: &ZoneConfig) -> IpAddr {
    if !config.address.is_unspecified() {
        return config.address;
    }
    for global in &config.globals {
        let called_from = async {
            let socket = UdpSocket::bind((config.address, 0)).await?;
            // Nothing is sent.
            socket.connect((global.host.as_str(), global.port)).await?;
            socket.local_addr()
        };
        if let Ok(from) = called_from.await {
            return from.ip();
        }
    }
    config.address
}

async fn read(path: &Path) -> Result<String, ConnectError> {
    tokio::fs::read_to_string(path)
        .await
        .map_err(|source| ConnectError::File {
            path: path.to_owned(),
            source,
        })
}

/// Cause of a failure: what it means, or the last error in its chain. Tonic's own text alone is "transport error".
fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    let last = std::iter::successors(Some(error), |error| error.source()).last();
    let words = || last.unwrap_or(error).to_string();
    meaning(error).map_or_else(words, str::to_owned)
}

/// Why a stream failed, for the operator of the zone. Whatever is no KDS answers with something that no gRPC is.
pub(super) fn failure(status: &Status) -> String {
    const HERE: &str = "--global-address must be the global's port for zones: grpcs://ADDRESS:5685";
    if let Some(meaning) = meaning(status) {
        return format!("{meaning}; {HERE}");
    }
    let words = status.message();
    let foreign = ["protocol error", "operation was canceled", "http2 error"];
    if status.code() == Code::Unimplemented || foreign.iter().any(|one| words.contains(one)) {
        return format!("this is no global's port for zones ({words}); {HERE}");
    }
    if words.contains("a dataplane token is needed") {
        return format!("this is a zone's port for its proxies; {HERE}");
    }
    format!("{:?}: {words}", status.code())
}

#[cfg(test)]
mod tests;
