//! Forwards queries to the host's upstream resolvers.
//!
//! A query is forwarded unchanged except for a random ID, from a new socket. An attacker who wants
//! to spoof a response must therefore guess both the ID and the source port. A query uses only one
//! socket per resolver attempt.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::handler::DnsTransport;

use crate::wire::{is_response_to, is_retryable_error};

/// Timeout for a response from one resolver.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a resolver that recently timed out, if other resolvers remain to be tried. It keeps
/// its position, because it may have been slow only once and may know names that the others do not.
/// The short timeout keeps a dead resolver from delaying every query.
const SHORT_QUERY_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a resolver counts as unresponsive after a timeout.
const UNRESPONSIVE_PERIOD: Duration = Duration::from_secs(30);
/// Maximum number of forwarded queries in flight. Each uses one socket.
const MAX_IN_FLIGHT: usize = 512;

/// The host's upstream resolvers.
#[derive(Debug)]
pub(crate) struct UpstreamResolvers {
    servers: watch::Receiver<Vec<SocketAddr>>,
    /// This server's own addresses. They can appear in the resolver list if the ports match, and
    /// forwarding to them would loop forever.
    local_addresses: Vec<SocketAddr>,
    unresponsive: Mutex<HashMap<SocketAddr, Instant>>,
    permits: Arc<Semaphore>,
}

/// Permit for one forwarded query in flight.
pub(crate) type QueryPermit = OwnedSemaphorePermit;

impl UpstreamResolvers {
    pub(crate) fn new(
        servers: watch::Receiver<Vec<SocketAddr>>,
        local_addresses: Vec<SocketAddr>,
    ) -> Self {
        Self {
            servers,
            local_addresses,
            unresponsive: Mutex::default(),
            permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
        }
    }

    /// Acquires a permit, or returns `None` if too many queries are in flight.
    pub(crate) fn try_acquire(&self) -> Option<QueryPermit> {
        self.permits.clone().try_acquire_owned().ok()
    }

    /// Tries the resolvers in order and returns the first usable response. Falls back to the last
    /// error response, or `None` if no resolver responds.
    pub(crate) async fn forward(
        &self,
        query: &[u8],
        transport: DnsTransport,
        _permit: &QueryPermit,
    ) -> Option<Vec<u8>> {
        let mut servers = self.servers.borrow().clone();
        servers.retain(|server| !self.local_addresses.contains(server));
        // Retry a single resolver once, in case the packet was lost.
        let retry = if servers.len() == 1 {
            servers.first()
        } else {
            None
        };
        let mut error_response = None;
        for (n, &server) in servers.iter().chain(retry).enumerate() {
            let has_fallback = n + 1 < servers.len();
            let timeout = if has_fallback && self.is_unresponsive(server) {
                SHORT_QUERY_TIMEOUT
            } else {
                QUERY_TIMEOUT
            };
            let exchange = async {
                match transport {
                    DnsTransport::Udp => query_udp(server, query).await,
                    DnsTransport::Tcp => query_tcp(server, query).await,
                }
            };
            match tokio::time::timeout(timeout, exchange).await {
                Ok(Ok(answer)) => {
                    self.lock_unresponsive().remove(&server);
                    if !is_retryable_error(&answer) {
                        return Some(answer);
                    }
                    error_response = Some(answer);
                    if servers.len() == 1 {
                        break;
                    }
                }
                Err(_) if timeout == QUERY_TIMEOUT => {
                    self.lock_unresponsive().insert(server, Instant::now());
                }
                // Neither case marks the resolver as unresponsive: an immediate error causes no
                // delay, and a resolver that misses the short timeout may just be far away.
                Ok(Err(_)) | Err(_) => {}
            }
        }
        error_response
    }

    fn is_unresponsive(&self, server: SocketAddr) -> bool {
        let since = self.lock_unresponsive().get(&server).copied();
        since.is_some_and(|since| since.elapsed() < UNRESPONSIVE_PERIOD)
    }

    fn lock_unresponsive(&self) -> std::sync::MutexGuard<'_, HashMap<SocketAddr, Instant>> {
        // Poisoning is harmless, because each update is a single map operation.
        self.unresponsive
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

async fn query_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let unspecified: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // The kernel picks a random source port, and a connected socket receives only from the
    // resolver.
    let socket = UdpSocket::bind((unspecified, 0)).await?;
    socket.connect(server).await?;
    let sent = with_id(query, rand::random());
    socket.send(&sent).await?;
    let mut answer = vec![0; usize::from(u16::MAX)];
    loop {
        let length = socket.recv(&mut answer).await?;
        if is_response_to(&answer[..length], &sent) {
            answer.truncate(length);
            answer.shrink_to_fit();
            return Ok(with_id(&answer, message_id(query)));
        }
    }
}

async fn query_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let sent = with_id(query, rand::random());
    write_message(&mut stream, &sent).await?;
    let answer = read_message(&mut stream).await?;
    if is_response_to(&answer, &sent) {
        Ok(with_id(&answer, message_id(query)))
    } else {
        Err(io::ErrorKind::InvalidData.into())
    }
}

/// Writes a length-prefixed DNS message to a TCP stream.
pub(crate) async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    let frame = [&length.to_be_bytes(), message].concat();
    stream.write_all(&frame).await
}

/// Reads a length-prefixed DNS message from a TCP stream.
pub(crate) async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut message = vec![0; usize::from(length)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

fn message_id(message: &[u8]) -> u16 {
    message
        .first_chunk()
        .map_or(0, |bytes| u16::from_be_bytes(*bytes))
}

fn with_id(message: &[u8], id: u16) -> Vec<u8> {
    let mut message = message.to_vec();
    if let Some(bytes) = message.first_chunk_mut() {
        *bytes = id.to_be_bytes();
    }
    message
}
