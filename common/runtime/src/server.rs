//! Servers: accept, hand the connection over, end in time. HTTP/1.1 and HTTP/2 on the same port, with TLS or without.
//!
//! Routes, gRPC services and rights are the caller's: a server takes an [`axum::Router`] and tells it, in the request's
//! extensions, who is at the other end ([`PeerInfo`]).

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use rustls::pki_types::CertificateDer;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::preauth_limit::{PreauthLimiter, PreauthPermit};
use crate::{connection, fd_limit};

/// The other end of a connection. In the extensions of every request.
#[derive(Clone, Debug)]
pub struct PeerInfo {
    /// Address and port of the other end. Not an identity.
    pub remote: SocketAddr,
    /// The client's certificate chain, leaf first, verified by the handshake. `None`: it showed none, or plain TCP.
    pub client_certs: Option<Arc<Vec<CertificateDer<'static>>>>,
    pub(crate) place: Arc<PreauthPermit>,
}

impl PeerInfo {
    /// To be called when a request has proved who the caller is: until then the connection has little time and space.
    pub fn proved(&self) {
        self.place.prove();
    }
}

/// Bounds of a server. [`ServeOptions::new`] has values for a control plane's ports.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// Value of the `server` label in metrics and logs, e.g. `ads`.
    pub name: &'static str,
    /// Longest time for a TLS handshake.
    pub handshake_timeout: Duration,
    /// Longest time for the first bytes of a connection and for the head of an HTTP/1.1 request. Also closes a
    /// kept-alive HTTP/1.1 connection that is idle for so long.
    pub header_read_timeout: Duration,
    /// Time between pings to an HTTP/2 client, so that a dead one is noticed.
    pub keepalive_interval: Duration,
    /// Time limit for an HTTP/2 client to answer a ping.
    pub keepalive_timeout: Duration,
    /// Concurrent HTTP/2 streams of a connection.
    pub max_streams: u32,
    /// Bytes that an HTTP/2 client may send before they are read: on a stream, and on all of a connection.
    pub windows: (u32, u32),
    /// Connections at a time; more wait in the kernel's queue.
    pub max_connections: usize,
    /// Connections at a time on which nobody has proved who he is ([`PeerInfo::proved`]).
    pub max_strangers: usize,
    /// Lifetime of a connection on which nobody has proved who he is.
    pub proof_timeout: Duration,
    /// Time for requests to go on after the server was asked to stop; then they are cut off.
    pub drain: Duration,
}

impl ServeOptions {
    /// 10 s for a handshake, 5 s for a head, pings every 15 s answered within 15 s, 5 s to drain; 100 streams with 256 KiB
    /// each and 1 MiB together; 10 000 connections, 512 of them of strangers for 30 s, or less when the process may open
    /// few files.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            handshake_timeout: Duration::from_secs(10),
            header_read_timeout: Duration::from_secs(5),
            keepalive_interval: Duration::from_secs(15),
            keepalive_timeout: Duration::from_secs(15),
            max_streams: 100,
            windows: (256 << 10, 1 << 20),
            max_connections: fd_limit::connections(),
            max_strangers: fd_limit::strangers(),
            proof_timeout: Duration::from_secs(30),
            drain: Duration::from_secs(5),
        }
    }

    /// For callers whom the TLS handshake has proven, such as the other nodes of a cluster: 1000 streams, and windows that
    /// are never the limit within a data centre.
    pub fn for_peers(name: &'static str) -> Self {
        Self {
            max_streams: 1000,
            windows: (2 << 20, 16 << 20),
            ..Self::new(name)
        }
    }

    /// For a port on which nobody has to prove anything: 64 connections, each for 30 s.
    pub fn for_anybody(name: &'static str) -> Self {
        Self {
            // Whoever takes another's place must be let in first.
            max_connections: 128,
            max_strangers: 64,
            ..Self::new(name)
        }
    }
}

