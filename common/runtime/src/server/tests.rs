//! Server tests over real sockets: HTTP versions, peer information, limits and draining.

use axum::Extension;
use axum::body::Body;
use axum::routing::get;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rcgen::{CertificateParams, KeyPair};
use rustls::RootCertStore;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;

use super::*;

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

struct Server {
    address: SocketAddr,
    stop: CancellationToken,
    task: tokio::task::JoinHandle<io::Result<()>>,
}

pub(super) fn router() -> Router {
    Router::new().route(
        "/",
        get(
            |Extension(peer): Extension<PeerInfo>, request: Request<Body>| async move {
                format!(
                    "{} {:?} {}",
                    peer.remote.ip(),
                    request.version(),
                    peer.client_certs.is_some()
                )
            },
        ),
    )
}

async fn start_plaintext(router: Router, options: ServeOptions) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let task = tokio::spawn(serve_plain(listener, router, stop.clone(), options));
    Server {
        address,
        stop,
        task,
    }
}

async fn stop_server(server: Server) {
    server.stop.cancel();
    tokio::time::timeout(TEST_TIMEOUT, server.task)
        .await
        .expect("server stops in time")
        .unwrap()
        .unwrap();
}

pub(super) fn request() -> Request<Body> {
    Request::get("http://localhost/")
        .header("host", "localhost")
        .body(Body::empty())
        .unwrap()
}

async fn body_text(response: http::Response<hyper::body::Incoming>) -> String {
    assert_eq!(response.status(), StatusCode::OK);
    String::from_utf8(
        response
            .into_body()
            .collect()
            .await
            .unwrap()
            .to_bytes()
            .to_vec(),
    )
    .unwrap()
}

async fn get_http1<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static>(
    stream: S,
) -> String {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    body_text(sender.send_request(request()).await.unwrap()).await
}

async fn get_http2<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + Send + 'static>(
    stream: S,
) -> String {
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .unwrap();
    tokio::spawn(connection);
    body_text(sender.send_request(request()).await.unwrap()).await
}

#[tokio::test]
async fn plaintext_port_serves_http1_and_http2() {
    let server = start_plaintext(router(), ServeOptions::new("test")).await;
    let connect = || TcpStream::connect(server.address);
    assert_eq!(
        get_http1(connect().await.unwrap()).await,
        "127.0.0.1 HTTP/1.1 false"
    );
    assert_eq!(
        get_http2(connect().await.unwrap()).await,
        "127.0.0.1 HTTP/2.0 false"
    );
    stop_server(server).await;
}

/// Returns a server TLS configuration and its certificate.
pub(super) fn server_tls_config() -> (rustls::ServerConfig, CertificateDer<'static>) {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["localhost".to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    let mut config = rustls::ServerConfig::builder_with_provider(torii_testing::tls_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    (config, certificate.der().clone())
}

