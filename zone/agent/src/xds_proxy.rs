//! The xDS proxy: forwards Envoy's gRPC streams from a Unix socket to the zone over TLS, adding the
//! proxy's token.
//!
//! The CA file and the token file are reread for each stream. After a renewal, Envoy reconnects
//! with the new token, without affecting traffic. Envoy never sees the token, and has no connection
//! of its own to the zone.

mod admin_stream;
mod attempt;
mod body;
mod channel;
pub(crate) mod messages;
mod relay;
mod replacement;
mod saved_config;
pub(crate) mod token_renewal;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use http::{HeaderMap, Request, Response, Uri, Version};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use torii_api_types::agent::ServedConfig;
use torii_api_types::tokens::REVOKED_HEADER;
use torii_client::context::RedactedString;
use torii_client::{ClientError, root_cause, tls_config};

use super::{EnvoyAdmin, ProxyRequest, XdsCache, ZoneAddresses, ZoneCredentials};
use crate::load_reports::{self, LoadReports};
use crate::report::StateSources;
use crate::xds_cache::Source;

use attempt::AdsAttempt;
use body::{RequestStream, ResponseStream};
pub(crate) use channel::ZoneChannel;
use relay::RequestRelay;
use replacement::Replacement;
use saved_config::SavedAds;

/// HTTP/2 ping interval in both directions. It matches the zone's own, so that the agent does not
/// hide a hung Envoy. Kuma zones treat pings more frequent than every 15 s as abuse.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Time to wait for a ping acknowledgment.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for TCP and TLS together. The kernel of a hung zone still accepts connections.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// gRPC status code for a retryable failure.
const UNAVAILABLE: &str = "14";
/// gRPC status code for a rejected token.
const UNAUTHENTICATED: &str = "16";
const PAUSED: &str = "another process is replacing this one";

/// A running xDS proxy. Dropping it stops the proxy.
#[derive(Debug)]
pub(crate) struct XdsProxy {
    shutdown: CancellationToken,
    forwarder: Arc<StreamForwarder>,
    tasks: Mutex<JoinSet<()>>,
}

/// Body of a stream to the zone, from Envoy or from the agent itself.
type UpstreamBody = Either<RequestStream, tonic::body::Body>;

type ZoneClient<B = UpstreamBody> =
    legacy::Client<TimeoutConnector<HttpsConnector<HttpConnector>>, B>;

/// Forwards streams to the zone.
#[derive(Debug)]
struct StreamForwarder {
    zone: ZoneAddresses,
    /// The current credentials, and a client that trusts their CA.
    upstream: Mutex<(ZoneCredentials, ZoneClient)>,
    shutdown: CancellationToken,
    load_reports: Arc<LoadReports>,
    replacement: Replacement,
    /// The last logged error, to avoid repeating it. Empty while the zone serves the proxy.
    last_error: Arc<Mutex<String>>,
    cache: Arc<XdsCache>,
    /// Whether the next ADS stream gets the saved configuration.
    use_saved: AtomicBool,
    /// Whether new streams to the zone are refused.
    is_paused: AtomicBool,
    /// The token of the latest ADS stream.
    token_in_use: Mutex<Option<RedactedString>>,
    /// Notified when the zone does not accept the token of a stream.
    token_rejected: Notify,
    /// Canceled when the zone says that the current token is revoked.
    revoked: CancellationToken,
    /// Notified to close Envoy's connections.
    disconnect: Notify,
}

