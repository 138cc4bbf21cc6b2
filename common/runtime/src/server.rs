//! HTTP servers with connection limits and graceful shutdown. HTTP/1.1 and HTTP/2 share a port,
//! with or without TLS.
//!
//! The caller provides routes, gRPC services and authorization as an [`axum::Router`]. The server
//! adds [`PeerInfo`] to the extensions of every request.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use rustls::pki_types::CertificateDer;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::connection::Transport;
use crate::preauth_limit::{PreauthLimiter, PreauthPermit};
use crate::{connection, fd_limit};

/// The client of a connection. Available in the extensions of every request.
#[derive(Clone, Debug)]
pub struct PeerInfo {
    /// The client's socket address. Must not be used as an identity.
    pub remote: SocketAddr,
    /// The client's verified certificate chain, leaf first. `None` without TLS or if the client
    /// presented none.
    pub client_certs: Option<Arc<Vec<CertificateDer<'static>>>>,
    /// Values that handlers keep for as long as the connection.
    pub extensions: Arc<tokio::sync::Mutex<http::Extensions>>,
    pub(crate) permit: Arc<PreauthPermit>,
    pub(crate) has_closed: Arc<AtomicBool>,
}

impl PeerInfo {
    /// Describes a client whose request another node has forwarded. That node limits its connections.
    pub fn forwarded(remote: SocketAddr) -> Option<Self> {
        Some(Self {
            remote,
            client_certs: None,
            extensions: Arc::default(),
            has_closed: Arc::default(),
            permit: Arc::new(PreauthLimiter::new(2).try_acquire(remote.ip())?),
        })
    }

    /// Returns whether the client has closed the connection in order, which with TLS takes a
    /// `close_notify`. Always false for a forwarded request.
    pub fn has_closed(&self) -> bool {
        self.has_closed.load(Ordering::Acquire)
    }

    /// Returns whether the client has authenticated.
    pub fn is_authenticated(&self) -> bool {
        self.permit.is_authenticated()
    }

    /// Marks the connection as authenticated, which exempts it from the pre-authentication limit
    /// and timeout.
    pub fn mark_authenticated(&self) {
        self.permit.mark_authenticated();
    }
}

/// Limits and timeouts of a server. [`ServeOptions::new`] returns the defaults for control plane
/// ports.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// Value of the `server` label in metrics and logs, such as `ads`.
    pub name: &'static str,
    /// TLS handshake timeout.
    pub handshake_timeout: Duration,
    /// Timeout for the first bytes of a connection and for each HTTP/1.1 request head. Also the
    /// idle timeout of HTTP/1.1 keep-alive connections.
    pub header_read_timeout: Duration,
    /// Interval of HTTP/2 pings, which detect dead clients.
    pub keepalive_interval: Duration,
    /// Timeout for the response to an HTTP/2 ping.
    pub keepalive_timeout: Duration,
    /// Maximum number of concurrent HTTP/2 streams per connection.
    pub max_streams: u32,
    /// Initial HTTP/2 flow control windows in bytes: per stream and per connection.
    pub window_sizes: (u32, u32),
    /// Bytes of a response that each HTTP/2 stream buffers while the socket is full.
    pub max_send_buffer: usize,
    /// Maximum number of concurrent connections. Further clients wait in the listen backlog.
    pub max_connections: usize,
    /// Maximum number of concurrent unauthenticated connections (see
    /// [`PeerInfo::mark_authenticated`]).
    pub max_unauthenticated: usize,
    /// Maximum lifetime of an unauthenticated connection.
    pub authn_timeout: Duration,
    /// How long in-flight requests may run after shutdown begins before they are aborted.
    pub drain_timeout: Duration,
}

