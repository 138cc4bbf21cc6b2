//! A connection: find out which HTTP it speaks, serve it, end it gracefully.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;

use crate::preauth_limit::{EvictionReason, PreauthPermit};
use crate::server::{PeerInfo, ServeOptions};

const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Bytes of the head of an HTTP/1.1 request; HTTP/2 takes 16 KiB.
const HEAD: usize = 64 << 10;
/// For what was begun on a connection that nobody has proved himself on in time.
const LAST_CALL: Duration = Duration::from_secs(5);

/// Serves the connection until it ends, or until `stop` and then what was begun.
pub(crate) async fn serve<S>(
    mut stream: S,
    peer: PeerInfo,
    router: Router,
    stop: &CancellationToken,
    options: &Arc<ServeOptions>,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let remote = peer.remote;
    let place = Arc::clone(&peer.place);
    let first = tokio::time::timeout(options.header_read_timeout, First::read(&mut stream));
    let first = tokio::select! {
        biased;
        () = stop.cancelled() => return,
        // Whoever came in his place counts on his being gone.
        _ = place.over(options.proof_timeout) => return,
        first = first => first,
    };
    let Ok(Ok(first)) = first else {
        tracing::debug!(server = options.name, %remote, "closed without a request");
        return;
    };
    let version_2 = first.is_preface();
    let io = TokioIo::new(Prefixed { first, stream });
    let service = service_fn(move |request: Request<Incoming>| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(peer.clone());
        tower::ServiceExt::oneshot(router.clone(), request)
    });
    let outcome = if version_2 {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(options.keepalive_interval)
            .keep_alive_timeout(options.keepalive_timeout)
            .max_concurrent_streams(options.max_streams)
            .initial_stream_window_size(options.windows.0)
            .initial_connection_window_size(options.windows.1);
        let connection = pin!(builder.serve_connection(io, service));
        let finish = http2::Connection::graceful_shutdown;
        run(connection, finish, &place, stop, options).await
    } else {
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .max_buf_size(HEAD)
            .header_read_timeout(options.header_read_timeout);
        let connection = pin!(builder.serve_connection(io, service));
        let finish = http1::Connection::graceful_shutdown;
        run(connection, finish, &place, stop, options).await
    };
    if let Err(error) = outcome {
        tracing::debug!(server = options.name, %remote, %error, "connection ended");
    }
}

/// Runs a connection until it ends. `finish` lets it take no further requests.
async fn run<C: Future<Output = hyper::Result<()>>>(
    mut connection: Pin<&mut C>,
    finish: impl Fn(Pin<&mut C>),
    place: &PreauthPermit,
    stop: &CancellationToken,
    options: &ServeOptions,
) -> hyper::Result<()> {
    let over = tokio::select! {
        outcome = connection.as_mut() => return outcome,
        () = stop.cancelled() => {
            finish(connection.as_mut());
            return connection.await;
        }
        over = place.over(options.proof_timeout) => over,
    };
    if over == EvictionReason::Replaced {
        return Ok(());
    }
    finish(connection.as_mut());
    tokio::select! {
        outcome = connection => outcome,
        // Late, or replaced meanwhile.
        _ = place.over(LAST_CALL) => Ok(()),
    }
}

/// The first bytes of a connection: read to tell the HTTP version, then read again by the server.
struct First {
    bytes: [u8; PREFACE.len()],
    read: usize,
    given: usize,
}

impl First {
    /// Reads until the bytes are HTTP/2's preface or cannot become it.
    async fn read<S: AsyncRead + Unpin>(stream: &mut S) -> io::Result<Self> {
        let mut first = Self {
            bytes: [0; PREFACE.len()],
            read: 0,
            given: 0,
        };
        while first.read < PREFACE.len() && first.bytes[..first.read] == PREFACE[..first.read] {
            match stream.read(&mut first.bytes[first.read..]).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                more => first.read += more,
            }
        }
        Ok(first)
    }

    fn is_preface(&self) -> bool {
        self.bytes[..self.read] == *PREFACE
    }
}

/// A stream whose first bytes were read already.
struct Prefixed<S> {
    first: First,
    stream: S,
}

impl<S: AsyncRead + Unpin> AsyncRead for Prefixed<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let first = &mut self.first;
        if first.given < first.read {
            let count = buffer.remaining().min(first.read - first.given);
            buffer.put_slice(&first.bytes[first.given..first.given + count]);
            first.given += count;
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Prefixed<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
