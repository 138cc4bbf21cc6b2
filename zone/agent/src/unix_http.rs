//! A request to Envoy over a socket file.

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

/// Timeout of an answer. Envoy gives it between its other work.
const PATIENCE: Duration = Duration::from_secs(3);

/// Asks on a connection of its own.
///
/// # Errors
/// When there is no whole answer.
pub(super) async fn ask(
    socket: &Path,
    request: Request<Empty<Bytes>>,
) -> io::Result<Response<Bytes>> {
    let asked = tokio::time::timeout(PATIENCE, talk(socket, request)).await;
    asked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn talk(socket: &Path, mut request: Request<Empty<Bytes>>) -> io::Result<Response<Bytes>> {
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::from_static("envoy"));
    exchange(UnixStream::connect(socket).await?, request).await
}

/// Asks once on a connection, and ends it.
///
/// # Errors
/// When there is no whole answer.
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
    let answer = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        Ok::<_, hyper::Error>(Response::from_parts(head, body))
    };
    let mut answer = std::pin::pin!(answer);
    let answered = tokio::select! {
        answered = &mut answer => answered,
        ended = connection => match ended {
            // Whoever closes has said everything.
            Ok(()) => answer.await,
            Err(error) => Err(error),
        }
    };
    answered.map_err(|error| io::Error::other(format!("no answer: {error}")))
}