impl ServeOptions {
    /// Returns the defaults:
    ///
    /// - Timeouts: 10 s for the handshake, 5 s for a request head, 5 s to drain.
    /// - HTTP/2: a ping every 15 s with a 15 s timeout, 100 streams, windows of 256 KiB per stream
    ///   and 1 MiB per connection, and a send buffer of 400 KiB.
    /// - Connections: 10,000, of which 512 may be unauthenticated, for up to 30 s. Both limits
    ///   shrink if the open file limit is low.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            handshake_timeout: Duration::from_secs(10),
            header_read_timeout: Duration::from_secs(5),
            keepalive_interval: Duration::from_secs(15),
            keepalive_timeout: Duration::from_secs(15),
            max_streams: 100,
            window_sizes: (256 << 10, 1 << 20),
            max_send_buffer: 400 << 10,
            max_connections: fd_limit::max_connections(),
            max_unauthenticated: fd_limit::max_unauthenticated(),
            authn_timeout: Duration::from_secs(30),
            drain_timeout: Duration::from_secs(5),
        }
    }

    /// Returns options for clients that authenticate with mTLS, such as other cluster nodes: 1,000
    /// streams, and windows that do not limit throughput within a data center.
    pub fn for_peers(name: &'static str) -> Self {
        Self {
            max_streams: 1000,
            window_sizes: (2 << 20, 16 << 20),
            ..Self::new(name)
        }
    }

    /// Returns options for a port without authentication: 64 connections of at most 30 s each.
    pub fn for_unauthenticated(name: &'static str) -> Self {
        Self {
            // Higher than `max_unauthenticated`, because a connection must be accepted before it
            // can evict another.
            max_connections: 128,
            max_unauthenticated: 64,
            ..Self::new(name)
        }
    }
}

/// Serves `router` over TLS until `stop` is canceled and all connections have closed or
/// `options.drain_timeout` has elapsed.
///
/// Both HTTP versions work with and without ALPN, because an Envoy without ALPN settings uses
/// HTTP/2 with prior knowledge. Dropping the future closes all connections immediately.
///
/// # Errors
/// Fails if the listener's local address cannot be read.
pub async fn serve_tls(
    listener: TcpListener,
    tls: Arc<rustls::ServerConfig>,
    router: Router,
    stop: CancellationToken,
    options: ServeOptions,
) -> io::Result<()> {
    let acceptor = TlsAcceptor::from(tls);
    let options = Arc::new(options);
    accept_loop(listener, &stop, &options, |stream, remote, permit| {
        let acceptor = acceptor.clone();
        let router = router.clone();
        let stop = stop.clone();
        let options = Arc::clone(&options);
        Box::pin(async move {
            // Boxed separately, so that a long-lived connection does not retain the handshake's
            // memory.
            let handshake = Box::pin(handshake(&acceptor, stream, remote, &options));
            let stream = tokio::select! {
                biased;
                // No request has been sent yet, so there is nothing to drain.
                () = stop.cancelled() => return,
                _ = permit.evicted(options.handshake_timeout) => return,
                stream = handshake => stream,
            };
            // Boxed because the stream is moved several times, and the future would reserve space
            // for each move.
            let Some(stream) = stream.map(Box::new) else {
                return;
            };
            let certs = stream.get_ref().1.peer_certificates();
            // A certificate that the handshake verified authenticates the client.
            if certs.is_some() {
                permit.mark_authenticated();
            }
            let peer = PeerInfo {
                extensions: Arc::default(),
                has_closed: Arc::default(),
                remote,
                client_certs: certs.map(|certs| {
                    Arc::new(certs.iter().map(|cert| cert.clone().into_owned()).collect())
                }),
                permit,
            };
            connection::serve(stream, Transport::Tls, peer, router, &stop, &options).await;
        })
    })
    .await
}

/// Serves `router` without TLS. Only for diagnostics and loopback. Shuts down like [`serve_tls`].
///
/// # Errors
/// Fails if the listener's local address cannot be read.
pub async fn serve_plain(
    listener: TcpListener,
    router: Router,
    stop: CancellationToken,
    options: ServeOptions,
) -> io::Result<()> {
    let options = Arc::new(options);
    accept_loop(listener, &stop, &options, |stream, remote, permit| {
        let router = router.clone();
        let stop = stop.clone();
        let options = Arc::clone(&options);
        Box::pin(async move {
            let peer = PeerInfo {
                extensions: Arc::default(),
                has_closed: Arc::default(),
                remote,
                client_certs: None,
                permit,
            };
            connection::serve(stream, Transport::Plaintext, peer, router, &stop, &options).await;
        })
    })
    .await
}

