//! A TCP relay that delays data like a long cable: it adds latency without limiting throughput.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// Maximum number of reads in transit in one direction of a connection.
const MAX_IN_TRANSIT: usize = 1 << 14;

/// A running relay. Dropping it closes all connections.
#[derive(Debug)]
pub struct DelayRelay {
    /// The address that the relay listens on.
    pub address: SocketAddr,
    _task: JoinSet<()>,
}

impl DelayRelay {
    /// Relays connections from `listen` to `target`, adding half of `round_trip` in each direction.
    ///
    /// # Errors
    /// Fails if `listen` cannot be bound.
    pub async fn start(
        listen: SocketAddr,
        target: SocketAddr,
        round_trip: Duration,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let address = listener.local_addr()?;
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(relay(client, target, round_trip));
            }
        });
        Ok(Self {
            address,
            _task: task,
        })
    }
}

async fn relay(client: TcpStream, target: SocketAddr, round_trip: Duration) -> io::Result<()> {
    // The TCP handshake.
    sleep(round_trip).await;
    let server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::try_join!(
        copy(from_client, to_server, round_trip / 2),
        copy(from_server, to_client, round_trip / 2)
    )?;
    Ok(())
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut in_transit) = mpsc::channel(MAX_IN_TRANSIT);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let length @ 1.. = from.read(&mut buffer).await? {
            let data = buffer.get(..length).unwrap_or_default().to_vec();
            let sent = sender.send((Instant::now() + delay, data)).await;
            sent.map_err(io::Error::other)?;
        }
        Ok(())
    };
    let write = async move {
        while let Some((arrival, data)) = in_transit.recv().await {
            sleep_until(arrival).await;
            to.write_all(&data).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