impl XdsProxy {
    /// Listens on `socket` and forwards streams to `zone`. `admin` is the admin API of the Envoy
    /// that opens the streams, and `max_heap_bytes` its memory limit or 0.
    ///
    /// # Errors
    /// Fails if the CA is invalid or the socket cannot be bound.
    pub(crate) fn open(
        socket: &Path,
        zone: &ZoneAddresses,
        credentials: ZoneCredentials,
        admin: EnvoyAdmin,
        max_heap_bytes: u64,
        cache: XdsCache,
    ) -> Result<Self, XdsProxyError> {
        let client = zone_client(credentials.ca())?;
        let shutdown = CancellationToken::new();
        let forwarder = Arc::new(StreamForwarder {
            zone: zone.clone(),
            upstream: Mutex::new((credentials, client)),
            shutdown: shutdown.clone(),
            load_reports: Arc::new(LoadReports::new(admin.clone())),
            replacement: Replacement::new(admin, max_heap_bytes),
            last_error: Arc::default(),
            cache: Arc::new(cache),
            use_saved: AtomicBool::new(false),
            is_paused: AtomicBool::new(false),
            token_in_use: Mutex::default(),
            token_rejected: Notify::new(),
            revoked: CancellationToken::new(),
            disconnect: Notify::new(),
        });
        let listener = UnixListener::bind(socket)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, Arc::clone(&forwarder)));
        let saver = Arc::clone(&forwarder);
        tasks.spawn(async move {
            let cipher = || saver.with_credentials(|credentials| credentials.cipher());
            saver.cache.run(cipher).await;
        });
        Ok(Self {
            shutdown,
            forwarder,
            tasks: Mutex::new(tasks),
        })
    }

    /// Starts the agent's own calls as `proxy`: it renews the token, and lets the
    /// zone read the statistics, clusters and config dump from `admin`.
    pub(crate) fn start_calls(&self, proxy: &ProxyRequest, admin: EnvoyAdmin) {
        let forwarder = || Arc::clone(&self.forwarder);
        let mut tasks = lock(&self.tasks);
        tasks.spawn(admin_stream::run(forwarder(), proxy.node(), admin));
        tasks.spawn(token_renewal::run(forwarder(), proxy.node()));
    }

    /// Returns what Envoy has accepted.
    pub(crate) fn cache(&self) -> &XdsCache {
        &self.forwarder.cache
    }

    /// Gives Envoy the saved configuration before it tries the zone.
    pub(crate) fn start_from_disk(&self) {
        self.forwarder.use_saved.store(true, Ordering::Relaxed);
    }

    /// Saves what Envoy has accepted now, instead of within a second.
    pub(crate) async fn save(&self) {
        let cipher = self
            .forwarder
            .with_credentials(|credentials| credentials.cipher());
        self.forwarder.cache.save(cipher).await;
    }

    /// Returns when the zone has revoked the proxy's token, and the saved configuration is deleted.
    pub(crate) async fn revoked(&self) {
        self.forwarder.revoked.cancelled().await;
        self.save().await;
    }

    /// Refuses or allows new streams. The zone closes the open ones when a successor takes the
    /// proxy's name, and would report a conflict if this process asked for it again.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.forwarder.is_paused.store(is_paused, Ordering::Relaxed);
        if !is_paused {
            self.forwarder.replacement.record_failure();
        }
    }

    /// Returns when a change of listeners waits for a reload.
    pub(crate) async fn wants_reload(&self) {
        self.forwarder.replacement.wanted().await;
        self.save().await;
    }

    /// Leaves the proxy's name and files to another process. The streams are reset, because a
    /// graceful close would tell the zone that the proxy has stopped.
    pub(crate) fn hand_over(&self) {
        self.set_paused(true);
        lock(&self.tasks).abort_all();
    }

    /// Returns what the agent reports about the state of the proxy.
    pub(crate) fn state_sources(&self) -> StateSources {
        let cache = self.cache();
        StateSources {
            lookups: cache
                .resolver
                .as_ref()
                .map(|resolver| Arc::clone(&resolver.lookups))
                .unwrap_or_default(),
            load: Arc::clone(&self.forwarder.load_reports),
            certificates: Arc::clone(cache.certificates()),
            stopping: self.shutdown.clone(),
        }
    }

    /// Returns a channel for the agent's own streams.
    pub(crate) fn channel(&self) -> ZoneChannel {
        ZoneChannel(Arc::clone(&self.forwarder))
    }

    /// Closes the streams gracefully, which tells the zone that the proxy stops, and rejects new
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
        async move { Ok::<_, !>(forwarder.forward(request).await) }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .serve_connection(TokioIo::new(stream), forward);
    tokio::select! {
        () = forwarder.disconnect.notified() => {}
        served = connection => if let Err(error) = served {
            tracing::debug!(%error, "connection from Envoy closed");
        },
    }
}

type ProxyResponse = Response<Either<ResponseStream, tonic::body::Body>>;

