//! Sends HTTP requests to Envoy over a Unix socket.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;

/// Response timeout. Envoy handles admin requests between its other work.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends a request on a new connection.
///
/// # Errors
/// Fails if no complete response arrives in time.
pub(super) async fn send_request(
    socket: &Path,
    request: Request<Empty<Bytes>>,
) -> io::Result<Response<Bytes>> {
    let result = tokio::time::timeout(REQUEST_TIMEOUT, connect_and_send(socket, request)).await;
    result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn connect_and_send(
    socket: &Path,
    mut request: Request<Empty<Bytes>>,
) -> io::Result<Response<Bytes>> {
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::from_static("envoy"));
    exchange(UnixStream::connect(socket).await?, request).await
}

/// Sends one request on `stream` and closes it.
///
/// # Errors
/// Fails if no complete response arrives.
pub(super) async fn exchange<S>(
    stream: S,
    request: Request<Empty<Bytes>>,
) -> io::Result<Response<Bytes>>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(io::Error::other)?;
    let response = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        Ok::<_, hyper::Error>(Response::from_parts(head, body))
    };
    let mut response = std::pin::pin!(response);
    let result = tokio::select! {
        result = &mut response => result,
        closed = connection => match closed {
            // After a clean close, the whole response has been received.
            Ok(()) => response.await,
            Err(error) => Err(error),
        }
    };
    result.map_err(|error| io::Error::other(format!("no response: {error}")))
}
