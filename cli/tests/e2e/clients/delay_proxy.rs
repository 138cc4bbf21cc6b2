//! A TCP proxy that adds a fixed delay without limiting bandwidth.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// One-way delay. The round-trip time is twice this.
const DELAY: Duration = Duration::from_millis(50);
/// Bytes to reserve for each read.
const READ_SIZE: usize = 64 * 1024;

/// Starts forwarding connections from `from` to `to`.
pub(super) async fn start(from: SocketAddr, to: SocketAddr) {
    let listener = TcpListener::bind(from).await.unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(async move {
                let Ok(server) = TcpStream::connect(to).await else {
                    return;
                };
                let ((client_in, client_out), (server_in, server_out)) =
                    (client.into_split(), server.into_split());
                forward(client_in, server_out);
                forward(server_in, client_out);
            });
        }
    });
}

fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let (sender, mut queue) = mpsc::unbounded_channel::<(Instant, Bytes)>();
    tokio::spawn(async move {
        let mut buffer = BytesMut::new();
        loop {
            buffer.reserve(READ_SIZE);
            match from.read_buf(&mut buffer).await {
                Ok(read) if read > 0 => {}
                _ => return,
            }
            if sender
                .send((Instant::now() + DELAY, buffer.split().freeze()))
                .is_err()
            {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while let Some((due, chunk)) = queue.recv().await {
            tokio::time::sleep_until(due).await;
            if to.write_all(&chunk).await.is_err() {
                return;
            }
        }
    });
}
