//! UDP and TCP listeners of the DNS proxy.

mod batch;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use crate::handler::{DnsTransport, QueryAction, handle_query, resolve_mesh_cname};
use crate::upstream::{QueryPermit, UpstreamResolvers, read_message, write_message};
use crate::wire::servfail;
use crate::{DnsTable, Suffix};

use batch::ResponseBatch;

/// Receive buffer size in bytes. Enough for any query, because a name has at most 255 bytes.
const MAX_QUERY_BYTES: usize = 4096;
/// Maximum number of concurrent TCP connections. Further clients wait.
const MAX_TCP_CONNECTIONS: usize = 128;
/// Idle timeout of a TCP connection.
const TCP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Inputs of the server. The watched values can change while it runs.
#[derive(Debug)]
pub struct DnsSources {
    /// The table of mesh hostnames, or `None` until the zone has sent one.
    pub table: watch::Receiver<Option<Arc<DnsTable>>>,
    /// The host's upstream resolvers.
    pub servers: watch::Receiver<Vec<SocketAddr>>,
    /// The DNS suffix of mesh hostnames.
    pub suffix: Suffix,
    /// Returns whether applications can reach an IPv6 VIP. Unreachable addresses are omitted from
    /// answers, because not all clients fall back to another address.
    pub is_reachable: fn(Ipv6Addr) -> bool,
}

/// A DNS server. Listens only on loopback, so that other hosts cannot query it.
#[derive(Debug)]
pub struct DnsServer {
    udp: Vec<UdpSocket>,
    tcp: Vec<TcpListener>,
}

struct Resolver {
    table: watch::Receiver<Option<Arc<DnsTable>>>,
    suffix: Suffix,
    is_reachable: fn(Ipv6Addr) -> bool,
    upstream: UpstreamResolvers,
}

impl DnsServer {
    /// Binds `port` on 127.0.0.1, and on ::1 if the host has IPv6. Port 0 selects a free port.
    ///
    /// # Errors
    /// Returns an error if the port cannot be bound, for example because it is in use.
    pub async fn bind(port: u16) -> io::Result<Self> {
        let first = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let port = first.local_addr()?.port();
        let mut server = Self {
            udp: vec![UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).await?],
            tcp: vec![first],
        };
        let ipv6_loopback = IpAddr::from(Ipv6Addr::LOCALHOST);
        match TcpListener::bind((ipv6_loopback, port)).await {
            Ok(listener) => {
                server.tcp.push(listener);
                server
                    .udp
                    .push(UdpSocket::bind((ipv6_loopback, port)).await?);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // The host has no IPv6.
            Err(_) => {}
        }
        Ok(server)
    }

    /// Returns the bound port.
    ///
    /// # Errors
    /// Returns an error if the socket's local address cannot be read.
    pub fn port(&self) -> io::Result<u16> {
        let first = self.tcp.first().map(TcpListener::local_addr);
        first.map_or(Ok(0), |address| address.map(|address| address.port()))
    }

    /// Serves queries until the future is dropped.
    pub async fn serve(self, sources: DnsSources) {
        let local_addresses = self
            .udp
            .iter()
            .filter_map(|socket| socket.local_addr().ok());
        let local_addresses = local_addresses.collect();
        let resolver = Arc::new(Resolver {
            table: sources.table,
            suffix: sources.suffix,
            is_reachable: sources.is_reachable,
            upstream: UpstreamResolvers::new(sources.servers, local_addresses),
        });
        let mut tasks = JoinSet::new();
        for socket in self.udp {
            tasks.spawn(serve_udp(Arc::new(socket), resolver.clone()));
        }
        for listener in self.tcp {
            tasks.spawn(serve_tcp(listener, resolver.clone()));
        }
        while tasks.join_next().await.is_some() {}
    }
}

impl Resolver {
    fn handle(&self, packet: &[u8], transport: DnsTransport) -> QueryAction {
        let table = self.table.borrow();
        handle_query(
            packet,
            table.as_deref(),
            &self.suffix,
            self.is_reachable,
            transport,
        )
    }

