//! Serves one connection: detects the HTTP version and shuts down gracefully.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::preauth_limit::{EvictionReason, PreauthPermit};
use crate::server::{PeerInfo, ServeOptions};

const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Maximum size of an HTTP/1.1 request head in bytes. The HTTP/2 limit is 16 KiB.
const MAX_HEAD_BYTES: usize = 64 << 10;
/// Time for in-flight requests to finish on a connection that did not authenticate in time.
const PREAUTH_DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a client to finish sending a request that already has its response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);

/// What the end of a connection's input says about its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    /// The input ends without an error only after a `close_notify`.
    Tls,
    /// The input also seems to end in order after a write has found the connection reset.
    Plaintext,
}

/// Serves a connection until it closes. After `stop`, only in-flight requests are completed.
pub(crate) async fn serve<S>(
    mut stream: S,
    transport: Transport,
    peer: PeerInfo,
    router: Router,
    stop: &CancellationToken,
    options: &Arc<ServeOptions>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let remote = peer.remote;
    let permit = Arc::clone(&peer.permit);
    let prefix = tokio::time::timeout(options.header_read_timeout, Prefix::read(&mut stream));
    let prefix = tokio::select! {
        biased;
        () = stop.cancelled() => return,
        // Close immediately, because the client that evicted this one needs the capacity.
        _ = permit.evicted(options.authn_timeout) => return,
        prefix = prefix => prefix,
    };
    let Ok(Ok(prefix)) = prefix else {
        tracing::debug!(server = options.name, %remote, "connection closed before first request");
        return;
    };
    let is_http2 = prefix.is_preface();
    let mut stream = Prefixed {
        prefix,
        stream,
        transport,
        has_closed: Arc::clone(&peer.has_closed),
    };
    let service = service_fn(move |request: Request<Incoming>| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(peer.clone());
        tower::ServiceExt::oneshot(router.clone(), request)
    });
    let outcome = if is_http2 {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(options.keepalive_interval)
            .keep_alive_timeout(options.keepalive_timeout)
            .max_concurrent_streams(options.max_streams)
            .max_send_buf_size(options.max_send_buffer)
            .initial_stream_window_size(options.window_sizes.0)
            .initial_connection_window_size(options.window_sizes.1);
        let connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let start_shutdown = http2::Connection::graceful_shutdown;
        run(connection, start_shutdown, &permit, stop, options).await
    } else {
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .max_buf_size(MAX_HEAD_BYTES)
            .header_read_timeout(options.header_read_timeout);
        let authn_deadline = Instant::now() + options.authn_timeout;
        let outcome = {
            let connection = pin!(builder.serve_connection(TokioIo::new(&mut stream), service));
            let start_shutdown = http1::Connection::graceful_shutdown;
            run(connection, start_shutdown, &permit, stop, options).await
        };
        if outcome.is_ok() {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                _ = permit.evicted(authn_deadline.duration_since(Instant::now())) => {}
                () = discard_input(&mut stream) => {}
            }
        }
        outcome
    };
    if let Err(error) = outcome {
        tracing::debug!(server = options.name, %remote, %error, "connection closed with error");
    }
}

/// Reads until the client closes its side. Closing a socket with unread data resets the connection,
/// so a client that is still sending a rejected body would lose the response (RFC 9112 §9.6).
async fn discard_input(stream: &mut (impl AsyncRead + Unpin)) {
    let mut sink = tokio::io::sink();
    // The connection closes next, whatever the outcome.
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, tokio::io::copy(stream, &mut sink)).await;
}

/// Drives a connection until it closes. `start_shutdown` starts its graceful shutdown.
async fn run<C: Future<Output = hyper::Result<()>>>(
    mut connection: Pin<&mut C>,
    start_shutdown: impl Fn(Pin<&mut C>),
    permit: &PreauthPermit,
    stop: &CancellationToken,
    options: &ServeOptions,
) -> hyper::Result<()> {
    let reason = tokio::select! {
        outcome = connection.as_mut() => return outcome,
        () = stop.cancelled() => {
            start_shutdown(connection.as_mut());
            return connection.await;
        }
        reason = permit.evicted(options.authn_timeout) => reason,
    };
    if reason == EvictionReason::Evicted {
        return Ok(());
    }
    start_shutdown(connection.as_mut());
    tokio::select! {
        outcome = connection => outcome,
        // The drain timed out, or the permit was evicted in the meantime.
        _ = permit.evicted(PREAUTH_DRAIN_TIMEOUT) => Ok(()),
    }
}

/// The first bytes of a connection. They are read to detect the HTTP version and then replayed to
/// the server.
struct Prefix {
    bytes: [u8; PREFACE.len()],
    read: usize,
    replayed: usize,
}

impl Prefix {
    /// Reads until the bytes either match the HTTP/2 preface or differ from it.
    async fn read<S: AsyncRead + Unpin>(stream: &mut S) -> io::Result<Self> {
        let mut prefix = Self {
            bytes: [0; PREFACE.len()],
            read: 0,
            replayed: 0,
        };
        while prefix.read < PREFACE.len() && prefix.bytes[..prefix.read] == PREFACE[..prefix.read] {
            match stream.read(&mut prefix.bytes[prefix.read..]).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => prefix.read += count,
            }
        }
        Ok(prefix)
    }

    fn is_preface(&self) -> bool {
        self.bytes[..self.read] == *PREFACE
    }
}

/// A stream that first replays the bytes that were already read, and records when it has ended.
struct Prefixed<S> {
    prefix: Prefix,
    stream: S,
    transport: Transport,
    has_closed: Arc<AtomicBool>,
}

impl<S: AsyncRead + Unpin> Prefixed<S> {
    /// Returns the result of a write. After a failure, it first reads what the client has still sent: one that
    /// closes in order with unread data resets the connection after its `close_notify`.
    fn finish_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.transport == Transport::Tls && matches!(result, Poll::Ready(Err(_))) {
            let mut bytes = [0; 1024];
            while !self.has_closed.load(Ordering::Acquire) {
                if ready!(Pin::new(&mut *self).poll_read(cx, &mut ReadBuf::new(&mut bytes)))
                    .is_err()
                {
                    break;
                }
            }
        }
        result
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Prefixed<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let prefix = &mut self.prefix;
        if prefix.replayed < prefix.read {
            let count = buffer.remaining().min(prefix.read - prefix.replayed);
            buffer.put_slice(&prefix.bytes[prefix.replayed..prefix.replayed + count]);
            prefix.replayed += count;
            return Poll::Ready(Ok(()));
        }
        let capacity = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        if capacity > 0 && buffer.remaining() == capacity {
            self.has_closed.store(true, Ordering::Release);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Prefixed<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.finish_write(cx, result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.stream).poll_flush(cx);
        self.finish_write(cx, result)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, bytes);
        self.finish_write(cx, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
