//! Backend services for the client tests.

use std::future::Ready;
use std::net::SocketAddr;
use std::pin::pin;
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::combinators::WithTrailers;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// Response delay of `/slow`.
const SLOW_DELAY: Duration = Duration::from_secs(7);
/// The only host for which `/healthy` succeeds.
const HEALTHY_HOST: &str = "named.example.com";
/// Time that an instance takes to finish a `/stop` request after it starts shutting down.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(1);
/// Response delay of `/work`. Exceeds the 16 s per-try timeout of Kuma gateways.
const WORK_DELAY: Duration = Duration::from_secs(17);
/// Number of events, sent one per second. The stream outlasts the default request timeout.
const EVENT_COUNT: usize = 17;
/// Exceeds Envoy's default limit of 100 headers.
const COOKIE_COUNT: usize = 150;
/// Response body of `/much`.
static LARGE_BODY: [u8; 20_000_000] = [0; 20_000_000];
/// Start of a MySQL 8 handshake.
const MYSQL_HANDSHAKE: &[u8] = b"\x09\x00\x00\x00\n8.0.36\x00";

/// Response body followed by gRPC status trailers.
type ResponseBody = WithTrailers<Full<Bytes>, Ready<Option<Result<HeaderMap, !>>>>;

/// An HTTP service that responds with its name and the method, host and path that it received.
///
/// - `/page` serves the configured page, and `/report` stores the request body.
/// - `/slow` responds after a delay, `/file` supports range requests, `/cookies` sets many cookies,
///   and `*/much` returns 20 MB.
/// - gRPC requests are echoed.
/// - A POST to `*/order` counts an order and closes the connection without a response. `*/work`
///   counts an order and responds after a delay. A GET of `*/order` returns the count.
/// - `*/healthy` returns 400 unless the host is [`HEALTHY_HOST`].
/// - `*/stop` shuts down a stoppable instance, which still responds to that request.
#[derive(Clone, Debug)]
pub(super) struct WebService {
    name: &'static str,
    page: Arc<Mutex<String>>,
    report: Arc<Mutex<Option<String>>>,
    orders: Arc<AtomicUsize>,
    /// Triggers the shutdown of a stoppable instance.
    stop: CancellationToken,
}

impl WebService {
    fn new(name: &'static str) -> Self {
        Self {
            name,
            page: Arc::default(),
            report: Arc::default(),
            orders: Arc::default(),
            stop: CancellationToken::new(),
        }
    }

