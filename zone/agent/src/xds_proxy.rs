//! Envoy's way to its zone: streams that come in on a socket file go on to the zone over TLS, with the proxy's token.
//!
//! The token's file is read for each stream, so a renewed one is good from the next stream on: a zone ends the streams of
//! a token that ends, Envoy opens new ones, and no request of a visitor notices. Envoy itself never has the token.

mod body;
mod load_reports;

use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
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
use torii_auth::token;

use torii_client::context::RedactedString;
use torii_client::{ClientError, innermost, tcp, tls};

use super::dns_table::DnsTableHint;
use super::{Admin, EndpointFailures};

use body::{RequestStream, ResponseStream};
use load_reports::EnrichedLoadReports;

/// Interval of the HTTP/2 pings to either end. A zone asks its proxies as often, and a hung Envoy must not hide behind this
/// process; more often than every 15 s a Kuma zone takes for an attack.
const PING_EVERY: Duration = Duration::from_secs(15);
/// Timeout of the answer to a ping.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// gRPC's code for what may work later.
const UNAVAILABLE: &str = "14";

/// The way to the zone, open for as long as this is kept.
#[derive(Debug)]
pub(crate) struct XdsProxy {
    leaving: CancellationToken,
    news: Arc<DnsTableHint>,
    _serving: JoinSet<()>,
}

/// Body of a stream from Envoy.
type Said = Either<RequestStream, EnrichedLoadReports>;

/// Way of streams to the zone, and what goes with them.
#[derive(Debug)]
struct ZoneRoute {
    client: legacy::Client<HttpsConnector<HttpConnector>, Said>,
    zone: Uri,
    token_file: Option<PathBuf>,
    /// The last good one: a file may be empty or half full for the moment in which it is written anew.
    token: Mutex<Option<RedactedString>>,
    leaving: CancellationToken,
    /// Endpoint failures that Envoy leaves out of its load reports.
    failures: Arc<tokio::sync::Mutex<EndpointFailures>>,
    /// Reason that was logged last, so that each is told once; empty while the zone serves the proxy.
    told: Arc<Mutex<String>>,
    news: Arc<DnsTableHint>,
}

impl XdsProxy {
    /// Listens on a socket file, for streams to this zone, whose certificate the CA in `ca` (PEM) signed. `token` is what `token_file` had:
    /// a pipe can be read once. `admin` is the interface of the Envoy that has them.
    ///
    /// # Errors
    /// When the CA cannot be read or the socket not be made.
    pub(crate) fn open(
        socket: &Path,
        zone: &Uri,
        ca: &str,
        token_file: Option<&Path>,
        token: Option<RedactedString>,
        admin: Admin,
    ) -> Result<Self, XdsProxyError> {
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls(ca)?)
            .https_only()
            .enable_http2()
            .wrap_connector(tcp());
        let client = legacy::Client::builder(TokioExecutor::new())
            .http2_only(true)
            .timer(TokioTimer::new())
            .http2_keep_alive_interval(PING_EVERY)
            .http2_keep_alive_timeout(PING_TIMEOUT)
            .build(connector);
        let (leaving, news) = (CancellationToken::new(), Arc::<DnsTableHint>::default());
        let way = Arc::new(ZoneRoute {
            client,
            zone: zone.clone(),
            token_file: token_file.map(Path::to_owned),
            token: Mutex::new(token),
            leaving: leaving.clone(),
            failures: Arc::new(tokio::sync::Mutex::new(EndpointFailures::of(admin))),
            told: Arc::default(),
            news: news.clone(),
        });
        let listener = UnixListener::bind(socket)?;
        let mut serving = JoinSet::new();
        serving.spawn(accept(listener, way));
        Ok(Self {
            leaving,
            news,
            _serving: serving,
        })
    }

    /// Signs in the streams that the names of the mesh change.
    pub(crate) fn news(&self) -> Arc<DnsTableHint> {
        self.news.clone()
    }

    /// Says goodbye: the streams end in good order, by which the zone knows that the proxy does not come back, and Envoy
    /// gets no new ones. It keeps what it has.
    pub(crate) fn leave(&self) {
        self.leaving.cancel();
    }
}

/// Why there is no way to the zone.
#[derive(Debug, thiserror::Error)]
pub(crate) enum XdsProxyError {
    #[error("{0}")]
    Ca(#[from] ClientError),
    #[error("{0}")]
    Socket(#[from] io::Error),
}

async fn accept(listener: UnixListener, way: Arc<ZoneRoute>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(serve(stream, way.clone()));
                }
                Err(error) => {
                    tracing::warn!(%error, "Envoy cannot be heard");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

async fn serve(stream: UnixStream, way: Arc<ZoneRoute>) {
    let forward = service_fn(|request| {
        let way = way.clone();
        async move { Ok::<_, Infallible>(way.forward(request).await) }
    });
    let served = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_EVERY)
        .keep_alive_timeout(PING_TIMEOUT)
        .serve_connection(TokioIo::new(stream), forward)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "Envoy's connection has ended");
    }
}

