//! Tests the effect of each connection fault.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use torii_testing::{ConnectionFault, FaultProxy};

async fn start_echo_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut read, mut write) = stream.into_split();
                tokio::io::copy(&mut read, &mut write).await
            });
        }
    });
    address
}

#[tokio::test]
async fn cut_closes_forwarding_connection() {
    let proxy = FaultProxy::start("127.0.0.1:0".parse().unwrap(), start_echo_server().await)
        .await
        .unwrap();
    let mut client = TcpStream::connect(proxy.address()).await.unwrap();
    client.write_all(b"hello").await.unwrap();
    let mut response = [0; 5];
    client.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"hello");
    proxy.set(ConnectionFault::Cut);
    assert_eq!(client.read(&mut response).await.unwrap_or(0), 0);
}

#[tokio::test]
async fn cut_after_closes_connection_at_byte_limit() {
    let proxy = FaultProxy::start("127.0.0.1:0".parse().unwrap(), start_echo_server().await)
        .await
        .unwrap();
    proxy.set(ConnectionFault::CutAfter(3));
    let mut client = TcpStream::connect(proxy.address()).await.unwrap();
    client.write_all(b"hello").await.unwrap();
    let mut response = Vec::new();
    let _ = client.read_to_end(&mut response).await;
    assert_eq!(response, b"hel");
    assert_eq!(proxy.accepted(), 1);
}

#[tokio::test]
async fn stalls_and_delays_keep_data_and_reset_is_an_error() {
    let proxy = FaultProxy::start("127.0.0.1:0".parse().unwrap(), start_echo_server().await)
        .await
        .unwrap();
    let mut client = TcpStream::connect(proxy.address()).await.unwrap();
    let mut response = [0; 5];
    for fault in [
        ConnectionFault::StallResponses,
        ConnectionFault::Stall,
        ConnectionFault::Slow(1 << 20),
        ConnectionFault::Delay(Duration::from_millis(1)),
    ] {
        proxy.set(fault);
        client.write_all(b"hello").await.unwrap();
        if matches!(
            fault,
            ConnectionFault::StallResponses | ConnectionFault::Stall
        ) {
            proxy.set(ConnectionFault::None);
        }
        client.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"hello", "{fault:?}");
    }
    proxy.set(ConnectionFault::Reset);
    let error = client.read(&mut response).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
}