    pub(super) async fn start(name: &'static str, address: SocketAddr) -> Self {
        let web = Self::new(name);
        let handler = web.clone();
        serve(address, move |stream| {
            let web = handler.clone();
            async move {
                let service = service_fn(move |request| web.clone().handle(request));
                let _ = auto::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service)
                    .await;
            }
        })
        .await;
        web
    }

    /// Starts an instance that shuts down gracefully, as in a rolling update. It stops accepting
    /// connections, closes idle ones and finishes in-flight requests.
    pub(super) async fn start_stoppable(name: &'static str, address: SocketAddr) {
        let web = Self::new(name);
        let listener = TcpListener::bind(address).await.unwrap();
        tokio::spawn(async move {
            while let Some(Ok((stream, _))) = web.stop.run_until_cancelled(listener.accept()).await
            {
                let stop = web.stop.clone();
                let web = web.clone();
                tokio::spawn(async move {
                    let service = service_fn(move |request| web.clone().handle(request));
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), service));
                    if stop.run_until_cancelled(serving.as_mut()).await.is_none() {
                        serving.as_mut().graceful_shutdown();
                        let _ = serving.await;
                    }
                });
            }
        });
    }

    /// Sets the content of `/page` and clears the stored report.
    pub(super) fn set_page(&self, page: String) {
        *self.page.lock().unwrap() = page;
        *self.report.lock().unwrap() = None;
    }

    /// Returns the last body sent to `/report`.
    pub(super) fn report(&self) -> Option<String> {
        self.report.lock().unwrap().clone()
    }

    async fn handle(self, request: Request<Incoming>) -> std::io::Result<Response<ResponseBody>> {
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await else {
            return Ok(ok_response(Bytes::new()));
        };
        let body = body.to_bytes();
        let path = head.uri.path();
        let header = |name: &str| {
            let value = head.headers.get(name);
            value
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
        };
        if header("content-type").starts_with("application/grpc") {
            let mut response = ok_response(body);
            let grpc = HeaderValue::from_static("application/grpc");
            response.headers_mut().insert("content-type", grpc);
            return Ok(response);
        }
        if path == "/page" {
            let mut response = ok_response(self.page.lock().unwrap().clone().into());
            let html = HeaderValue::from_static("text/html");
            response.headers_mut().insert("content-type", html);
            return Ok(response);
        }
        if path == "/file" {
            return Ok(range_response(header("range")));
        }
        if path == "/cookies" {
            let mut response = ok_response(Bytes::new());
            for cookie in 0..COOKIE_COUNT {
                let cookie = HeaderValue::from_str(&format!("c{cookie}=1")).unwrap();
                response.headers_mut().append("set-cookie", cookie);
            }
            return Ok(response);
        }
        if path.ends_with("/much") {
            return Ok(ok_response(Bytes::from_static(&LARGE_BODY)));
        }
        if path.ends_with("/work") {
            self.orders.fetch_add(1, Ordering::SeqCst);
            tokio::time::sleep(WORK_DELAY).await;
        }
        if path.ends_with("/order") {
            if head.method == Method::POST {
                self.orders.fetch_add(1, Ordering::SeqCst);
                return Err(std::io::Error::other(
                    "closing the connection without a response",
                ));
            }
            let orders = self.orders.load(Ordering::SeqCst);
            return Ok(ok_response(format!("orders: {orders}").into()));
        }
        if path.ends_with("/stop") {
            self.stop.cancel();
            tokio::time::sleep(SHUTDOWN_DELAY).await;
        }
        if path == "/slow" {
            tokio::time::sleep(SLOW_DELAY).await;
        }
        if path == "/report" {
            let report = String::from_utf8_lossy(&body).into_owned();
            *self.report.lock().unwrap() = Some(report);
        }
        let authority = head.uri.authority().map(|authority| authority.as_str());
        let host = authority.unwrap_or_else(|| header("host"));
        let text = format!("{}: {} {host} {path}\n", self.name, head.method);
        let mut response = ok_response(text.into());
        if path.ends_with("/healthy") && host != HEALTHY_HOST {
            *response.status_mut() = StatusCode::BAD_REQUEST;
        }
        Ok(response)
    }
}

/// Serves a 4,000-byte file, or the part of it selected by the `Range` header value.
fn range_response(range: &str) -> Response<ResponseBody> {
    let file = Bytes::from("abcdefghij".repeat(400));
    let length = file.len();
    let range = range.strip_prefix("bytes=");
    let bounds = range.and_then(|range| range.split_once('-'));
    let (status, (first, last)) = match bounds {
        Some((first, last)) => (
            StatusCode::PARTIAL_CONTENT,
            (first.parse().unwrap(), last.parse().unwrap_or(length - 1)),
        ),
        None => (StatusCode::OK, (0, length - 1)),
    };
    let mut response = ok_response(file.slice(first..=last));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert("content-type", HeaderValue::from_static("text/plain"));
    if status == StatusCode::PARTIAL_CONTENT {
        let range = format!("bytes {first}-{last}/{length}");
        headers.insert("content-range", range.parse().unwrap());
    }
    response
}

/// Returns a response that allows cross-origin reads and ends with gRPC status trailers.
fn ok_response(body: Bytes) -> Response<ResponseBody> {
    let status = (
        HeaderName::from_static("grpc-status"),
        HeaderValue::from_static("0"),
    );
    let trailers = std::future::ready(Some(Ok(HeaderMap::from_iter([status]))));
    let mut response = Response::new(Full::new(body).with_trailers(trailers));
    let any_origin = HeaderValue::from_static("*");
    response
        .headers_mut()
        .insert("access-control-allow-origin", any_origin);
    response
}

/// Starts a WebSocket echo server that requires the RFC 6455 handshake. Other requests get a page.
pub(super) async fn start_chat(address: SocketAddr) {
    serve(address, |mut stream| async move {
        let _ = serve_websocket(&mut stream).await;
    })
    .await;
}