    /// Forwards a query to the upstream resolvers. Returns their response, or SERVFAIL if none
    /// responds.
    async fn forward(
        &self,
        packet: &[u8],
        transport: DnsTransport,
        permit: &QueryPermit,
    ) -> Vec<u8> {
        let Some(answer) = self.upstream.forward(packet, transport, permit).await else {
            return servfail(packet);
        };
        let table = self.table.borrow();
        let rewritten = table.as_deref();
        let rewritten = rewritten.and_then(|table| {
            resolve_mesh_cname(packet, &answer, table, self.is_reachable, transport)
        });
        rewritten.unwrap_or(answer)
    }
}

async fn serve_udp(socket: Arc<UdpSocket>, resolver: Arc<Resolver>) {
    let mut buffer = vec![0; MAX_QUERY_BYTES];
    let mut forwards = JoinSet::new();
    let mut answers = ResponseBatch::default();
    loop {
        let mut next = socket.recv_from(&mut buffer).await;
        while forwards.try_join_next().is_some() {}
        // Batch only the queries that have already arrived, so that batching adds no delay.
        for batch_len in 1.. {
            let (length, from) = match next {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => {
                    tracing::warn!(%error, "failed to receive DNS query");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    break;
                }
            };
            if let Some(answer) =
                handle_datagram(&buffer[..length], from, &socket, &resolver, &mut forwards)
            {
                answers.push(from, answer);
            }
            if batch_len == ResponseBatch::MAX_LEN {
                break;
            }
            next = socket.try_recv_from(&mut buffer);
        }
        answers.send(&socket).await;
    }
}

/// Returns the response to a datagram if it is available immediately. Otherwise spawns a task in
/// `forwards` that forwards the query and sends the response.
fn handle_datagram(
    packet: &[u8],
    from: SocketAddr,
    socket: &Arc<UdpSocket>,
    resolver: &Arc<Resolver>,
    forwards: &mut JoinSet<()>,
) -> Option<Vec<u8>> {
    match resolver.handle(packet, DnsTransport::Udp) {
        QueryAction::Answer(answer) => return Some(answer),
        QueryAction::Ignore => return None,
        QueryAction::Forward => {}
    }
    let Some(permit) = resolver.upstream.try_acquire() else {
        return Some(servfail(packet));
    };
    let (packet, socket, resolver) = (packet.to_vec(), socket.clone(), resolver.clone());
    forwards.spawn(async move {
        let answer = resolver.forward(&packet, DnsTransport::Udp, &permit).await;
        // A send error means that the client is no longer waiting.
        let _ = socket.send_to(&answer, from).await;
    });
    None
}

async fn serve_tcp(listener: TcpListener, resolver: Arc<Resolver>) {
    let permits = Arc::new(Semaphore::new(MAX_TCP_CONNECTIONS));
    let mut tasks = JoinSet::new();
    loop {
        // Cannot fail, because the semaphore is never closed.
        let permit = permits.clone().acquire_owned().await;
        while tasks.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                let resolver = resolver.clone();
                tasks.spawn(async move {
                    // An error means that the client has disconnected or timed out.
                    let _ = serve_connection(stream, &resolver).await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept DNS connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn serve_connection(mut stream: TcpStream, resolver: &Resolver) -> io::Result<()> {
    loop {
        let packet = tokio::time::timeout(TCP_IDLE_TIMEOUT, read_message(&mut stream)).await??;
        let answer = match resolver.handle(&packet, DnsTransport::Tcp) {
            QueryAction::Answer(answer) => answer,
            QueryAction::Ignore => return Ok(()),
            QueryAction::Forward => match resolver.upstream.try_acquire() {
                Some(permit) => resolver.forward(&packet, DnsTransport::Tcp, &permit).await,
                None => servfail(&packet),
            },
        };
        tokio::time::timeout(TCP_IDLE_TIMEOUT, write_message(&mut stream, &answer)).await??;
    }
}

#[cfg(test)]
mod tests;
