//! Attacks of callers without a proof, from outside: one file an attack, one line in [`ATTACKS`].
//!
//! All of it is bounded in count and size. None may cost more than what it says here, or keep anything for long.

mod crowding;
pub mod flood;
mod forged_lines;
mod gateways_name;
mod half_open;
pub mod idle;
mod large_heads;
mod long_keys;
mod many_streams;
mod slow_bodies;

use std::any::Any;
use std::pin::Pin;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::client::TlsStream;

use crate::targets::Targets;
use crate::visitor::Visit;

/// No line of a log may begin with it.
pub const MARK: &str = "9999-12-31T23:59:59Z  INFO forged";

/// A way to molest a site.
pub struct Attack {
    pub name: &'static str,
    /// Numbers of connections or calls, in the short form and in the long one.
    pub counts: [usize; 2],
    /// MiB by which no process may grow meanwhile.
    pub memory: f64,
    /// Does it, and gives what is still held.
    pub run: for<'a> fn(&'a Targets, usize) -> Running<'a>,
}

type Running<'a> = Pin<Box<dyn Future<Output = Held> + Send + 'a>>;

/// All of them. What holds connections comes first: they are to be closed by the end.
pub const ATTACKS: &[Attack] = &[
    Attack {
        name: "places that are taken again and again",
        counts: [300, 600],
        memory: 48.0,
        run: |targets, count| Box::pin(crowding::run(targets, count)),
    },
    Attack {
        name: "idle HTTP/2 connections that answer pings",
        counts: [500, 1000],
        memory: 48.0,
        run: |targets, count| Box::pin(idle::run(targets, [&targets.kds], count)),
    },
    Attack {
        name: "half-open TCP and TLS",
        counts: [400, 4000],
        memory: 32.0,
        run: |targets, count| Box::pin(half_open::run(targets, count)),
    },
    Attack {
        name: "heads without an end",
        counts: [50, 200],
        memory: 32.0,
        run: |targets, count| Box::pin(large_heads::run(targets, count)),
    },
    Attack {
        name: "half-sent messages of 1 MiB",
        counts: [50, 250],
        memory: 48.0,
        run: |targets, count| Box::pin(slow_bodies::run(targets, count)),
    },
    Attack {
        name: "streams that say nothing",
        counts: [1000, 10_000],
        memory: 48.0,
        run: |targets, count| Box::pin(many_streams::run(targets, count)),
    },
    Attack {
        name: "streams in the gateway's name",
        counts: [20, 200],
        memory: 32.0,
        run: |targets, count| Box::pin(gateways_name::run(targets, count)),
    },
    Attack {
        name: "documents that are slow to read",
        counts: [40, 200],
        memory: 32.0,
        run: |targets, count| Box::pin(long_keys::run(targets, count)),
    },
    Attack {
        name: "calls with forged tokens",
        counts: [500, 5000],
        memory: 32.0,
        run: |targets, count| Box::pin(flood::run(targets, count)),
    },
    Attack {
        name: "names that fill or forge the log",
        counts: [500, 5000],
        memory: 32.0,
        run: |targets, count| Box::pin(forged_lines::run(targets, count)),
    },
];

/// Connections and requests that an attacker holds on to. He closes nothing by himself.
#[derive(Default)]
pub struct Held {
    connections: Vec<Connection>,
    /// Requests that wait for their answers.
    pub requests: Vec<Box<dyn Any + Send>>,
    /// Tasks that come again for as long as this is there.
    pub coming: JoinSet<()>,
}

pub enum Connection {
    Silent(TcpStream),
    Whispered(Box<TlsStream<TcpStream>>),
    Greeted(Visit),
}

impl Held {
    pub fn add(&mut self, connection: Connection) {
        self.connections.push(connection);
    }

    /// Counts the connections that the other end has not closed yet.
    pub fn open(&mut self) -> usize {
        self.connections.retain(|connection| !connection.closed());
        self.connections.len()
    }
}

impl Connection {
    fn closed(&self) -> bool {
        match self {
            Self::Silent(stream) => ended(stream),
            Self::Whispered(stream) => ended(stream.get_ref().0),
            Self::Greeted(visit) => visit.closed(),
        }
    }
}

/// Whether nothing more will come. What has come is of no interest.
fn ended(stream: &TcpStream) -> bool {
    let mut rest = [0; 4096];
    loop {
        match stream.try_read(&mut rest) {
            Ok(0) => return true,
            Ok(_) => {}
            Err(error) => return error.kind() != std::io::ErrorKind::WouldBlock,
        }
    }
}

/// Makes connections side by side; those that are refused are not there.
async fn connections<F>(all: impl Iterator<Item = F>) -> Held
where
    F: Future<Output = Result<Connection, String>> + Send + 'static,
{
    let mut held = Held::default();
    let mut tasks: JoinSet<_> = all.collect();
    while let Some(made) = tasks.join_next().await {
        if let Ok(connection) = made.unwrap() {
            held.add(connection);
        }
    }
    held
}
