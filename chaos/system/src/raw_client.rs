//! A low-level client that can leave connections half open and requests unfinished.
//!
//! It is independent of any particular API.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_stream::StreamExt as _;
use torii_auth::tls::{TlsIdentity, certificates_from_pem, client_config};

/// Timeout for each network operation. A response body that takes longer is treated as an open
/// stream.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

pub type Body = UnsyncBoxBody<Bytes, !>;

/// Returns a complete body.
pub fn full_body(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).boxed_unsync()
}

/// Returns a body that sends `bytes` and never ends.
pub fn unfinished_body(bytes: impl Into<Bytes>) -> Body {
    let first = tokio_stream::once(Ok(Frame::data(bytes.into())));
    StreamBody::new(first.chain(tokio_stream::pending())).boxed_unsync()
}

/// Returns a gRPC frame whose prefix announces `length` bytes.
pub fn grpc_frame(bytes: &[u8], length: usize) -> Bytes {
    let length = u32::try_from(length).unwrap();
    [&[0], &length.to_be_bytes()[..], bytes].concat().into()
}

/// A server address with its TLS configuration.
#[derive(Clone)]
pub struct Port {
    address: SocketAddr,
    tls: Option<TlsConnector>,
    /// Source address of connections. With `None`, the kernel chooses it.
    source: Option<IpAddr>,
}

/// The parts of a response that tests compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawResponse {
    /// HTTP status.
    pub status: u16,
    /// gRPC status, or `None` if the response is not gRPC or the stream is still open.
    pub grpc: Option<u16>,
    /// The body, or the gRPC status message.
    pub text: String,
}

impl Port {
    /// Creates a TLS port that is verified against `ca`. `identity` is the client certificate.
    pub fn secure(address: SocketAddr, ca: &Path, identity: Option<TlsIdentity>) -> Self {
        let ca = certificates_from_pem(&std::fs::read(ca).unwrap()).unwrap();
        let config = client_config(&ca, identity, &[b"h2"]).unwrap();
        Self {
            address,
            tls: Some(TlsConnector::from(Arc::new(config))),
            source: None,
        }
    }

    /// Creates a plaintext port.
    pub fn plain(address: SocketAddr) -> Self {
        Self {
            address,
            tls: None,
            source: None,
        }
    }

    /// Returns the same port with `address` as the source of connections.
    #[must_use]
    pub fn with_source(&self, address: impl Into<IpAddr>) -> Self {
        Self {
            source: Some(address.into()),
            ..self.clone()
        }
    }

    /// Opens a TCP connection without sending anything.
    pub async fn connect_tcp(&self) -> Result<TcpStream, String> {
        let connect = async {
            let socket = TcpSocket::new_v4()?;
            if let Some(source) = self.source {
                socket.bind(SocketAddr::new(source, 0))?;
            }
            socket.connect(self.address).await
        };
        let connected = tokio::time::timeout(IO_TIMEOUT, connect)
            .await
            .map_err(|_| "timed out connecting".to_owned())?;
        connected.map_err(|error| error.to_string())
    }

    /// Opens a TLS connection and sends only `bytes`.
    pub async fn send_partial(&self, bytes: &[u8]) -> Result<TlsStream<TcpStream>, String> {
        let mut stream = self.tls_handshake(self.connect_tcp().await?).await?;
        let written = async {
            stream.write_all(bytes).await?;
            stream.flush().await
        };
        let written = tokio::time::timeout(IO_TIMEOUT, written).await;
        // A timeout is not an error, because the server may stop reading to apply backpressure.
        written
            .unwrap_or(Ok(()))
            .map_err(|error| error.to_string())?;
        Ok(stream)
    }

    async fn tls_handshake(&self, tcp: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let tls = self.tls.as_ref().ok_or("port does not use TLS")?;
        let name = ServerName::from(self.address.ip());
        let stream = tokio::time::timeout(IO_TIMEOUT, tls.connect(name, tcp))
            .await
            .map_err(|_| "timed out in the TLS handshake".to_owned())?;
        stream.map_err(|error| error.to_string())
    }