fn client_tls_config(certificate: &CertificateDer<'static>) -> rustls::ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).unwrap();
    rustls::ClientConfig::builder_with_provider(torii_testing::tls_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth()
}

pub(super) fn connector(certificate: &CertificateDer<'static>) -> TlsConnector {
    TlsConnector::from(Arc::new(client_tls_config(certificate)))
}

#[tokio::test]
async fn client_that_resets_during_write_has_closed_only_after_close_notify() {
    for sends_close_notify in [true, false] {
        let (peers, mut arrived) = tokio::sync::mpsc::channel(1);
        let respond = Arc::new(tokio::sync::Notify::new());
        let may_respond = Arc::clone(&respond);
        let handler = move |Extension(peer): Extension<PeerInfo>| async move {
            peers.send(peer).await.unwrap();
            may_respond.notified().await;
            "response"
        };
        let (config, certificate) = server_tls_config();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        stream.set_nodelay(true).unwrap();
        let stop = CancellationToken::new();
        let router = Router::new().route("/", get(handler));
        let server = tokio::spawn(serve_tls(
            listener,
            Arc::new(config),
            router,
            stop.clone(),
            ServeOptions::new("test"),
        ));
        let name = ServerName::try_from("localhost").unwrap();
        let mut client = connector(&certificate).connect(name, stream).await.unwrap();
        client
            .write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
            .await
            .unwrap();
        let peer = arrived.recv().await.unwrap();

        if sends_close_notify {
            client.get_mut().1.send_close_notify();
            client.flush().await.unwrap();
        }
        client.get_ref().0.set_zero_linger().unwrap();
        drop(client);
        // The runtime has one thread, so the server writes before it learns of the new input.
        respond.notify_one();
        stop.cancel();
        server.await.unwrap().unwrap();
        assert_eq!(peer.has_closed(), sends_close_notify);
    }
}

#[tokio::test]
async fn tls_port_serves_both_versions_with_and_without_alpn() {
    let (config, certificate) = server_tls_config();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let options = ServeOptions::new("test");
    let task = tokio::spawn(serve_tls(
        listener,
        Arc::new(config),
        router(),
        stop.clone(),
        options,
    ));

    let client = client_tls_config(&certificate);
    for (alpn, http2) in [("", false), ("", true), ("http/1.1", false), ("h2", true)] {
        let mut client = client.clone();
        if !alpn.is_empty() {
            client.alpn_protocols = vec![alpn.as_bytes().to_vec()];
        }
        let stream = TcpStream::connect(address).await.unwrap();
        let name = ServerName::try_from("localhost").unwrap();
        let stream = TlsConnector::from(Arc::new(client))
            .connect(name, stream)
            .await
            .unwrap();
        let response = if http2 {
            get_http2(stream).await
        } else {
            get_http1(stream).await
        };
        assert!(response.ends_with("false"), "{response}");
    }
    stop_server(Server {
        address,
        stop,
        task,
    })
    .await;
}

#[tokio::test]
async fn silent_client_is_closed_after_header_timeout() {
    let mut options = ServeOptions::new("test");
    options.header_read_timeout = Duration::from_millis(20);
    let server = start_plaintext(router(), options).await;
    for start in ["", "PRI * HT", "GET / HTTP/1.1\r\nhost:"] {
        let mut stream = TcpStream::connect(server.address).await.unwrap();
        stream.write_all(start.as_bytes()).await.unwrap();
        let mut rest = Vec::new();
        tokio::time::timeout(TEST_TIMEOUT, stream.read_to_end(&mut rest))
            .await
            .expect("closed")
            .unwrap_or_default();
    }
    stop_server(server).await;
}

#[tokio::test]
async fn only_unauthenticated_connection_is_closed_after_timeout() {
    let authenticating = Router::new().route(
        "/",
        get(|Extension(peer): Extension<PeerInfo>| async move { peer.mark_authenticated() }),
    );
    let mut options = ServeOptions::new("test");
    options.authn_timeout = Duration::from_secs(1);
    let mut was_closed = Vec::new();
    for router in [router(), authenticating] {
        let server = start_plaintext(router, options.clone()).await;
        let stream = TcpStream::connect(server.address).await.unwrap();
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
                .await
                .unwrap();
        let connection = tokio::spawn(connection);
        body_text(sender.send_request(request()).await.unwrap()).await;
        let closed = tokio::time::timeout(options.authn_timeout * 5, connection).await;
        was_closed.push(closed.is_ok());
        drop(sender);
        stop_server(server).await;
    }
    assert_eq!(was_closed, [true, false]);
}

#[tokio::test]
async fn in_flight_request_completes_during_drain() {
    let (started, mut running) = tokio::sync::mpsc::channel(1);
    let release = CancellationToken::new();
    let gate = release.clone();
    let slow = Router::new().route(
        "/",
        get(move || async move {
            let _ = started.send(()).await;
            gate.cancelled().await;
            "done"
        }),
    );
    let server = start_plaintext(slow, ServeOptions::new("test")).await;
    let response = tokio::spawn(get_http2(TcpStream::connect(server.address).await.unwrap()));
    running.recv().await.unwrap();
    server.stop.cancel();
    release.cancel();
    assert_eq!(response.await.unwrap(), "done");
    stop_server(server).await;
}

#[tokio::test]
async fn endless_request_is_aborted_after_drain() {
    let (started, mut running) = tokio::sync::mpsc::channel(1);
    let endless = Router::new().route(
        "/",
        get(move || async move {
            let _ = started.send(()).await;
            std::future::pending::<()>().await;
        }),
    );
    let mut options = ServeOptions::new("test");
    options.drain_timeout = Duration::from_millis(20);
    let server = start_plaintext(endless, options).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    stream
        .write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n")
        .await
        .unwrap();
    running.recv().await.unwrap();
    stop_server(server).await;
}

#[tokio::test]
async fn clients_over_limit_wait_for_free_connection() {
    let mut options = ServeOptions::new("test");
    options.max_connections = 1;
    let server = start_plaintext(router(), options).await;
    let first = TcpStream::connect(server.address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(first))
        .await
        .unwrap();
    let connection = tokio::spawn(connection);
    body_text(sender.send_request(request()).await.unwrap()).await;
    let second = tokio::spawn(get_http1(TcpStream::connect(server.address).await.unwrap()));
    tokio::task::yield_now().await;
    assert!(!second.is_finished());
    drop(sender);
    connection.await.unwrap().unwrap();
    assert!(second.await.unwrap().starts_with("127.0.0.1"));
    stop_server(server).await;
}

/// Regression test: evicted connections that were silent after the handshake stayed open for
/// seconds. They accumulated until no client could connect.
#[tokio::test]
async fn evicted_connection_is_closed_immediately() {
    let mut options = ServeOptions::new("test");
    options.max_unauthenticated = 2;
    (options.header_read_timeout, options.authn_timeout) = (TEST_TIMEOUT * 2, TEST_TIMEOUT * 2);
    for sent in ["", "PRI * HT", "GET / HTTP/1.1\r\nhost:"] {
        let server = start_plaintext(router(), options.clone()).await;
        let connect = async |host: u8| {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, host], 0).into()).unwrap();
            socket.connect(server.address).await.unwrap()
        };
        let mut clients = [connect(2).await, connect(2).await];
        for client in &mut clients {
            client.write_all(sent.as_bytes()).await.unwrap();
        }
        let operator = connect(3).await;
        assert!(get_http1(operator).await.starts_with("127.0.0.3"));
        let mut rest = Vec::new();
        let closed = tokio::time::timeout(TEST_TIMEOUT, clients[0].read_to_end(&mut rest));
        closed.await.expect("closed").unwrap_or_default();
        stop_server(server).await;
    }
}

