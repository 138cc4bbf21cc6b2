//! A stub HTTP server with scripted replies, for tests.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// A scripted reply.
#[derive(Clone, Debug)]
pub enum StubReply {
    /// Responds with this status and body.
    Respond(u16, String),
    /// Closes the connection without responding.
    Disconnect,
}

impl StubReply {
    /// Creates a reply with this status and body.
    pub fn respond(status: u16, body: &str) -> Self {
        Self::Respond(status, body.to_owned())
    }
}

/// A request that the server received.
#[derive(Clone, Debug)]
pub struct StubRequest {
    /// HTTP method.
    pub method: String,
    /// Request URI, including the query.
    pub path: String,
    /// Request headers.
    pub headers: http::HeaderMap,
    /// Request body.
    pub body: String,
}

/// A server that sends its replies in order and then repeats the last one. It answers the REST
/// client's health check, `GET /`, without using a reply or recording the request.
#[derive(Clone, Debug)]
pub struct StubServer {
    /// Address that the server listens on.
    pub address: SocketAddr,
    /// The server's PEM certificate; empty without TLS.
    pub ca_pem: String,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    replies: VecDeque<StubReply>,
    requests: Vec<StubRequest>,
}

impl StubServer {
    /// Starts a plain HTTP server.
    pub async fn http(replies: &[StubReply]) -> Self {
        Self::start(replies, None, String::new()).await
    }

    /// Starts a TLS server with a certificate for 127.0.0.1 and `torii.test`.
    pub async fn https(replies: &[StubReply]) -> Self {
        let names = ["127.0.0.1", "torii.test"].map(str::to_owned);
        let generated = rcgen::generate_simple_self_signed(names).unwrap();
        let key = rustls::pki_types::PrivateKeyDer::try_from(generated.signing_key.serialize_der())
            .unwrap();
        let config = rustls::ServerConfig::builder_with_provider(crate::tls_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![generated.cert.der().clone()], key)
            .unwrap();
        Self::start(
            replies,
            Some(TlsAcceptor::from(Arc::new(config))),
            generated.cert.pem(),
        )
        .await
    }

    async fn start(replies: &[StubReply], tls: Option<TlsAcceptor>, ca_pem: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stub = Self {
            address: listener.local_addr().unwrap(),
            ca_pem,
            state: Arc::new(Mutex::new(State {
                replies: replies.to_vec().into(),
                requests: Vec::new(),
            })),
        };
        let server = stub.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let server = server.clone();
                let tls = tls.clone();
                tokio::spawn(async move {
                    match tls {
                        None => server.serve_connection(stream).await,
                        Some(tls) => {
                            if let Ok(stream) = tls.accept(stream).await {
                                server.serve_connection(stream).await;
                            }
                        }
                    }
                });
            }
        });
        stub
    }

    async fn serve_connection(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let server = self.clone();
        let service = service_fn(move |request| {
            let server = server.clone();
            async move { server.handle(request).await }
        });
        let _ = auto::Builder::new(TokioExecutor::new())
            .serve_connection(TokioIo::new(stream), service)
            .await;
    }

    async fn handle(
        &self,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, std::io::Error> {
        if request.method() == http::Method::GET && request.uri().path() == "/" {
            return Ok(Response::default());
        }
        let (head, body) = request.into_parts();
        let body = body
            .collect()
            .await
            .map_err(std::io::Error::other)?
            .to_bytes();
        let mut state = self.state.lock().unwrap();
        state.requests.push(StubRequest {
            method: head.method.to_string(),
            path: head.uri.to_string(),
            headers: head.headers,
            body: String::from_utf8(body.to_vec()).unwrap(),
        });
        let reply = if state.replies.len() > 1 {
            state.replies.pop_front().unwrap()
        } else {
            state.replies[0].clone()
        };
        match reply {
            // A service error closes the connection.
            StubReply::Disconnect => Err(std::io::Error::other("cut")),
            StubReply::Respond(status, body) => {
                let mut response = Response::new(Full::new(Bytes::from(body)));
                *response.status_mut() = StatusCode::from_u16(status).unwrap();
                Ok::<_, !>(response).map_err(|error| match error {})
            }
        }
    }

    /// Returns the requests received so far.
    pub fn requests(&self) -> Vec<StubRequest> {
        self.state.lock().unwrap().requests.clone()
    }

    /// Returns `https://127.0.0.1:PORT` or `http://…`.
    pub fn url(&self) -> String {
        let scheme = if self.ca_pem.is_empty() {
            "http"
        } else {
            "https"
        };
        format!("{scheme}://{}", self.address)
    }
}

/// Returns a URL on which nothing listens.
pub async fn unreachable_url() -> String {
    // On 127.0.0.1, another test's server could take the released port.
    let listener = TcpListener::bind("127.0.0.254:0").await.unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}
