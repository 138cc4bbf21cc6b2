//! Asking the machine's own servers.
//!
//! A question goes out as it came, but for its id, from a socket of its own: what a stranger would have to guess to answer
//! in a server's place is the id and the port, and a question has as few sockets as servers that it was put to.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::handler::DnsTransport;

use crate::wire::{is_answer, is_refusal};

/// Time limit for the answer of one server.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same for one that was silent a moment ago, where others are left. It may have been slow once, and know names that those do
/// not: its turn stays. One that is gone must not delay every question.
const HASTE: Duration = Duration::from_millis(300);
/// Time for which a server that did not answer is taken for silent.
const SILENT: Duration = Duration::from_secs(30);
/// Questions on their way at once; each is a socket.
const MOST: usize = 512;

/// The machine's own servers.
#[derive(Debug)]
pub(crate) struct UpstreamResolvers {
    servers: watch::Receiver<Vec<SocketAddr>>,
    /// Addresses of the server that asks: it is one of the machine's own where it has their port, and would ask itself for ever.
    ours: Vec<SocketAddr>,
    silent: Mutex<HashMap<SocketAddr, Instant>>,
    places: Arc<Semaphore>,
}

/// Leave to have a question on its way.
pub(crate) type QueryPermit = OwnedSemaphorePermit;

impl UpstreamResolvers {
    pub(crate) fn new(servers: watch::Receiver<Vec<SocketAddr>>, ours: Vec<SocketAddr>) -> Self {
        Self {
            servers,
            ours,
            silent: Mutex::default(),
            places: Arc::new(Semaphore::new(MOST)),
        }
    }

    /// `None`: too many questions are on their way.
    pub(crate) fn place(&self) -> Option<QueryPermit> {
        self.places.clone().try_acquire_owned().ok()
    }

    /// The answer of the first server that has one; `None`: nobody answers.
    pub(crate) async fn ask(
        &self,
        question: &[u8],
        over: DnsTransport,
        _place: &QueryPermit,
    ) -> Option<Vec<u8>> {
        let mut servers = self.servers.borrow().clone();
        servers.retain(|server| !self.ours.contains(server));
        // The packet may have got lost.
        let again = servers.first().filter(|_| servers.len() == 1);
        let mut refusal = None;
        for (n, &server) in servers.iter().chain(again).enumerate() {
            let others_are_left = n + 1 < servers.len();
            let patience = if others_are_left && self.is_silent(server) {
                HASTE
            } else {
                PATIENCE
            };
            let asked = async {
                match over {
                    DnsTransport::Udp => ask_udp(server, question).await,
                    DnsTransport::Tcp => ask_tcp(server, question).await,
                }
            };
            match tokio::time::timeout(patience, asked).await {
                Ok(Ok(answer)) => {
                    self.silent().remove(&server);
                    if !is_refusal(&answer) {
                        return Some(answer);
                    }
                    refusal = Some(answer);
                    if servers.len() == 1 {
                        break;
                    }
                }
                Err(_) if patience == PATIENCE => {
                    self.silent().insert(server, Instant::now());
                }
                // Whoever turns questions away at once delays nobody, and one that is asked in haste may just be far away.
                Ok(Err(_)) | Err(_) => {}
            }
        }
        refusal
    }

    fn is_silent(&self, server: SocketAddr) -> bool {
        let since = self.silent().get(&server).copied();
        since.is_some_and(|since| since.elapsed() < SILENT)
    }

    fn silent(&self) -> std::sync::MutexGuard<'_, HashMap<SocketAddr, Instant>> {
        // Only whole values are put in.
        self.silent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn ask_udp(server: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // The kernel chooses the port by chance, and lets only the server in.
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    let sent = with_id(question, rand::random());
    socket.send(&sent).await?;
    let mut answer = vec![0; usize::from(u16::MAX)];
    loop {
        let length = socket.recv(&mut answer).await?;
        if is_answer(&answer[..length], &sent) {
            answer.truncate(length);
            answer.shrink_to_fit();
            return Ok(with_id(&answer, id(question)));
        }
    }
}

async fn ask_tcp(server: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    let sent = with_id(question, rand::random());
    write_message(&mut stream, &sent).await?;
    let answer = read_message(&mut stream).await?;
    match is_answer(&answer, &sent) {
        true => Ok(with_id(&answer, id(question))),
        false => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Writes a message as TCP has it: its length first.
pub(crate) async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    let whole = [&length.to_be_bytes(), message].concat();
    stream.write_all(&whole).await
}

/// Reads one.
pub(crate) async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut message = vec![0; usize::from(length)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

fn id(message: &[u8]) -> u16 {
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