async fn serve_websocket(stream: &mut TcpStream) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut upgrade = false;
    let mut key = None;
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        match line.trim_end().split_once(':') {
            Some((name, _)) if name.eq_ignore_ascii_case("upgrade") => upgrade = true,
            Some((name, value)) if name.eq_ignore_ascii_case("sec-websocket-key") => {
                key = Some(value.trim().to_owned());
            }
            Some(_) => {}
            None if line.trim_end().is_empty() => break,
            None => {}
        }
    }
    if !upgrade {
        let page = b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\nconnection: close\r\n\r\na page";
        return stream.write_all(page).await;
    }
    let Some(key) = key else {
        let rejection = b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n";
        return stream.write_all(rejection).await;
    };
    let accept = websocket_accept(&key).await?;
    let switch = format!(
        "HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: Upgrade\r\nsec-websocket-accept: {accept}\r\n\r\n"
    );
    stream.write_all(switch.as_bytes()).await?;
    loop {
        // Client frames are masked. Test payloads are short, so there is no extended length.
        let mut head = [0; 6];
        stream.read_exact(&mut head).await?;
        let length = head[1] & 0x7f;
        let mut payload = vec![0; usize::from(length)];
        stream.read_exact(&mut payload).await?;
        for (index, byte) in payload.iter_mut().enumerate() {
            *byte ^= head[2 + index % 4];
        }
        stream.write_all(&[head[0], length]).await?;
        stream.write_all(&payload).await?;
        if head[0] & 0x0f == 8 {
            return Ok(());
        }
    }
}

/// Computes `Sec-WebSocket-Accept` for `key`. Uses OpenSSL because the tests have no SHA-1
/// dependency.
async fn websocket_accept(key: &str) -> std::io::Result<String> {
    let digest = "printf %s258EAFA5-E914-47DA-95CA-C5AB0DC85B11 \"$0\" | openssl sha1 -binary | openssl base64";
    let mut shell = tokio::process::Command::new("sh");
    let output = shell.args(["-c", digest, key]).stdin(Stdio::null());
    let output = output.output().await?;
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Starts a server that sends one event per second, followed by a final line.
pub(super) async fn start_events(address: SocketAddr) {
    serve(address, |mut stream| async move {
        let head =
            b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n\r\n";
        let mut request = [0; 4096];
        let mut sent = stream.read(&mut request).await.map(drop);
        if sent.is_ok() {
            sent = stream.write_all(head).await;
        }
        for _ in 0..EVENT_COUNT {
            if sent.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            sent = stream.write_all(b"data: one more\n\n").await;
        }
        let _ = stream.write_all(b"the end\n").await;
    })
    .await;
}

/// Starts a server that responds with 413 before it has read the request body.
pub(super) async fn start_upload_rejecter(address: SocketAddr) {
    serve(address, |mut stream| async move {
        let rejection = b"HTTP/1.1 413 Payload Too Large\r\ncontent-length: 9\r\n\r\ntoo large";
        let mut buffer = vec![0; 4096];
        if stream.read(&mut buffer).await.is_ok() && stream.write_all(rejection).await.is_ok() {
            // Closing with unread data would reset the connection and discard the response.
            while stream.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
        }
    })
    .await;
}

/// Starts a server that reads until EOF and replies with the number of bytes received.
pub(super) async fn start_byte_counter(address: SocketAddr) {
    serve(address, |mut stream| async move {
        let mut received = Vec::new();
        if stream.read_to_end(&mut received).await.is_ok() {
            let reply = format!("{} bytes", received.len());
            let _ = stream.write_all(reply.as_bytes()).await;
        }
    })
    .await;
}

/// Starts an SMTP server that sends a greeting and accepts every command.
pub(super) async fn start_mail(address: SocketAddr) {
    serve(address, |stream| async move {
        let mut stream = BufReader::new(stream);
        let mut written = stream.write_all(b"220 mail is ready\r\n").await;
        let mut line = String::new();
        while written.is_ok() && stream.read_line(&mut line).await.is_ok_and(|read| read > 0) {
            written = stream.write_all(b"250 ok\r\n").await;
        }
    })
    .await;
}

/// Starts a server that sends a MySQL handshake and waits for a reply.
pub(super) async fn start_database(address: SocketAddr) {
    serve(address, |mut stream| async move {
        if stream.write_all(MYSQL_HANDSHAKE).await.is_ok() {
            let _ = stream.read_u8().await;
        }
    })
    .await;
}

async fn serve<F: Future<Output = ()> + Send + 'static>(
    address: SocketAddr,
    handler: impl Fn(TcpStream) -> F + Send + 'static,
) {
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handler(stream));
        }
    });
}
