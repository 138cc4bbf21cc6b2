//! UDP and TCP listeners of the DNS proxy.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use crate::handler::{DnsTransport, QueryAction, handle_query, is_table_miss, resolve_mesh_cname};
use crate::upstream::{QueryPermit, UpstreamResolvers, read_message, write_message};
use crate::wire::servfail;
use crate::{DnsTable, Suffix};

/// Receive buffer size in bytes. Enough for any query, because a name has at most 255 bytes.
const MAX_QUERY_BYTES: usize = 4096;
/// Maximum number of concurrent TCP connections. Further clients wait.
const MAX_TCP_CONNECTIONS: usize = 128;
/// Idle timeout of a TCP connection.
const TCP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time that a query waits for the table to be refreshed.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(250);

/// A request to refresh the table, on behalf of one query. Drop it once the table is up to date.
pub type DnsRefreshRequest = oneshot::Sender<()>;

/// Inputs of the server. The watched values can change while it runs.
#[derive(Debug)]
pub struct DnsSources {
    /// The table of mesh hostnames, or `None` until the zone has sent one.
    pub table: watch::Receiver<Option<Arc<DnsTable>>>,
    /// Receives a request for each query under `suffix` whose hostname is not in the table. The
    /// query waits for the refresh, because clients cache a negative answer. If the channel is full
    /// or closed, the query is answered from the current table.
    pub refresh: mpsc::Sender<DnsRefreshRequest>,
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
    refresh: mpsc::Sender<DnsRefreshRequest>,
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
            .filter_map(|socket| socket.local_addr().ok())
            .collect();
        let resolver = Arc::new(Resolver {
            table: sources.table,
            refresh: sources.refresh,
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
    /// Requests a refresh if the query misses the table. Returns a future that waits for it.
    fn refresh_on_miss(&self, packet: &[u8]) -> Option<impl Future<Output = ()> + use<>> {
        if !is_table_miss(packet, self.table.borrow().as_deref()?, &self.suffix) {
            return None;
        }
        let (request, refreshed) = oneshot::channel();
        self.refresh.try_send(request).ok()?;
        Some(async {
            let _ = tokio::time::timeout(REFRESH_TIMEOUT, refreshed).await;
        })
    }

    /// Returns the response to a packet, or `None` if it is not a query.
    async fn answer(&self, packet: &[u8], transport: DnsTransport) -> Option<Vec<u8>> {
        match self.handle(packet, transport) {
            QueryAction::Answer(answer) => Some(answer),
            QueryAction::Ignore => None,
            QueryAction::Forward => Some(match self.upstream.try_acquire() {
                Some(permit) => self.forward(packet, transport, &permit).await,
                None => servfail(packet),
            }),
        }
    }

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
        let rewritten = table.as_deref().and_then(|table| {
            resolve_mesh_cname(packet, &answer, table, self.is_reachable, transport)
        });
        rewritten.unwrap_or(answer)
    }
}

async fn serve_udp(socket: Arc<UdpSocket>, resolver: Arc<Resolver>) {
    let mut buffer = vec![0; MAX_QUERY_BYTES];
    let mut pending = JoinSet::new();
    loop {
        let received = socket.recv_from(&mut buffer).await;
        while pending.try_join_next().is_some() {}
        match received {
            Ok((length, from)) => {
                let packet = &buffer[..length];
                if let Some(answer) =
                    handle_datagram(packet, from, &socket, &resolver, &mut pending)
                {
                    // A send error means that the client is no longer waiting.
                    let _ = socket.send_to(&answer, from).await;
                }
            }
            Err(error) => {
                tracing::warn!(%error, "failed to receive DNS query");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Returns the response to a datagram if it is available immediately. Otherwise spawns a task in
/// `pending` that waits for a refresh or an upstream resolver and sends the response.
fn handle_datagram(
    packet: &[u8],
    from: SocketAddr,
    socket: &Arc<UdpSocket>,
    resolver: &Arc<Resolver>,
    pending: &mut JoinSet<()>,
) -> Option<Vec<u8>> {
    if let Some(refreshed) = resolver.refresh_on_miss(packet) {
        let packet = packet.to_vec();
        let socket = socket.clone();
        let resolver = resolver.clone();
        pending.spawn(async move {
            refreshed.await;
            if let Some(answer) = resolver.answer(&packet, DnsTransport::Udp).await {
                let _ = socket.send_to(&answer, from).await;
            }
        });
        return None;
    }
    match resolver.handle(packet, DnsTransport::Udp) {
        QueryAction::Answer(answer) => return Some(answer),
        QueryAction::Ignore => return None,
        QueryAction::Forward => {}
    }
    let Some(permit) = resolver.upstream.try_acquire() else {
        return Some(servfail(packet));
    };
    let packet = packet.to_vec();
    let socket = socket.clone();
    let resolver = resolver.clone();
    pending.spawn(async move {
        let answer = resolver.forward(&packet, DnsTransport::Udp, &permit).await;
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
        if let Some(refreshed) = resolver.refresh_on_miss(&packet) {
            refreshed.await;
        }
        let Some(answer) = resolver.answer(&packet, DnsTransport::Tcp).await else {
            return Ok(());
        };
        tokio::time::timeout(TCP_IDLE_TIMEOUT, write_message(&mut stream, &answer)).await??;
    }
}

#[cfg(test)]
mod tests;