impl StreamForwarder {
    async fn forward(self: &Arc<Self>, request: Request<Incoming>) -> ProxyResponse {
        if self.shutdown.is_cancelled() {
            return unavailable("the proxy is shutting down");
        }
        if request.uri().path() == load_reports::PATH {
            let Ok(response) = self.load_reports.server().oneshot(request).await;
            return response.map(Either::Right);
        }
        let is_cached = request.uri().path() == saved_config::PATH;
        if is_cached && self.use_saved.swap(false, Ordering::Relaxed) {
            let Ok(response) = SavedAds::server(Arc::clone(&self.cache))
                .oneshot(request)
                .await;
            return response.map(Either::Right);
        }
        if self.is_paused.load(Ordering::Relaxed) {
            return unavailable(PAUSED);
        }
        let is_ads = request.uri().path().ends_with("AggregatedResources");
        let current_token = || self.with_credentials(|credentials| credentials.token().cloned());
        let token = current_token();
        if is_ads {
            self.cache.start_stream(Source::Zone);
            lock(&self.token_in_use).clone_from(&token);
        }
        let (requests, responses) = is_cached.then(|| relay::open(self)).unzip();
        let attempt = is_ads.then(|| AdsAttempt::start(self));
        let (response, is_accepted) = match self.send(request, requests).await {
            Ok(response) => {
                let code = response.headers().get("grpc-status");
                if code.is_some_and(|code| code == UNAUTHENTICATED) {
                    self.token_rejected.notify_one();
                }
                if response.headers().contains_key(REVOKED_HEADER) && current_token() == token {
                    self.cache.record_revocation();
                    self.revoked.cancel();
                }
                let is_accepted = !log_grpc_error(&self.last_error, response.headers());
                if is_accepted && !self.last_error().is_empty() {
                    self.last_error().clear();
                    tracing::info!(address = %self.zone.current(), "connected to the zone");
                }
                let stream = |body| {
                    ResponseStream::new(body, self.last_error.clone(), responses, attempt.clone())
                };
                (response.map(stream).map(Either::Left), is_accepted)
            }
            Err(reason) => {
                log_error(&self.last_error, &reason);
                (unavailable(&reason), false)
            }
        };
        if let Some(attempt) = attempt
            && !is_accepted
        {
            attempt.fail();
        }
        response
    }

    /// Sends a stream from Envoy to the zone.
    async fn send(
        &self,
        request: Request<Incoming>,
        relay: Option<RequestRelay>,
    ) -> Result<Response<Incoming>, String> {
        let (head, body) = request.into_parts();
        let body = RequestStream::new(body, self.shutdown.clone(), relay);
        let (client, request) = self.readdress(Request::from_parts(head, Either::Left(body)))?;
        client
            .request(request)
            .await
            .map_err(|error| root_cause(&error))
    }

    /// Closes Envoy's connections. It opens its streams again within a second.
    fn reconnect(&self) {
        self.disconnect.notify_waiters();
    }

    /// Calls `access` with the credentials, after reading their files again.
    fn with_credentials<T>(&self, access: impl FnOnce(&mut ZoneCredentials) -> T) -> T {
        let (credentials, client) = &mut *lock(&self.upstream);
        // `reload` accepts only a CA that gives a client.
        if credentials.reload()
            && let Ok(trusting) = zone_client(credentials.ca())
        {
            *client = trusting;
        }
        access(credentials)
    }

    /// Readdresses the request to the zone and adds the current token. Also returns the client to
    /// send it with.
    fn readdress(
        &self,
        request: Request<UpstreamBody>,
    ) -> Result<(ZoneClient, Request<UpstreamBody>), String> {
        if self.is_paused.load(Ordering::Relaxed) {
            return Err(PAUSED.to_owned());
        }
        let (mut head, body) = request.into_parts();
        let mut uri = self.zone.current().clone().into_parts();
        uri.path_and_query = head.uri.into_parts().path_and_query;
        head.uri = Uri::from_parts(uri).map_err(|error| error.to_string())?;
        head.version = Version::HTTP_2;
        head.headers.remove(AUTHORIZATION);
        if let Some(token) = self.with_credentials(|credentials| credentials.token().cloned()) {
            let mut value =
                HeaderValue::try_from(token.expose()).map_err(|error| error.to_string())?;
            value.set_sensitive(true);
            head.headers.insert(AUTHORIZATION, value);
        }
        head.headers.extend(self.served_headers());
        let client = lock(&self.upstream).1.clone();
        Ok((client, Request::from_parts(head, body)))
    }

    /// Describes what the proxy serves. Every call has this, because status shows the last rejected one.
    fn served_headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if let Some(served) = self.cache.served_config()
            && let Ok(value) = HeaderValue::try_from(serde_json::json!(served).to_string())
        {
            headers.insert(ServedConfig::HEADER, value);
        }
        headers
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
    let mut response = Response::new(Either::Right(tonic::body::Body::empty()));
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
fn zone_client<B>(ca: &str) -> Result<ZoneClient<B>, ClientError>
where
    B: hyper::body::Body + Send,
    B::Data: Send,
{
    let connector = HttpsConnectorBuilder::new()
        .with_tls_config(tls_config(ca)?)
        .https_only()
        .enable_http2()
        .wrap_connector(channel::tcp_connector());
    let mut connector = TimeoutConnector::new(connector);
    connector.set_connect_timeout(Some(HANDSHAKE_TIMEOUT));
    Ok(legacy::Client::builder(TokioExecutor::new())
        .http2_only(true)
        .timer(TokioTimer::new())
        .http2_keep_alive_interval(PING_INTERVAL)
        .http2_keep_alive_timeout(PING_TIMEOUT)
        .build(connector))
}

#[cfg(test)]
mod tests;
