//! Attacks by unauthenticated clients. Each attack has its own module and an entry in [`ATTACKS`].
//!
//! Every attack is bounded in count and size. None may use more memory than its entry allows, or
//! hold server resources for long.

mod connection_exhaustion;
pub mod flood;
mod half_open;
pub mod idle;
mod impersonation;
mod large_headers;
mod log_injection;
mod long_keys;
mod many_streams;
mod slow_bodies;

use std::any::Any;
use std::pin::Pin;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::client::TlsStream;

use crate::raw_client::Http2Client;
use crate::targets::Targets;

/// Forged log line. No log line may start with it.
pub const FORGED_LOG_LINE: &str = "9999-12-31T23:59:59Z  INFO forged";

/// An attack on a deployment.
pub struct Attack {
    pub name: &'static str,
    /// Number of connections or calls in the short run and in the long run.
    pub counts: [usize; 2],
    /// Maximum memory growth of any process during the attack, in MiB.
    pub max_growth_mib: f64,
    /// Runs the attack and returns the connections that it still holds.
    pub run: for<'a> fn(&'a Targets, usize) -> AttackFuture<'a>,
}

type AttackFuture<'a> = Pin<Box<dyn Future<Output = HeldConnections> + Send + 'a>>;

/// All attacks. Those that hold connections come first, so that the server has closed them by the
/// end of the run.
pub const ATTACKS: &[Attack] = &[
    Attack {
        name: "connection exhaustion with reconnects",
        counts: [300, 600],
        max_growth_mib: 48.0,
        run: |targets, count| Box::pin(connection_exhaustion::run(targets, count)),
    },
    Attack {
        name: "idle HTTP/2 connections that ACK pings",
        counts: [500, 1000],
        max_growth_mib: 48.0,
        run: |targets, count| Box::pin(idle::run(targets, [&targets.kds], count)),
    },
    Attack {
        name: "half-open TCP and TLS",
        counts: [400, 4000],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(half_open::run(targets, count)),
    },
    Attack {
        name: "unterminated request headers",
        counts: [50, 200],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(large_headers::run(targets, count)),
    },
    Attack {
        name: "incomplete 1 MiB messages",
        counts: [50, 250],
        max_growth_mib: 48.0,
        run: |targets, count| Box::pin(slow_bodies::run(targets, count)),
    },
    Attack {
        name: "idle streams",
        counts: [1000, 10_000],
        max_growth_mib: 48.0,
        run: |targets, count| Box::pin(many_streams::run(targets, count)),
    },
    Attack {
        name: "streams impersonating the gateway",
        counts: [20, 200],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(impersonation::run(targets, count)),
    },
    Attack {
        name: "documents that are slow to parse",
        counts: [40, 200],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(long_keys::run(targets, count)),
    },
    Attack {
        name: "calls with forged tokens",
        counts: [500, 5000],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(flood::run(targets, count)),
    },
    Attack {
        name: "log flooding and log injection",
        counts: [500, 5000],
        max_growth_mib: 32.0,
        run: |targets, count| Box::pin(log_injection::run(targets, count)),
    },
];

/// Connections and requests that an attacker holds open. The attacker never closes them.
#[derive(Default)]
pub struct HeldConnections {
    connections: Vec<AttackConnection>,
    /// Requests that are waiting for a response.
    pub requests: Vec<Box<dyn Any + Send>>,
    /// Tasks that keep reconnecting until this is dropped.
    pub reconnecting: JoinSet<()>,
}

pub enum AttackConnection {
    Tcp(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    Http2(Http2Client),
}

impl HeldConnections {
    pub fn add(&mut self, connection: AttackConnection) {
        self.connections.push(connection);
    }

    /// Returns the number of connections that the server has not closed yet.
    pub fn count_open(&mut self) -> usize {
        self.connections
            .retain(|connection| !connection.is_closed());
        self.connections.len()
    }
}

impl AttackConnection {
    fn is_closed(&self) -> bool {
        match self {
            Self::Tcp(stream) => is_at_eof(stream),
            Self::Tls(stream) => is_at_eof(stream.get_ref().0),
            Self::Http2(client) => client.is_closed(),
        }
    }
}

/// Returns whether the server has closed the stream. Discards any received data.
fn is_at_eof(stream: &TcpStream) -> bool {
    let mut buffer = [0; 4096];
    loop {
        match stream.try_read(&mut buffer) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => return error.kind() != std::io::ErrorKind::WouldBlock,
        }
    }
}

/// Opens connections concurrently and keeps those that succeed.
async fn connect_all<F>(attempts: impl Iterator<Item = F>) -> HeldConnections
where
    F: Future<Output = Result<AttackConnection, String>> + Send + 'static,
{
    let mut held = HeldConnections::default();
    let mut tasks: JoinSet<_> = attempts.collect();
    while let Some(result) = tasks.join_next().await {
        if let Ok(connection) = result.unwrap() {
            held.add(connection);
        }
    }
    held
}
