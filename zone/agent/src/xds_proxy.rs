//! The xDS proxy: forwards Envoy's gRPC streams from a Unix socket to the zone over TLS, adding the
//! proxy's token.
//!
//! The CA file and the token file are reread for each stream. When a token expires, the zone closes
//! its streams and Envoy reconnects with the renewed token, without affecting traffic. Envoy never
//! sees the token, and has no connection of its own to the zone.

mod admin_stream;
mod body;
mod channel;
mod load_reports;

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Request, Response, Uri, Version};
use http_body_util::Either;
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use torii_client::{ClientError, root_cause, tls_config};

use super::{EndpointFailures, EnvoyAdmin, ProxyRequest, ZoneCredentials};

use body::{RequestStream, ResponseStream};
pub(crate) use channel::ZoneChannel;
use load_reports::EnrichedLoadReports;

/// HTTP/2 ping interval in both directions. It matches the zone's own, so that the agent does not
/// hide a hung Envoy. Kuma zones treat pings more frequent than every 15 s as abuse.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Time to wait for a ping acknowledgment.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// gRPC status code for a retryable failure.
const UNAVAILABLE: &str = "14";

/// A running xDS proxy. Dropping it stops the proxy.
#[derive(Debug)]
pub(crate) struct XdsProxy {
    shutdown: CancellationToken,
    forwarder: Arc<StreamForwarder>,
    tasks: JoinSet<()>,
}

/// Body of a stream to the zone, from Envoy or from the agent itself.
type UpstreamBody = Either<Either<RequestStream, EnrichedLoadReports>, tonic::body::Body>;

type ZoneClient = legacy::Client<HttpsConnector<HttpConnector>, UpstreamBody>;

/// Forwards streams to the zone.
#[derive(Debug)]
struct StreamForwarder {
    zone: Uri,
    /// The current credentials, and a client that trusts their CA.
    upstream: Mutex<(ZoneCredentials, ZoneClient)>,
    shutdown: CancellationToken,
    /// Endpoint failures that Envoy omits from its load reports.
    failures: Arc<tokio::sync::Mutex<EndpointFailures>>,
    /// The last logged error, to avoid repeating it. Empty while the zone serves the proxy.
    last_error: Arc<Mutex<String>>,
}

impl XdsProxy {
    /// Listens on `socket` and forwards streams to `zone`. `admin` is the admin API of the Envoy
    /// that opens the streams.
    ///
    /// # Errors
    /// Fails if the CA is invalid or the socket cannot be bound.
    pub(crate) fn open(
        socket: &Path,
        zone: &Uri,
        credentials: ZoneCredentials,
        admin: EnvoyAdmin,
    ) -> Result<Self, XdsProxyError> {
        let client = zone_client(credentials.ca())?;
        let shutdown = CancellationToken::new();
        let forwarder = Arc::new(StreamForwarder {
            zone: zone.clone(),
            upstream: Mutex::new((credentials, client)),
            shutdown: shutdown.clone(),
            failures: Arc::new(tokio::sync::Mutex::new(EndpointFailures::new(admin))),
            last_error: Arc::default(),
        });
        let listener = UnixListener::bind(socket)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, Arc::clone(&forwarder)));
        Ok(Self {
            shutdown,
            forwarder,
            tasks,
        })
    }

    /// Lets the zone read the statistics, clusters and config dump of `proxy` from `admin`.
    pub(crate) fn offer_admin_api(&mut self, proxy: &ProxyRequest, admin: EnvoyAdmin) {
        let (forwarder, node) = (Arc::clone(&self.forwarder), proxy.node());
        self.tasks.spawn(admin_stream::run(forwarder, node, admin));
    }

    /// Returns a channel for the agent's own streams.
    pub(crate) fn channel(&self) -> ZoneChannel {
        ZoneChannel(Arc::clone(&self.forwarder))
    }

    /// Closes the streams gracefully, which makes the zone deregister the proxy, and rejects new
    /// ones. Envoy keeps its current configuration.
    pub(crate) fn shut_down(&self) {
        self.shutdown.cancel();
    }
}