async fn handshake(
    acceptor: &TlsAcceptor,
    stream: TcpStream,
    remote: SocketAddr,
    options: &ServeOptions,
) -> Option<tokio_rustls::server::TlsStream<TcpStream>> {
    let accepted = tokio::time::timeout(options.handshake_timeout, acceptor.accept(stream)).await;
    let error = match accepted {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "timed out".to_owned(),
    };
    metrics::counter!("torii_server_handshake_failures_total", "server" => options.name)
        .increment(1);
    tracing::debug!(server = options.name, %remote, %error, "TLS handshake failed");
    None
}

async fn accept_loop<F, H>(
    listener: TcpListener,
    stop: &CancellationToken,
    options: &ServeOptions,
    handle: H,
) -> io::Result<()>
where
    F: Future<Output = ()> + Send + 'static,
    H: Fn(TcpStream, SocketAddr, Arc<PreauthPermit>) -> F,
{
    let address = listener.local_addr()?;
    tracing::info!(server = options.name, %address, "listening");
    let gauge = metrics::gauge!("torii_server_connections", "server" => options.name);
    let mut connections = JoinSet::new();
    let limiter = PreauthLimiter::new(options.max_unauthenticated);
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(_) = connections.join_next() => {
                gauge.set(connections.len() as f64);
                continue;
            }
            accepted = accept(&listener, &limiter), if connections.len() < options.max_connections => accepted,
        };
        match accepted {
            Ok((stream, remote)) => {
                let Some(permit) = limiter.try_acquire(remote.ip()) else {
                    metrics::counter!("torii_server_preauth_rejected_connections_total", "server" => options.name)
                        .increment(1);
                    continue;
                };
                // Disable Nagle's algorithm so that small responses are not delayed. Fails only if
                // the client has disconnected.
                let _ = stream.set_nodelay(true);
                let permit = Arc::new(permit);
                let connection = handle(stream, remote, Arc::clone(&permit));
                connections.spawn(async move {
                    connection.await;
                    // Release explicitly, because work started by a request may still hold a
                    // reference.
                    permit.release();
                });
                gauge.set(connections.len() as f64);
                if connections.len() == options.max_connections {
                    tracing::warn!(
                        server = options.name,
                        limit = options.max_connections,
                        "connection limit reached; new clients must wait"
                    );
                }
            }
            Err(error) => handle_accept_error(&error, stop, options).await,
        }
    }
    drop(listener);
    let drained = tokio::time::timeout(options.drain_timeout, async {
        while connections.join_next().await.is_some() {}
    });
    if drained.await.is_err() {
        tracing::info!(
            server = options.name,
            left = connections.len(),
            "drain timed out; closing remaining connections"
        );
        connections.shutdown().await;
    }
    gauge.set(0.0);
    Ok(())
}

async fn accept(
    listener: &TcpListener,
    limiter: &PreauthLimiter,
) -> io::Result<(TcpStream, SocketAddr)> {
    limiter.wait_for_capacity().await;
    listener.accept().await
}

/// Ignores errors caused by a disconnected client. Backs off on others, such as file descriptor
/// exhaustion, to avoid a busy loop.
async fn handle_accept_error(error: &io::Error, stop: &CancellationToken, options: &ServeOptions) {
    if matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
    ) {
        return;
    }
    tracing::warn!(server = options.name, %error, "failed to accept a connection");
    tokio::select! {
        () = stop.cancelled() => {}
        () = tokio::time::sleep(Duration::from_millis(100)) => {}
    }
}

#[cfg(test)]
mod memory_tests;
#[cfg(test)]
mod tests;
