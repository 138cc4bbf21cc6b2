//! Memory that a connection of somebody holds who has proved nothing.

use std::sync::mpsc;

use allocation_counter::measure;
use axum::body::Body;
use http_body_util::BodyExt as _;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::runtime::{Builder, Runtime};

use super::tests::{connector, request, router, tls};
use super::*;

const CONNECTIONS: usize = 50;
/// Bytes of each.
const MOST: i64 = 48 << 10;

/// A connection on which one question was answered.
async fn visit(address: SocketAddr, certificate: &CertificateDer<'static>) -> SendRequest<Body> {
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let connecting = connector(certificate).connect(name, stream);
    let io = TokioIo::new(connecting.await.unwrap());
    let greeted = http2::handshake(TokioExecutor::new(), io).await;
    let (mut sender, connection) = greeted.unwrap();
    tokio::spawn(connection);
    let answer = sender.send_request(request()).await.unwrap();
    answer.into_body().collect().await.unwrap();
    sender
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

#[test]
fn a_stranger_who_asked_once_and_stays_holds_little() {
    let (config, certificate) = tls();
    let (bound, address) = mpsc::channel();
    let here = CancellationToken::new();
    // On a thread of its own, whose memory is counted.
    let server = std::thread::spawn({
        let here = here.clone();
        move || {
            let runtime = runtime();
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            bound.send(listener.local_addr().unwrap()).unwrap();
            let (stop, options) = (CancellationToken::new(), ServeOptions::new("test"));
            let serving = serve_tls(listener, Arc::new(config), router(), stop, options);
            let mut serving = Box::pin(serving);
            let info = measure(|| {
                runtime.block_on(async {
                    tokio::select! {
                        _ = serving.as_mut() => {}
                        () = here.cancelled() => {}
                    }
                });
            });
            info.bytes_current
        }
    });
    let address = address.recv().unwrap();
    let visits = runtime();
    let held: Vec<SendRequest<Body>> = visits.block_on(async {
        let mut held = Vec::new();
        for _ in 0..CONNECTIONS {
            held.push(visit(address, &certificate).await);
        }
        held
    });
    here.cancel();
    let each = server.join().unwrap() / CONNECTIONS as i64;
    drop(held);
    assert!((1..MOST).contains(&each), "{each} bytes a connection");
}