/// Serves `router` over TLS until `stop` is cancelled and every connection has ended or `options.drain` has passed.
///
/// Both HTTP versions work with and without ALPN (an Envoy that is given no ALPN speaks HTTP/2 without announcing it).
/// Dropping the future closes everything at once.
///
/// # Errors
/// When the listener has no address (it was closed under the server).
pub async fn serve_tls(
    listener: TcpListener,
    tls: Arc<rustls::ServerConfig>,
    router: Router,
    stop: CancellationToken,
    options: ServeOptions,
) -> io::Result<()> {
    let acceptor = TlsAcceptor::from(tls);
    let options = Arc::new(options);
    accept_loop(listener, &stop, &options, |stream, remote, place| {
        let (acceptor, router, stop, options) = (
            acceptor.clone(),
            router.clone(),
            stop.clone(),
            Arc::clone(&options),
        );
        Box::pin(async move {
            // In a place of its own: a connection that lasts would keep the room for it.
            let handshake = Box::pin(handshake(&acceptor, stream, remote, &options));
            let stream = tokio::select! {
                biased;
                // Nothing was asked yet: nothing has to be drained.
                () = stop.cancelled() => return,
                _ = place.over(options.handshake_timeout) => return,
                stream = handshake => stream,
            };
            // It is moved on some times, and each time the future would have room for it.
            let Some(stream) = stream.map(Box::new) else {
                return;
            };
            let certs = stream.get_ref().1.peer_certificates();
            // The handshake has verified them.
            if certs.is_some() {
                place.prove();
            }
            let peer = PeerInfo {
                remote,
                client_certs: certs.map(|certs| {
                    Arc::new(certs.iter().map(|cert| cert.clone().into_owned()).collect())
                }),
                place,
            };
            connection::serve(stream, peer, router, &stop, &options).await;
        })
    })
    .await
}

/// Serves `router` without TLS: for diagnostics and loopback only. Ends as [`serve_tls`] does.
///
/// # Errors
/// When the listener has no address (it was closed under the server).
pub async fn serve_plain(
    listener: TcpListener,
    router: Router,
    stop: CancellationToken,
    options: ServeOptions,
) -> io::Result<()> {
    let options = Arc::new(options);
    accept_loop(listener, &stop, &options, |stream, remote, place| {
        let (router, stop, options) = (router.clone(), stop.clone(), Arc::clone(&options));
        Box::pin(async move {
            let peer = PeerInfo {
                remote,
                client_certs: None,
                place,
            };
            connection::serve(stream, peer, router, &stop, &options).await;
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
        Err(_) => "took too long".to_owned(),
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
    let crowd = PreauthLimiter::new(options.max_strangers);
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            Some(_) = connections.join_next() => {
                gauge.set(connections.len() as f64);
                continue;
            }
            accepted = accept(&listener, &crowd), if connections.len() < options.max_connections => accepted,
        };
        match accepted {
            Ok((stream, remote)) => {
                let Some(place) = crowd.enter(remote.ip()) else {
                    metrics::counter!("torii_server_turned_away_total", "server" => options.name)
                        .increment(1);
                    continue;
                };
                // Answers of a few bytes must not wait for more of them. Fails only when the client is gone already.
                let _ = stream.set_nodelay(true);
                let place = Arc::new(place);
                let connection = handle(stream, remote, Arc::clone(&place));
                connections.spawn(async move {
                    connection.await;
                    // What a request has begun may hold it for longer.
                    place.leave();
                });
                gauge.set(connections.len() as f64);
                if connections.len() == options.max_connections {
                    tracing::warn!(
                        server = options.name,
                        limit = options.max_connections,
                        "connection limit reached: further clients wait"
                    );
                }
            }
            Err(error) => accept_failed(&error, stop, options).await,
        }
    }
    drop(listener);
    let drained = tokio::time::timeout(options.drain, async {
        while connections.join_next().await.is_some() {}
    });
    if drained.await.is_err() {
        tracing::info!(
            server = options.name,
            left = connections.len(),
            "cutting off connections after the drain"
        );
        connections.shutdown().await;
    }
    gauge.set(0.0);
    Ok(())
}

async fn accept(
    listener: &TcpListener,
    crowd: &PreauthLimiter,
) -> io::Result<(TcpStream, SocketAddr)> {
    crowd.room().await;
    listener.accept().await
}

/// A client that went away is nothing; out of file descriptors, wait for some to be closed instead of spinning.
async fn accept_failed(error: &io::Error, stop: &CancellationToken, options: &ServeOptions) {
    if matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionRefused
    ) {
        return;
    }
    tracing::warn!(server = options.name, %error, "cannot accept a connection");
    tokio::select! {
        () = stop.cancelled() => {}
        () = tokio::time::sleep(Duration::from_millis(100)) => {}
    }
}

#[cfg(test)]
mod memory_tests;
#[cfg(test)]
mod tests;