type UplinkAnswer = Response<Either<ResponseStream, Empty<Bytes>>>;

impl ZoneRoute {
    async fn forward(&self, request: Request<Incoming>) -> UplinkAnswer {
        if self.leaving.is_cancelled() {
            return unavailable("this proxy is leaving");
        }
        let request = match self.address(request) {
            Ok(request) => request,
            Err(reason) => return self.failed(&reason),
        };
        match self.client.request(request).await {
            Ok(response) => {
                if !note_refusal(&self.told, response.headers()) && !self.told().is_empty() {
                    self.told().clear();
                    tracing::info!("the zone serves this proxy");
                }
                response.map(|body| {
                    Either::Left(ResponseStream::new(
                        body,
                        self.told.clone(),
                        self.news.clone(),
                    ))
                })
            }
            Err(error) => self.failed(&innermost(&error)),
        }
    }

    /// The same request, to the zone, with the token of now.
    fn address(&self, request: Request<Incoming>) -> Result<Request<Said>, String> {
        let (mut head, body) = request.into_parts();
        let body = RequestStream::new(body, self.leaving.clone(), self.news.clone());
        let body = if head.uri.path() == load_reports::PATH {
            Either::Right(EnrichedLoadReports::new(body, self.failures.clone()))
        } else {
            Either::Left(body)
        };
        let mut uri = self.zone.clone().into_parts();
        uri.path_and_query = head.uri.into_parts().path_and_query;
        head.uri = Uri::from_parts(uri).map_err(|error| error.to_string())?;
        head.version = Version::HTTP_2;
        head.headers.remove(AUTHORIZATION);
        if let Some(token) = self.token()? {
            let mut value =
                HeaderValue::try_from(token.expose()).map_err(|error| error.to_string())?;
            value.set_sensitive(true);
            head.headers.insert(AUTHORIZATION, value);
        }
        Ok(Request::from_parts(head, body))
    }

    fn token(&self) -> Result<Option<RedactedString>, String> {
        let Some(file) = &self.token_file else {
            return Ok(None);
        };
        let read = token::from_file(file);
        let mut last = lock(&self.token);
        match read {
            Ok(token) => *last = Some(RedactedString::new(&token)),
            Err(_) if last.is_some() => {}
            Err(error) => return Err(error.to_string()),
        }
        Ok(last.clone())
    }

    fn failed(&self, reason: &str) -> UplinkAnswer {
        tell(&self.told, reason);
        unavailable(reason)
    }

    fn told(&self) -> std::sync::MutexGuard<'_, String> {
        lock(&self.told)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    // Only whole values are put in.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Logs why the zone does not serve the proxy, unless it was the last thing to be logged.
fn tell(told: &Mutex<String>, reason: &str) {
    let mut told = lock(told);
    if *told != reason {
        tracing::warn!(
            reason,
            "the zone does not serve this proxy: it keeps what it has, and asks again"
        );
        reason.clone_into(&mut told);
    }
}

/// Logs the refusal that a head or trailers have; whether there is one.
fn note_refusal(told: &Mutex<String>, headers: &HeaderMap) -> bool {
    let code = headers.get("grpc-status").map(HeaderValue::as_bytes);
    if code.is_none_or(|code| code == b"0") {
        return false;
    }
    let message = headers.get("grpc-message").map(HeaderValue::as_bytes);
    let message = decode(message.unwrap_or(b"it gives no reason"));
    tell(told, &message);
    true
}

/// gRPC writes messages with percent signs for all that no header can carry.
fn decode(message: &[u8]) -> String {
    let mut bytes = Vec::with_capacity(message.len());
    let mut rest = message;
    while let Some((first, after)) = rest.split_first() {
        let code = after.get(..2).filter(|_| *first == b'%');
        let code =
            code.and_then(|code| u8::from_str_radix(std::str::from_utf8(code).ok()?, 16).ok());
        bytes.push(code.unwrap_or(*first));
        rest = if code.is_some() { &after[2..] } else { after };
    }
    String::from_utf8_lossy(&bytes).escape_debug().to_string()
}

/// An answer of gRPC that lets Envoy try again later.
fn unavailable(reason: &str) -> UplinkAnswer {
    let mut answer = Response::new(Either::Right(Empty::new()));
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert("grpc-status", HeaderValue::from_static(UNAVAILABLE));
    let printable: String = reason.chars().filter(|c| matches!(c, ' '..='~')).collect();
    if let Ok(message) = HeaderValue::try_from(printable) {
        headers.insert("grpc-message", message);
    }
    answer
}

#[cfg(test)]
mod tests;