#[tokio::test]
async fn idle_client_does_not_delay_shutdown() {
    let (config, certificate) = server_tls_config();
    let mut options = ServeOptions::new("test");
    // Longer than the test's timeout, so waiting for the drain fails the test.
    options.drain_timeout = TEST_TIMEOUT * 2;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let config = Arc::new(config);
    let task = tokio::spawn(serve_tls(listener, config, router(), stop.clone(), options));
    let server = Server {
        address,
        stop,
        task,
    };
    let _silent = TcpStream::connect(server.address).await.unwrap();
    // Connections are accepted in order, so a response here means that the silent one was accepted.
    let stream = TcpStream::connect(server.address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let connecting = connector(&certificate).connect(name, stream);
    get_http1(connecting.await.unwrap()).await;
    stop_server(server).await;
}

/// Many HTTP/1.1 clients read the response only after they have sent the whole body.
#[tokio::test]
async fn client_with_large_rejected_body_receives_the_response() {
    const BODY_BYTES: usize = 32 << 20;
    let (config, certificate) = server_tls_config();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let router = Router::new().fallback(|| async { StatusCode::UNAUTHORIZED });
    let config = Arc::new(config);
    let options = ServeOptions::new("test");
    let task = tokio::spawn(serve_tls(listener, config, router, stop.clone(), options));

    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    let mut stream = connector(&certificate).connect(name, stream).await.unwrap();
    let head = format!("PUT / HTTP/1.1\r\nhost: localhost\r\ncontent-length: {BODY_BYTES}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b' '; BODY_BYTES]).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 401"), "{response}");
    stop_server(Server {
        address,
        stop,
        task,
    })
    .await;
}
