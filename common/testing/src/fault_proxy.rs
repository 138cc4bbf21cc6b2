//! A TCP proxy that injects network and peer faults on demand.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Number of bytes that a slow reader reads at a time.
const SLOW_READ_BYTES: u64 = 512;

/// Fault that the proxy injects into connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionFault {
    /// Forwards all data.
    None,
    /// Closes all connections immediately, and closes new ones as soon as they are accepted.
    Cut,
    /// Like [`ConnectionFault::Cut`], but both peers see a TCP reset.
    Reset,
    /// Forwards nothing but keeps connections open, like a half-open connection.
    Stall,
    /// Forwards data from client to server only: half-open in one direction.
    StallResponses,
    /// Delays all data by this duration.
    Delay(Duration),
    /// Limits reading to this many bytes per second.
    Slow(u32),
    /// Closes a connection after this many more bytes were sent from server to client.
    CutAfter(u64),
}

impl ConnectionFault {
    /// Returns whether this fault closes all connections.
    fn closes_connections(self) -> bool {
        matches!(self, Self::Cut | Self::Reset)
    }

    fn stalls(self, direction: Direction) -> bool {
        self == Self::Stall || (self == Self::StallResponses && direction == Direction::ToClient)
    }

    /// Returns the delay to apply before forwarding `bytes` bytes.
    fn delay_for(self, bytes: usize) -> Duration {
        match self {
            Self::Delay(delay) => delay,
            Self::Slow(rate) => Duration::from_secs_f64(bytes as f64 / f64::from(rate.max(1))),
            _ => Duration::ZERO,
        }
    }
}

/// A running proxy. Dropping it stops the proxy.
#[derive(Debug)]
pub struct FaultProxy {
    address: SocketAddr,
    fault: watch::Sender<ConnectionFault>,
    counters: Arc<Counters>,
    stop: CancellationToken,
}

#[derive(Debug, Default)]
struct Counters {
    accepted: AtomicU64,
    /// Indexed by `Direction`.
    bytes: [AtomicU64; 2],
}

impl FaultProxy {
    /// Listens on `listen` and forwards connections to `target`.
    ///
    /// # Errors
    /// Fails if `listen` cannot be bound.
    pub async fn start(listen: SocketAddr, target: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let address = listener.local_addr()?;
        let fault = watch::Sender::new(ConnectionFault::None);
        let counters = Arc::new(Counters::default());
        let stop = CancellationToken::new();
        tokio::spawn(accept_loop(
            listener,
            target,
            fault.clone(),
            Arc::clone(&counters),
            stop.clone(),
        ));
        Ok(Self {
            address,
            fault,
            counters,
            stop,
        })
    }

    /// Returns the address that the proxy listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the fault for existing and future connections.
    pub fn set(&self, fault: ConnectionFault) {
        self.fault.send_replace(fault);
    }

    /// Returns the number of connections accepted so far.
    pub fn accepted(&self) -> u64 {
        self.counters.accepted.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes forwarded so far: to the server, and to its clients.
    pub fn bytes(&self) -> [u64; 2] {
        self.counters
            .bytes
            .each_ref()
            .map(|bytes| bytes.load(Ordering::Relaxed))
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn accept_loop(
    listener: TcpListener,
    target: SocketAddr,
    fault: watch::Sender<ConnectionFault>,
    counters: Arc<Counters>,
    stop: CancellationToken,
) {
    loop {
        let client = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => match accepted {
                Ok((client, _)) => client,
                Err(_) => continue,
            },
        };
        counters.accepted.fetch_add(1, Ordering::Relaxed);
        let fault = fault.subscribe();
        let stop = stop.clone();
        let counters = Arc::clone(&counters);
        tokio::spawn(async move {
            tokio::select! {
                () = stop.cancelled() => {}
                // Errors are expected here, because either peer may disconnect at any time.
                _ = forward(client, target, fault, &counters) => {}
            }
        });
    }
}

async fn forward(
    mut client: TcpStream,
    target: SocketAddr,
    fault: watch::Receiver<ConnectionFault>,
    counters: &Counters,
) -> io::Result<()> {
    if fault.borrow().closes_connections() {
        return prepare_close(&client, &fault);
    }
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (client_read, client_write) = client.split();
    let (server_read, server_write) = server.split();
    let result = tokio::select! {
        result = copy(client_read, server_write, fault.clone(), Direction::ToServer, counters) => result,
        result = copy(server_read, client_write, fault.clone(), Direction::ToClient, counters) => result,
    };
    prepare_close(&server, &fault)?;
    prepare_close(&client, &fault)?;
    result
}

/// Makes closing `stream` send a TCP reset if that is the current fault.
fn prepare_close(stream: &TcpStream, fault: &watch::Receiver<ConnectionFault>) -> io::Result<()> {
    if *fault.borrow() == ConnectionFault::Reset {
        stream.set_zero_linger()?;
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    ToServer,
    ToClient,
}

/// Copies data until EOF, an error, or a fault that closes the connection.
async fn copy(
    mut from: impl AsyncReadExt + Unpin,
    mut to: impl AsyncWriteExt + Unpin,
    mut fault: watch::Receiver<ConnectionFault>,
    direction: Direction,
    counters: &Counters,
) -> io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    let mut forwarded = 0_u64;
    loop {
        let current = *fault.borrow_and_update();
        let max_bytes = match current {
            current if current.closes_connections() => 0,
            current if current.stalls(direction) => {
                if fault.changed().await.is_err() {
                    return Ok(());
                }
                continue;
            }
            ConnectionFault::CutAfter(limit) if direction == Direction::ToClient => {
                limit.saturating_sub(forwarded)
            }
            ConnectionFault::Slow(_) => SLOW_READ_BYTES,
            _ => buffer.len() as u64,
        };
        if max_bytes == 0 {
            return Ok(());
        }
        let length = buffer
            .len()
            .min(usize::try_from(max_bytes).unwrap_or(usize::MAX));
        let slice = buffer.get_mut(..length).unwrap_or_default();
        tokio::select! {
            changed = fault.changed() => {
                if changed.is_err() {
                    return Ok(());
                }
                forwarded = 0;
            }
            read = from.read(slice) => {
                let read = read?;
                if read == 0 {
                    return Ok(());
                }
                tokio::time::sleep(current.delay_for(read)).await;
                to.write_all(slice.get(..read).unwrap_or_default()).await?;
                forwarded += read as u64;
                counters.bytes[direction as usize].fetch_add(read as u64, Ordering::Relaxed);
            }
        }
    }
}
