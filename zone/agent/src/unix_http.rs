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
    let builder = direct_client("").map_err(io::Error::other)?;
    let exchange = async {
        let client = builder
            .unix_socket(socket)
            .timeout(REQUEST_TIMEOUT)
            .build()?;
        let request = client.request(method, format!("http://envoy{path}"));
        let received = request.headers(headers).send().await?;
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = received.status();
        response.headers_mut().clone_from(received.headers());
        *response.body_mut() = received.bytes().await?;
        Ok::<_, reqwest::Error>(response)
    };
    let response = exchange.await;
    response.map_err(|error| io::Error::other(format!("no response: {}", root_cause(&error))))
}
