//! HTTP backends that respond with their name, and a keep-alive client.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Full};
use hyper::client::conn::http1::SendRequest;
use hyper::http::request::Builder;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

/// Starts a backend on a free port of `address`. It runs until the test ends.
pub(crate) async fn serve(address: Ipv4Addr, name: &'static str) -> SocketAddr {
    let listener = TcpListener::bind((address, 0))
        .await
        .expect("failed to bind");
    let addr = listener.local_addr().expect("listener has an address");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let service = service_fn(move |_| async move {
                    Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(
                        name.as_bytes(),
                    ))))
                });
                let _ = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service)
                    .await;
            });
        }
    });
    addr
}

/// An HTTP response received through Envoy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) version: String,
    pub(crate) body: String,
}

/// A keep-alive connection.
pub(crate) struct Client {
    sender: SendRequest<Empty<Bytes>>,
}

impl Client {
    pub(crate) async fn connect(addr: SocketAddr) -> Option<Self> {
        let stream = TcpStream::connect(addr).await.ok()?;
        let (sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .ok()?;
        tokio::spawn(connection);
        Some(Self { sender })
    }

    pub(crate) async fn get(&mut self) -> Result<HttpResponse, hyper::Error> {
        self.get_host("gateway").await
    }

    pub(crate) async fn get_host(&mut self, host: &str) -> Result<HttpResponse, hyper::Error> {
        let request = Request::get("/").header("host", host);
        self.send(request).await
    }

    /// Sends a request as a load balancer would on behalf of the client address `client`.
    pub(crate) async fn get_forwarded(
        &mut self,
        client: &str,
        host: &str,
    ) -> Result<HttpResponse, hyper::Error> {
        let request = Request::get("/").header("host", host);
        self.send(request.header("x-forwarded-for", client)).await
    }

    async fn send(&mut self, request: Builder) -> Result<HttpResponse, hyper::Error> {
        self.sender.ready().await?;
        let request = request.body(Empty::new()).expect("valid request");
        let response = self.sender.send_request(request).await?;
        let status = response.status().as_u16();
        let version = response
            .headers()
            .get("x-version")
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let body = response.into_body().collect().await?.to_bytes();
        Ok(HttpResponse {
            status,
            version,
            body: String::from_utf8_lossy(&body).into_owned(),
        })
    }
}
