//! Sends HTTP requests to Envoy over a Unix socket.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method, Response};
use torii_client::{direct_client, root_cause};

/// Response timeout. Envoy handles admin requests between its other work.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends a request on a new connection.
///
/// # Errors
/// Fails if no complete response arrives in time.
pub(super) async fn send_request(
    socket: &Path,
    method: Method,
    path: &str,
    headers: HeaderMap,
) -> io::Result<Response<Bytes>> {
    send_limited_request(socket, method, path, headers, REQUEST_TIMEOUT, usize::MAX).await
}

/// Like [`send_request`], with a timeout and a maximum size of the response body in bytes.
///
/// # Errors
/// Fails if no complete response arrives within the limits.
pub(super) async fn send_limited_request(
    socket: &Path,
    method: Method,
    path: &str,
    headers: HeaderMap,
    timeout: Duration,
    max_bytes: usize,
) -> io::Result<Response<Bytes>> {
    let no_response =
        |error: reqwest::Error| io::Error::other(format!("no response: {}", root_cause(&error)));
    let builder = direct_client("").map_err(io::Error::other)?;
    let client = builder.unix_socket(socket).timeout(timeout).build();
    let request = client
        .map_err(no_response)?
        .request(method, format!("http://envoy{path}"));
    let mut received = request.headers(headers).send().await.map_err(no_response)?;
    let mut body = Vec::new();
    while let Some(chunk) = received.chunk().await.map_err(no_response)? {
        if chunk.len() > max_bytes - body.len() {
            return Err(io::Error::other(format!(
                "the response is larger than {} MiB; filter it, or request it from {} on the proxy's host",
                max_bytes >> 20,
                socket.display()
            )));
        }
        body.extend_from_slice(&chunk);
    }
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = received.status();
    response.headers_mut().clone_from(received.headers());
    Ok(response)
}
