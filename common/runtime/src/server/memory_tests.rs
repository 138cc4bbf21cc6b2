//! Measures the memory that an unauthenticated connection uses.

use std::sync::mpsc;

use allocation_counter::measure;
use axum::body::Body;
use http_body_util::BodyExt as _;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::runtime::{Builder, Runtime};

use super::tests::{connector, request, router, server_tls_config};
use super::*;

const CONNECTIONS: usize = 50;
/// Memory limit per connection.
const MAX_BYTES_PER_CONNECTION: i64 = 48 << 10;

/// Opens a connection and completes one request on it.
async fn open_connection(
    address: SocketAddr,
    certificate: &CertificateDer<'static>,
) -> SendRequest<Body> {
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let connecting = connector(certificate).connect(name, stream);
    let io = TokioIo::new(connecting.await.unwrap());
    let handshake = http2::handshake(TokioExecutor::new(), io).await;
    let (mut sender, connection) = handshake.unwrap();
    tokio::spawn(connection);
    let response = sender.send_request(request()).await.unwrap();
    response.into_body().collect().await.unwrap();
    sender
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

#[test]
fn idle_unauthenticated_connection_uses_bounded_memory() {
    let (config, certificate) = server_tls_config();
    let (bound, address) = mpsc::channel();
    let all_connected = CancellationToken::new();
    // The server runs on its own thread, because allocations are measured per thread.
    let server = std::thread::spawn({
        let all_connected = all_connected.clone();
        move || {
            let runtime = runtime();
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            bound.send(listener.local_addr().unwrap()).unwrap();
            let stop = CancellationToken::new();
            let options = ServeOptions::new("test");
            let serving = serve_tls(listener, Arc::new(config), router(), stop, options);
            let mut serving = Box::pin(serving);
            let info = measure(|| {
                runtime.block_on(async {
                    tokio::select! {
                        _ = serving.as_mut() => {}
                        () = all_connected.cancelled() => {}
                    }
                });
            });
            info.bytes_current
        }
    });
    let address = address.recv().unwrap();
    let client_runtime = runtime();
    let connections: Vec<SendRequest<Body>> = client_runtime.block_on(async {
        let mut connections = Vec::new();
        for _ in 0..CONNECTIONS {
            connections.push(open_connection(address, &certificate).await);
        }
        connections
    });
    all_connected.cancel();
    let per_connection = server.join().unwrap() / CONNECTIONS as i64;
    drop(connections);
    assert!(
        (1..MAX_BYTES_PER_CONNECTION).contains(&per_connection),
        "{per_connection} bytes per connection"
    );
}
