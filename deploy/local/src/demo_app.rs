//! HTTP server that returns a fixed message: the backend for the demo, tests and benchmarks.

use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::net::{TcpListener, TcpStream};

/// Builds the response to every request.
#[derive(Clone, Debug)]
pub struct Responder {
    /// Response body.
    pub message: Bytes,
    /// Whether to append the request line and headers to the body.
    pub echo: bool,
}

/// Serves HTTP/1.1 and HTTP/2 on `listener` until the future is dropped.
pub async fn serve(listener: TcpListener, responder: Responder) -> ! {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(serve_connection(stream, responder.clone()));
            }
            // The client disconnected or file descriptors ran out. Later connections may still
            // succeed.
            Err(error) => {
                eprintln!("failed to accept a connection: {error}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

async fn serve_connection(stream: TcpStream, responder: Responder) {
    // Disable Nagle's algorithm so that it does not skew latency measurements.
    let _ = stream.set_nodelay(true);
    let service = service_fn(move |request| {
        let response = responder.respond(&request);
        async move { Ok::<_, !>(response) }
    });
    // Client disconnects are expected.
    let _ = auto::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

impl Responder {
    fn respond<B>(&self, request: &Request<B>) -> Response<Full<Bytes>> {
        let body = if self.echo {
            [&self.message[..], format_head(request).as_bytes()]
                .concat()
                .into()
        } else {
            self.message.clone()
        };
        let mut response = Response::new(Full::new(body));
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        response.headers_mut().insert(CONTENT_TYPE, plain);
        response
    }
}

/// Formats the request line and headers as in HTTP/1.1. The HTTP/2 authority becomes a `host`
/// header.
fn format_head<B>(request: &Request<B>) -> String {
    let target = request
        .uri()
        .path_and_query()
        .map_or("*", |path| path.as_str());
    let mut text = format!("{} {target} {:?}\n", request.method(), request.version());
    // Writing to a string cannot fail.
    if let Some(host) = request.uri().authority() {
        let _ = writeln!(text, "host: {host}");
    }
    for (name, value) in request.headers() {
        let _ = writeln!(
            text,
            "{name}: {}",
            String::from_utf8_lossy(value.as_bytes())
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn connection_is_reused_for_multiple_requests() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let responder = Responder {
            message: Bytes::from_static(b"east\n"),
            echo: false,
        };
        let server = tokio::spawn(serve(listener, responder));
        let mut stream = TcpStream::connect(address).await.unwrap();
        for _ in 0..2 {
            stream
                .write_all(b"GET /x HTTP/1.1\r\nHost: a\r\n\r\n")
                .await
                .unwrap();
            let mut response = String::new();
            while !response.ends_with("\r\n\r\neast\n") {
                let mut buffer = [0; 1024];
                let read = stream.read(&mut buffer).await.unwrap();
                assert!(read > 0, "{response}");
                response.push_str(std::str::from_utf8(&buffer[..read]).unwrap());
            }
            assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
        }
        server.abort();
    }

    #[test]
    fn echo_formats_http2_request_with_host_header() {
        let request = Request::post("http://a.example.com/x?y=1")
            .version(http::Version::HTTP_2)
            .header("te", "trailers")
            .body(())
            .unwrap();
        assert_eq!(
            format_head(&request),
            "POST /x?y=1 HTTP/2.0\nhost: a.example.com\nte: trailers\n"
        );
    }
}
