//! A visitor of a port: connections that may be left half open, requests that may stay unfinished, and the answers.
//!
//! Nothing here knows what is asked for.

use std::convert::Infallible;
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

/// Timeout of an answer. One that goes on for longer is an answer without an end.
const PATIENCE: Duration = Duration::from_secs(5);

pub type Body = UnsyncBoxBody<Bytes, Infallible>;

/// A whole body.
pub fn whole(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).boxed_unsync()
}

/// A body of which the rest never comes.
pub fn unfinished(bytes: impl Into<Bytes>) -> Body {
    let first = tokio_stream::once(Ok(Frame::data(bytes.into())));
    StreamBody::new(first.chain(tokio_stream::pending())).boxed_unsync()
}

/// A gRPC message with its prefix, which announces `length` bytes.
pub fn message(bytes: &[u8], length: usize) -> Bytes {
    let length = u32::try_from(length).unwrap();
    [&[0], &length.to_be_bytes()[..], bytes].concat().into()
}

/// Address of a port, and how one gets through its TLS.
#[derive(Clone)]
pub struct Port {
    address: SocketAddr,
    tls: Option<TlsConnector>,
    /// Source address of visitors; the system's choice when absent.
    from: Option<IpAddr>,
}

/// An answer: what distinguishes one from another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// HTTP status.
    pub status: u16,
    /// gRPC status; `None` when it is no gRPC answer, or has no end.
    pub grpc: Option<u16>,
    /// The body, or the message of the gRPC status.
    pub text: String,
}

impl Port {
    /// With TLS of this CA; `identity` is the visitor's certificate.
    pub fn secure(address: SocketAddr, ca: &Path, identity: Option<TlsIdentity>) -> Self {
        let ca = certificates_from_pem(&std::fs::read(ca).unwrap()).unwrap();
        let config = client_config(&ca, identity, &[b"h2"]).unwrap();
        Self {
            address,
            tls: Some(TlsConnector::from(Arc::new(config))),
            from: None,
        }
    }

    /// Without TLS.
    pub fn plain(address: SocketAddr) -> Self {
        Self {
            address,
            tls: None,
            from: None,
        }
    }

    /// The same port for visitors from this address.
    #[must_use]
    pub fn from(&self, address: impl Into<IpAddr>) -> Self {
        Self {
            from: Some(address.into()),
            ..self.clone()
        }
    }

    /// A connection on which nothing was said.
    pub async fn knock(&self) -> Result<TcpStream, String> {
        let connect = async {
            let socket = TcpSocket::new_v4()?;
            if let Some(from) = self.from {
                socket.bind(SocketAddr::new(from, 0))?;
            }
            socket.connect(self.address).await
        };
        let connected = tokio::time::timeout(PATIENCE, connect).await;
        let connected = connected.map_err(|_| "no connection in time".to_owned())?;
        connected.map_err(|error| error.to_string())
    }

    /// A connection with TLS on which these bytes were said, and nothing more.
    pub async fn whisper(&self, bytes: &[u8]) -> Result<TlsStream<TcpStream>, String> {
        let mut stream = self.encrypt(self.knock().await?).await?;
        let said = async {
            stream.write_all(bytes).await?;
            stream.flush().await
        };
        let said = tokio::time::timeout(PATIENCE, said).await;
        // Who does not read to the end has closed it, or holds the rest back.
        said.unwrap_or(Ok(())).map_err(|error| error.to_string())?;
        Ok(stream)
    }

    async fn encrypt(&self, tcp: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let tls = self.tls.as_ref().ok_or("the port has no TLS")?;
        let name = ServerName::from(self.address.ip());
        let stream = tokio::time::timeout(PATIENCE, tls.connect(name, tcp)).await;
        let stream = stream.map_err(|_| "no TLS in time".to_owned())?;
        stream.map_err(|error| error.to_string())
    }

    /// A connection that speaks HTTP/2.
    pub async fn enter(&self) -> Result<Visit, String> {
        let tcp = self.knock().await?;
        tcp.set_nodelay(true).map_err(|error| error.to_string())?;
        match self.tls {
            Some(_) => self.speak(self.encrypt(tcp).await?).await,
            None => self.speak(tcp).await,
        }
    }

    async fn speak<S>(&self, stream: S) -> Result<Visit, String>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let greeted = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
        let (sender, connection) = greeted.map_err(|error| error.to_string())?;
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        Ok(Visit {
            sender,
            connection: tokio::spawn(async move {
                // How it ended is nothing to us; that it did is.
                let _ = connection.await;
            }),
            base: format!("{scheme}://{}", self.address),
        })
    }
}

/// An HTTP/2 connection. It answers pings for as long as it lives.
pub struct Visit {
    sender: SendRequest<Body>,
    connection: JoinHandle<()>,
    base: String,
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl Visit {
    /// Whether the other end has closed it.
    pub fn closed(&self) -> bool {
        self.connection.is_finished()
    }

    /// Returns when the other end has closed it.
    pub async fn end(&mut self) {
        // Only how it ended would be an error.
        let _ = (&mut self.connection).await;
    }

    /// A request to which headers can be added.
    pub fn request(&self, method: &Method, path: &str) -> http::request::Builder {
        let uri = format!("{}{path}", self.base);
        Request::builder().method(method.clone()).uri(uri)
    }

    /// The same for a method of a gRPC service, `/package.Service/Method`.
    pub fn call(&self, path: &str) -> http::request::Builder {
        self.request(&Method::POST, path)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
    }

    /// Sends a request. The answer may be waited for, or not.
    pub fn send(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = hyper::Result<Response<Incoming>>> + Send + use<> {
        self.sender.clone().send_request(request)
    }

    /// Sends a request and reads the answer to its end; of an answer without an end what is known at once.
    pub async fn ask(&self, request: Request<Body>) -> Result<Answer, String> {
        let response = tokio::time::timeout(PATIENCE, self.send(request)).await;
        let response = response.map_err(|_| "no answer in time".to_owned())?;
        let (head, body) = response.map_err(|error| format!("{error:?}"))?.into_parts();
        let status = head.status.as_u16();
        let is_grpc = head
            .headers
            .get("content-type")
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        let known = |fields: &http::HeaderMap| {
            let code = fields.get("grpc-status")?.to_str().ok()?.parse().ok()?;
            let text = fields.get("grpc-message").map(|text| text.as_bytes());
            let text = String::from_utf8_lossy(text.unwrap_or_default()).into_owned();
            Some((code, text))
        };
        let mut grpc = known(&head.headers);
        let mut text = String::new();
        // Some of what is given to whom it may have it has no end.
        if grpc.is_none() && (is_grpc || !head.status.is_success()) {
            match tokio::time::timeout(PATIENCE, body.collect()).await {
                Ok(Ok(collected)) => {
                    grpc = collected.trailers().and_then(known);
                    text = String::from_utf8_lossy(&collected.to_bytes()).into_owned();
                }
                Ok(Err(error)) => return Err(format!("{error:?}")),
                Err(_) => {}
            }
        }
        let (code, reason) = grpc.map_or((None, text), |(code, reason)| (Some(code), reason));
        Ok(Answer {
            status,
            grpc: code,
            text: reason,
        })
    }
}