/// A failure to start the xDS proxy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum XdsProxyError {
    #[error("{0}")]
    Ca(#[from] ClientError),
    #[error("{0}")]
    Socket(#[from] io::Error),
}

async fn accept(listener: UnixListener, forwarder: Arc<StreamForwarder>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(serve(stream, forwarder.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection from Envoy");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

async fn serve(stream: UnixStream, forwarder: Arc<StreamForwarder>) {
    let forward = service_fn(|request| {
        let forwarder = forwarder.clone();
        async move { Ok::<_, Infallible>(forwarder.forward(request).await) }
    });
    let served = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .serve_connection(TokioIo::new(stream), forward)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "connection from Envoy closed");
    }
}

type ProxyResponse = Response<Either<ResponseStream, Empty<Bytes>>>;

impl StreamForwarder {
    async fn forward(&self, request: Request<Incoming>) -> ProxyResponse {
        if self.shutdown.is_cancelled() {
            return unavailable("the proxy is shutting down");
        }
        let (client, request) = match self.to_upstream(request) {
            Ok(upstream) => upstream,
            Err(reason) => return self.fail(&reason),
        };
        match client.request(request).await {
            Ok(response) => {
                if !log_grpc_error(&self.last_error, response.headers())
                    && !self.last_error().is_empty()
                {
                    self.last_error().clear();
                    tracing::info!("connected to the zone");
                }
                response
                    .map(|body| Either::Left(ResponseStream::new(body, self.last_error.clone())))
            }
            Err(error) => self.fail(&root_cause(&error)),
        }
    }

    /// Converts a stream from Envoy to a request to the zone.
    fn to_upstream(
        &self,
        request: Request<Incoming>,
    ) -> Result<(ZoneClient, Request<UpstreamBody>), String> {
        let (head, body) = request.into_parts();
        let body = RequestStream::new(body, self.shutdown.clone());
        let body = if head.uri.path() == load_reports::PATH {
            Either::Right(EnrichedLoadReports::new(body, self.failures.clone()))
        } else {
            Either::Left(body)
        };
        self.readdress(Request::from_parts(head, Either::Left(body)))
    }

    /// Readdresses the request to the zone and adds the current token. Also returns the client to
    /// send it with.
    fn readdress(
        &self,
        request: Request<UpstreamBody>,
    ) -> Result<(ZoneClient, Request<UpstreamBody>), String> {
        let (mut head, body) = request.into_parts();
        let mut uri = self.zone.clone().into_parts();
        uri.path_and_query = head.uri.into_parts().path_and_query;
        head.uri = Uri::from_parts(uri).map_err(|error| error.to_string())?;
        head.version = Version::HTTP_2;
        head.headers.remove(AUTHORIZATION);
        let (credentials, client) = &mut *lock(&self.upstream);
        if credentials.reload() {
            *client = zone_client(credentials.ca()).map_err(|error| error.to_string())?;
        }
        if let Some(token) = credentials.token() {
            let mut value =
                HeaderValue::try_from(token.expose()).map_err(|error| error.to_string())?;
            value.set_sensitive(true);
            head.headers.insert(AUTHORIZATION, value);
        }
        Ok((client.clone(), Request::from_parts(head, body)))
    }

    fn fail(&self, reason: &str) -> ProxyResponse {
        log_error(&self.last_error, reason);
        unavailable(reason)
    }

    fn last_error(&self) -> std::sync::MutexGuard<'_, String> {
        lock(&self.last_error)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // Poisoning is harmless because values are only ever replaced as a whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Logs a stream failure unless it repeats the previous one.
fn log_error(last_error: &Mutex<String>, reason: &str) {
    let mut last_error = lock(last_error);
    if *last_error != reason {
        tracing::warn!(
            reason,
            "xDS stream to the zone failed; keeping the current configuration and retrying"
        );
        reason.clone_into(&mut last_error);
    }
}

/// Logs the gRPC error in headers or trailers, and returns whether there was one.
fn log_grpc_error(last_error: &Mutex<String>, headers: &HeaderMap) -> bool {
    let code = headers.get("grpc-status").map(HeaderValue::as_bytes);
    if code.is_none_or(|code| code == b"0") {
        return false;
    }
    let message = headers.get("grpc-message").map(HeaderValue::as_bytes);
    let message = decode_grpc_message(message.unwrap_or(b"no reason given"));
    log_error(last_error, &message);
    true
}

/// Decodes a percent-encoded `grpc-message` and escapes it for logging.
fn decode_grpc_message(message: &[u8]) -> String {
    let message = percent_encoding::percent_decode(message).decode_utf8_lossy();
    message.escape_debug().to_string()
}

/// Returns a gRPC `UNAVAILABLE` response, which Envoy retries.
fn unavailable(reason: &str) -> ProxyResponse {
    let mut response = Response::new(Either::Right(Empty::new()));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert("grpc-status", HeaderValue::from_static(UNAVAILABLE));
    let printable: String = reason.chars().filter(|c| matches!(c, ' '..='~')).collect();
    if let Ok(message) = HeaderValue::try_from(printable) {
        headers.insert("grpc-message", message);
    }
    response
}

/// Returns an HTTP/2 client that trusts only the PEM certificates in `ca`.
fn zone_client(ca: &str) -> Result<ZoneClient, ClientError> {
    let connector = HttpsConnectorBuilder::new()
        .with_tls_config(tls_config(ca)?)
        .https_only()
        .enable_http2()
        .wrap_connector(tcp_connector());
    Ok(legacy::Client::builder(TokioExecutor::new())
        .http2_only(true)
        .timer(TokioTimer::new())
        .http2_keep_alive_interval(PING_INTERVAL)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .build(connector))
}

/// Returns a TCP connector with a short connect timeout. HTTP/2 pings detect a dead connection.
fn tcp_connector() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(Duration::from_secs(3)));
    tcp
}

#[cfg(test)]
mod tests;
