//! An HTTP/1.1 client with one connection. It never reconnects, retries, redirects, decompresses or
//! adds headers, so a test sees exactly what the server does.

use std::io;
use std::net::SocketAddr;

use http::request::Builder;
use http::{HeaderMap, Request};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A keep-alive connection. Requests have no timeout.
#[derive(Debug)]
pub struct Client {
    sender: SendRequest<String>,
}

impl Client {
    /// Opens a plaintext connection.
    ///
    /// # Errors
    /// Fails if the connection is refused.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        Self::from_stream(TcpStream::connect(address).await?).await
    }

    /// Uses an established connection, such as a TLS stream.
    ///
    /// # Errors
    /// Fails if hyper cannot set up the connection.
    pub async fn from_stream(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(Self { sender })
    }

    /// Sends a GET request with this `Host` header.
    ///
    /// # Errors
    /// See [`Self::send`].
    pub async fn get(&mut self, host: &str, path: &str) -> io::Result<Response> {
        self.send(Request::get(path).header("host", host), "").await
    }

    /// Sends a request and reads the entire response.
    ///
    /// # Errors
    /// Fails if the connection is closed, or if the response body is not UTF-8.
    pub async fn send(&mut self, request: Builder, body: &str) -> io::Result<Response> {
        let (head, body) = self.send_streaming(request, body).await?.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        Ok(Response {
            status: head.status.as_u16(),
            headers: head.headers,
            body: String::from_utf8(body.into()).map_err(io::Error::other)?,
        })
    }

    /// Sends a request and returns as soon as the response head arrives.
    ///
    /// # Errors
    /// Fails if the connection is closed.
    ///
    /// # Panics
    /// Panics if `request` is invalid, so that a test cannot mistake that for a closed connection.
    pub async fn send_streaming(
        &mut self,
        request: Builder,
        body: &str,
    ) -> io::Result<http::Response<Incoming>> {
        let request = request.body(body.to_owned()).expect("invalid request");
        self.sender.ready().await.map_err(io::Error::other)?;
        self.sender
            .send_request(request)
            .await
            .map_err(io::Error::other)
    }
}

/// A buffered response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Response headers.
    pub headers: HeaderMap,
    /// Response body.
    pub body: String,
}

impl Response {
    /// Returns a header's first value, or an empty string if it is absent or not ASCII.
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    /// Parses the body as JSON.
    ///
    /// # Panics
    /// Panics with the body if it is not JSON.
    #[expect(clippy::panic, reason = "tests fail by panicking")]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}