    /// Opens an HTTP/2 connection.
    pub async fn connect(&self) -> Result<Http2Client, String> {
        let tcp = self.connect_tcp().await?;
        tcp.set_nodelay(true).map_err(|error| error.to_string())?;
        match self.tls {
            Some(_) => self.http2_handshake(self.tls_handshake(tcp).await?).await,
            None => self.http2_handshake(tcp).await,
        }
    }

    async fn http2_handshake<S>(&self, stream: S) -> Result<Http2Client, String>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (sender, connection) = handshake.map_err(|error| error.to_string())?;
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        Ok(Http2Client {
            sender,
            connection: tokio::spawn(async move {
                // It matters only that the connection closed, not why.
                let _ = connection.await;
            }),
            base_url: format!("{scheme}://{}", self.address),
        })
    }
}

/// An HTTP/2 connection. It ACKs pings until it is dropped.
pub struct Http2Client {
    sender: SendRequest<Body>,
    connection: JoinHandle<()>,
    base_url: String,
}

impl Drop for Http2Client {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Http2Client {
    /// Returns whether the server has closed the connection.
    pub fn is_closed(&self) -> bool {
        self.connection.is_finished()
    }

    /// Waits until the server closes the connection.
    pub async fn wait_closed(&mut self) {
        let _ = (&mut self.connection).await;
    }

    /// Returns a request builder for `path`.
    pub fn request(&self, method: &Method, path: &str) -> http::request::Builder {
        let uri = format!("{}{path}", self.base_url);
        Request::builder().method(method.clone()).uri(uri)
    }

    /// Returns a request builder for a gRPC method, `/package.Service/Method`.
    pub fn grpc_request(&self, path: &str) -> http::request::Builder {
        self.request(&Method::POST, path)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
    }

    /// Sends a request. The caller does not have to await the response.
    pub fn send(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = hyper::Result<Response<Incoming>>> + Send + use<> {
        self.sender.clone().send_request(request)
    }

    /// Sends a request and reads the response. For a stream that stays open, returns the status
    /// from its headers.
    pub async fn round_trip(&self, request: Request<Body>) -> Result<RawResponse, String> {
        self.round_trip_within(IO_TIMEOUT, request).await
    }

    /// Like [`Self::round_trip`], but waits up to `timeout` for the response headers.
    pub async fn round_trip_within(
        &self,
        timeout: Duration,
        request: Request<Body>,
    ) -> Result<RawResponse, String> {
        let response = tokio::time::timeout(timeout, self.send(request)).await;
        let response = response.map_err(|_| "timed out waiting for a response".to_owned())?;
        let (head, body) = response.map_err(|error| format!("{error:?}"))?.into_parts();
        let status = head.status.as_u16();
        let is_grpc = head
            .headers
            .get("content-type")
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        let grpc_status = |fields: &http::HeaderMap| {
            let code = fields.get("grpc-status")?.to_str().ok()?.parse().ok()?;
            let text = fields.get("grpc-message").map(|text| text.as_bytes());
            let text = String::from_utf8_lossy(text.unwrap_or_default()).into_owned();
            Some((code, text))
        };
        let mut grpc = grpc_status(&head.headers);
        let mut text = String::new();
        // Skip the body of a successful REST response, because it may be a stream that never ends.
        if grpc.is_none() && (is_grpc || !head.status.is_success()) {
            match tokio::time::timeout(IO_TIMEOUT, body.collect()).await {
                Ok(Ok(collected)) => {
                    grpc = collected.trailers().and_then(grpc_status);
                    text = String::from_utf8_lossy(&collected.to_bytes()).into_owned();
                }
                Ok(Err(error)) => return Err(format!("{error:?}")),
                Err(_) => {}
            }
        }
        let (code, reason) = grpc.map_or((None, text), |(code, reason)| (Some(code), reason));
        Ok(RawResponse {
            status,
            grpc: code,
            text: reason,
        })
    }
}
