//! The sockets, and who answers what comes in.

mod batch;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

use crate::handler::{DnsTransport, QueryAction, decide, led_into_mesh};
use crate::upstream::{QueryPermit, UpstreamResolvers, read_message, write_message};
use crate::wire::failure;
use crate::{DnsTable, Suffix};

use batch::ResponseBatch;

/// Longer questions there are none: the longest name has 255 bytes.
const QUESTION: usize = 4096;
/// Connections at once; others wait.
const CONNECTIONS: usize = 128;
/// Time that a connection may be idle.
const IDLE: Duration = Duration::from_secs(10);

/// Sources of answers, as they are at each moment.
#[derive(Debug)]
pub struct DnsSources {
    /// The names of the mesh; `None`: the zone has not sent any yet.
    pub names: watch::Receiver<Option<Arc<DnsTable>>>,
    /// The machine's own servers.
    pub servers: watch::Receiver<Vec<SocketAddr>>,
    /// The end of the mesh's names.
    pub suffix: Suffix,
    /// Whether applications get to this address of a name. Nobody is told of one that leads nowhere: not all try another.
    pub leads: fn(Ipv6Addr) -> bool,
}

/// A server with its sockets, on loopback addresses alone: nobody else may ask.
#[derive(Debug)]
pub struct DnsServer {
    udp: Vec<UdpSocket>,
    tcp: Vec<TcpListener>,
}

struct Answering {
    names: watch::Receiver<Option<Arc<DnsTable>>>,
    suffix: Suffix,
    leads: fn(Ipv6Addr) -> bool,
    upstream: UpstreamResolvers,
}

impl DnsServer {
    /// Takes the port at 127.0.0.1 and, where there is IPv6, at ::1; 0 is any that is free.
    ///
    /// # Errors
    /// When somebody else has it.
    pub async fn bind(port: u16) -> io::Result<Self> {
        let first = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let port = first.local_addr()?.port();
        let mut server = Self {
            udp: vec![UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).await?],
            tcp: vec![first],
        };
        let six = IpAddr::from(Ipv6Addr::LOCALHOST);
        match TcpListener::bind((six, port)).await {
            Ok(listener) => {
                server.tcp.push(listener);
                server.udp.push(UdpSocket::bind((six, port)).await?);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // This machine has no IPv6.
            Err(_) => {}
        }
        Ok(server)
    }

    /// The port.
    ///
    /// # Errors
    /// When the system does not tell.
    pub fn port(&self) -> io::Result<u16> {
        let first = self.tcp.first().map(TcpListener::local_addr);
        first.map_or(Ok(0), |address| address.map(|address| address.port()))
    }

    /// Answers until it is dropped.
    pub async fn serve(self, sources: DnsSources) {
        let ours = self
            .udp
            .iter()
            .filter_map(|socket| socket.local_addr().ok());
        let ours = ours.collect();
        let answering = Arc::new(Answering {
            names: sources.names,
            suffix: sources.suffix,
            leads: sources.leads,
            upstream: UpstreamResolvers::new(sources.servers, ours),
        });
        let mut tasks = JoinSet::new();
        for socket in self.udp {
            tasks.spawn(datagrams(Arc::new(socket), answering.clone()));
        }
        for listener in self.tcp {
            tasks.spawn(connections(listener, answering.clone()));
        }
        while tasks.join_next().await.is_some() {}
    }
}

impl Answering {
    fn decide(&self, packet: &[u8], over: DnsTransport) -> QueryAction {
        let names = self.names.borrow();
        decide(packet, names.as_deref(), &self.suffix, self.leads, over)
    }

    /// Passes a question on to the machine's own servers, and returns their answer, or that it did not work.
    async fn pass_on(&self, packet: &[u8], over: DnsTransport, place: &QueryPermit) -> Vec<u8> {
        let Some(answer) = self.upstream.ask(packet, over, place).await else {
            return failure(packet);
        };
        let names = self.names.borrow();
        let led = names.as_deref();
        let led = led.and_then(|names| led_into_mesh(packet, &answer, names, self.leads, over));
        led.unwrap_or(answer)
    }
}

async fn datagrams(socket: Arc<UdpSocket>, answering: Arc<Answering>) {
    let mut buffer = vec![0; QUESTION];
    let mut asking = JoinSet::new();
    let mut answers = ResponseBatch::default();
    loop {
        let mut next = socket.recv_from(&mut buffer).await;
        while asking.try_join_next().is_some() {}
        // Those that are there already: nobody waits for others to come.
        for read in 1.. {
            let (length, from) = match next {
                Ok(received) => received,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => {
                    tracing::warn!(%error, "a question for a name cannot be read");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    break;
                }
            };
            if let Some(answer) = take(&buffer[..length], from, &socket, &answering, &mut asking) {
                answers.push(from, answer);
            }
            if read == ResponseBatch::MOST {
                break;
            }
            next = socket.try_recv_from(&mut buffer);
        }
        answers.send(&socket).await;
    }
}

/// Returns the answer to a datagram where there is one at once. A question for others gets a task in `asking`, which answers.
fn take(
    packet: &[u8],
    from: SocketAddr,
    socket: &Arc<UdpSocket>,
    answering: &Arc<Answering>,
    asking: &mut JoinSet<()>,
) -> Option<Vec<u8>> {
    match answering.decide(packet, DnsTransport::Udp) {
        QueryAction::Answer(answer) => return Some(answer),
        QueryAction::Ignore => return None,
        QueryAction::Forward => {}
    }
    let Some(place) = answering.upstream.place() else {
        return Some(failure(packet));
    };
    let (packet, socket, answering) = (packet.to_vec(), socket.clone(), answering.clone());
    asking.spawn(async move {
        let answer = answering.pass_on(&packet, DnsTransport::Udp, &place).await;
        // Who does not wait for it any more misses nothing.
        let _ = socket.send_to(&answer, from).await;
    });
    None
}

async fn connections(listener: TcpListener, answering: Arc<Answering>) {
    let places = Arc::new(Semaphore::new(CONNECTIONS));
    let mut open = JoinSet::new();
    loop {
        // It is never closed.
        let place = places.clone().acquire_owned().await;
        while open.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, _)) => {
                let answering = answering.clone();
                open.spawn(async move {
                    // An error is the client's end of it.
                    let _ = connection(stream, &answering).await;
                    drop(place);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a connection for questions cannot be taken");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn connection(mut stream: TcpStream, answering: &Answering) -> io::Result<()> {
    loop {
        let packet = tokio::time::timeout(IDLE, read_message(&mut stream)).await??;
        let answer = match answering.decide(&packet, DnsTransport::Tcp) {
            QueryAction::Answer(answer) => answer,
            QueryAction::Ignore => return Ok(()),
            QueryAction::Forward => match answering.upstream.place() {
                Some(place) => answering.pass_on(&packet, DnsTransport::Tcp, &place).await,
                None => failure(&packet),
            },
        };
        tokio::time::timeout(IDLE, write_message(&mut stream, &answer)).await??;
    }
}

#[cfg(test)]
mod tests;
