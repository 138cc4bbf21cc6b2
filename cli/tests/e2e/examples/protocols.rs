//! WebSocket and gRPC examples, which use HTTP routes.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Version};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::backend;
use super::start_deployment;
use crate::DEADLINE;

/// A masked WebSocket text frame with a one-byte payload.
const FRAME: [u8; 7] = [0x81, 0x81, 1, 2, 3, 4, b'x' ^ 1];
/// A length-prefixed gRPC message of two bytes.
const MESSAGE: &[u8] = &[0, 0, 0, 0, 2, 8, 1];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn websocket_and_grpc_examples_reach_their_services() {
    let (deployment, mut runner) = start_deployment().await;
    let address = deployment.layout().zone_address(0);
    let gateway = SocketAddr::from((address, 8080));
    backend::start_websocket(SocketAddr::from((address, 5107))).await;
    runner.run_example("websocket").await;
    check_websocket_idle_timeouts(gateway).await;

    runner.run_example("grpc").await;
    runner.stop().await;
    backend::start_grpc(SocketAddr::from((address, 5108))).await;
    for path in ["/by.Inbound/Greet", "/by.Destination/Greet"] {
        assert_eq!(grpc_call(gateway, path).await, "0", "{path}");
    }
    deployment.stop().await;
}

/// `/chat` stays open past its request timeout, while `/news` is closed by its shorter idle
/// timeout.
async fn check_websocket_idle_timeouts(gateway: SocketAddr) {
    let mut chat = open_websocket(gateway, "/chat").await;
    let mut news = open_websocket(gateway, "/news").await;
    echo(&mut chat).await;
    echo(&mut news).await;
    let mut rest = Vec::new();
    tokio::time::timeout(DEADLINE, news.read_to_end(&mut rest))
        .await
        .expect("an idle WebSocket should be closed after its idle timeout")
        .unwrap();
    assert!(rest.is_empty(), "{rest:?}");
    echo(&mut chat).await;
}

async fn open_websocket(gateway: SocketAddr, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(gateway).await.unwrap();
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: a.example.com\r\nconnection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: \
         13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let head = backend::read_head(&mut stream).await.unwrap();
    assert!(head.starts_with("HTTP/1.1 101"), "{head}");
    assert!(head.contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="), "{head}");
    stream
}

async fn echo(stream: &mut TcpStream) {
    stream.write_all(&FRAME).await.unwrap();
    let mut echoed = [0; FRAME.len()];
    stream.read_exact(&mut echoed).await.unwrap();
    assert_eq!(echoed, FRAME);
}

/// Makes a unary gRPC call and returns its `grpc-status`.
pub(super) async fn grpc_call(gateway: SocketAddr, path: &str) -> String {
    let stream = TcpStream::connect(gateway).await.unwrap();
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .unwrap();
    tokio::spawn(connection);
    let request = Request::post(format!("http://{gateway}{path}"))
        .version(Version::HTTP_2)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(Bytes::from_static(MESSAGE)))
        .unwrap();
    let response = sender.send_request(request).await.unwrap();
    assert_eq!(response.status(), 200, "{response:?}");
    let collected = tokio::time::timeout(Duration::from_secs(10), response.into_body().collect());
    let body = collected.await.unwrap().unwrap();
    let trailers = body.trailers().unwrap().clone();
    assert_eq!(body.to_bytes(), MESSAGE);
    trailers["grpc-status"].to_str().unwrap().to_owned()
}
