//! Shares a few HTTP/2 connections among all requests and watches, as client-go does.
//!
//! The pool of `hyper-util` does not fit. It starts a handshake for every waiting request, and then
//! keeps one connection, on which requests beyond the server's stream limit wait for a watch to end.

use std::error::Error;
use std::future::poll_fn;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use http::{Request, Response, Uri};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::client::legacy::{self, connect::Connection as _};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::client::Body;
use tokio::sync::SetOnce;
use tower::{BoxError, ServiceExt as _};

use super::connector::{Connector, Connectors};
use super::watch::WATCH_TIMEOUT_SECS;

/// Requests per connection, unless the server allows fewer. It is the API server's default limit.
const MAX_STREAMS: u32 = 100;
/// Bytes of a response that are received before they are read.
const STREAM_WINDOW: u32 = 512 << 10;
/// Timeout for the next bytes of a response body. An idle watch ends sooner.
const READ_TIMEOUT: Duration = Duration::from_secs(WATCH_TIMEOUT_SECS as u64 + 10);

type ResponseBody = StreamBody<BoxStream<'static, Result<Frame<Bytes>, BoxError>>>;

/// When a connection counts as dead, which fails its requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keepalive {
    /// Time without data after which a ping is sent.
    pub(super) interval: Duration,
    /// Time to wait for the answer.
    pub(super) timeout: Duration,
}

/// The connections to one API server.
pub(super) struct ConnectionPool {
    server: Uri,
    connector: Connector,
    http2: http2::Builder<TokioExecutor>,
    /// For a server without HTTP/2, such as `kubectl proxy`. Each watch then has its own connection.
    http1: legacy::Client<Connector, Body>,
    connections: Mutex<Vec<Arc<SharedConnection>>>,
}

struct SharedConnection {
    /// Empty while connecting.
    handshake: SetOnce<Handshake>,
    open_streams: AtomicUsize,
    max_streams: AtomicUsize,
}

enum Handshake {
    Http2(http2::SendRequest<Body>),
    /// The server has no HTTP/2. This stays in the pool, and takes any number of requests.
    Http1,
    Failed(Arc<dyn Error + Send + Sync>),
}

/// Counts as an open stream of its connection until it is dropped.
struct StreamPermit(Arc<SharedConnection>);

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.0.open_streams.fetch_sub(1, Ordering::Relaxed);
    }
}

impl SharedConnection {
    fn is_closed(&self) -> bool {
        match self.handshake.get() {
            Some(Handshake::Http2(sender)) => sender.is_closed(),
            Some(Handshake::Failed(_)) => true,
            Some(Handshake::Http1) | None => false,
        }
    }

    fn has_capacity(&self) -> bool {
        matches!(self.handshake.get(), Some(Handshake::Http1))
            || self.open_streams.load(Ordering::Relaxed) < self.max_streams.load(Ordering::Relaxed)
    }
}

impl ConnectionPool {
    pub(super) fn new(server: Uri, connectors: Connectors, keepalive: Keepalive) -> Self {
        let mut http2 = http2::Builder::new(TokioExecutor::new());
        http2
            .timer(TokioTimer::new())
            .keep_alive_interval(keepalive.interval)
            .keep_alive_timeout(keepalive.timeout)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW)
            // A busy controller stops reading its watches. They must not use up the window that the
            // response to its write needs.
            .initial_connection_window_size(MAX_STREAMS * STREAM_WINDOW);
        Self {
            server,
            connector: connectors.any_version,
            http2,
            http1: legacy::Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .build(connectors.http1),
            connections: Mutex::default(),
        }
    }

    /// Sends a request with an absolute URI. Cancel safe: a handshake continues for the next request.
    pub(super) async fn send(
        self: Arc<Self>,
        mut request: Request<Body>,
    ) -> Result<Response<ResponseBody>, BoxError> {
        let mut may_retry = true;
        loop {
            let permit = self.reserve();
            let mut sender = match permit.0.handshake.wait().await {
                Handshake::Http2(sender) => sender.clone(),
                Handshake::Http1 => {
                    let response = self.http1.request(request).await?;
                    return Ok(response.map(|body| response_body(body, None)));
                }
                Handshake::Failed(error) => return Err(Box::new(Arc::clone(error))),
            };
            match sender.try_send_request(request).await {
                Ok(response) => return Ok(response.map(|body| response_body(body, Some(permit)))),
                // A GOAWAY frame is noticed only with the next request, which is then not sent.
                Err(mut error) => match error.take_message() {
                    Some(unsent) if may_retry => (request, may_retry) = (unsent, false),
                    _ => return Err(error.into_error().into()),
                },
            }
        }
    }

    /// Reserves a stream of the oldest connection that has one left, or of a new connection.
    fn reserve(self: &Arc<Self>) -> StreamPermit {
        let connections = self.connections.lock();
        let mut connections = connections.unwrap_or_else(PoisonError::into_inner);
        connections.retain(|connection| !connection.is_closed());
        let available = connections.iter().find(|shared| shared.has_capacity());
        let connection = available.cloned().unwrap_or_else(|| {
            let connection = Arc::new(SharedConnection {
                handshake: SetOnce::new(),
                open_streams: AtomicUsize::new(0),
                max_streams: AtomicUsize::new(MAX_STREAMS as usize),
            });
            tokio::spawn(Arc::clone(self).run(Arc::clone(&connection)).boxed());
            connections.push(Arc::clone(&connection));
            connection
        });
        connection.open_streams.fetch_add(1, Ordering::Relaxed);
        StreamPermit(connection)
    }

    /// Opens a connection, and runs it until it closes.
    async fn run(self: Arc<Self>, shared: Arc<SharedConnection>) {
        let connect = async {
            let stream = self.connector.clone().oneshot(self.server.clone()).await?;
            if !stream.connected().is_negotiated_h2() {
                return Ok(None);
            }
            Ok::<_, BoxError>(Some(self.http2.handshake(stream).await?))
        };
        let (handshake, connection) = match connect.await {
            Ok(Some((sender, connection))) => (Handshake::Http2(sender), Some(connection)),
            Ok(None) => (Handshake::Http1, None),
            Err(error) => (Handshake::Failed(error.into()), None),
        };
        // Cannot fail, because only this task sets the value.
        let _ = shared.handshake.set(handshake);
        let Some(mut connection) = connection else {
            return;
        };
        let closed = poll_fn(|context| {
            let limit = connection.current_max_send_streams();
            // A limit of 0 would open a connection for every request.
            let limit = limit.clamp(1, MAX_STREAMS as usize);
            shared.max_streams.store(limit, Ordering::Relaxed);
            connection.poll_unpin(context)
        });
        if let Err(error) = closed.await {
            tracing::debug!(%error, "connection to the API server failed");
        }
    }
}

/// Applies [`READ_TIMEOUT`] to a body, and keeps `permit` until the body is dropped.
fn response_body(body: Incoming, permit: Option<StreamPermit>) -> ResponseBody {
    let frames =
        tokio_stream::StreamExt::timeout(BodyStream::new(body), READ_TIMEOUT).map(move |frame| {
            let _permit = &permit;
            Ok(frame??)
        });
    StreamBody::new(frames.boxed())
}
