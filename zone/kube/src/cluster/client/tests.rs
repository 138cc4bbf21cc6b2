use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};

use axum::Router;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt as _, stream};
use http::StatusCode;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use kube::client::Body;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use torii_auth::tls::{Ca, ClientAuth, TlsIdentity, server_config};
use torii_testing::{ConnectionFault, FaultProxy};

use super::*;
use crate::cluster::ApiError;

const PATIENT: Keepalive = Keepalive {
    interval: Duration::from_secs(60),
    timeout: Duration::from_secs(60),
};

/// Answers `/idle` and `/busy` like a watch without events and one with endless events.
async fn respond(request: Request<Incoming>) -> Result<Response<axum::body::Body>, !> {
    let chunks = match request.uri().path() {
        "/idle" => stream::pending().boxed(),
        "/busy" => stream::repeat(Bytes::from(vec![0; 16 << 10])).boxed(),
        _ => stream::iter([Bytes::from(format!("{:?}", request.version()))]).boxed(),
    };
    let body = axum::body::Body::from_stream(chunks.map(Ok::<_, !>));
    Ok(Response::new(body))
}

/// Starts a TLS server with one protocol, and returns a client that reaches it through the proxy.
async fn start(protocol: &str, max_streams: u32, keepalive: Keepalive) -> (Client, FaultProxy) {
    torii_auth::tls::install_provider();
    let now = jiff::Timestamp::now();
    let hour = Duration::from_secs(3600);
    let ca = Ca::generate("cluster", now).unwrap();
    let issued = ca.issue("server", ["kubernetes"], hour, now).unwrap();
    let chain = issued.certificate_pem;
    let key = issued.key_pem;
    let identity = TlsIdentity::from_pem(chain.as_bytes(), key.as_bytes()).unwrap();
    let tls: Arc<rustls::ServerConfig> = server_config(identity, ClientAuth::None).unwrap();
    let mut tls = Arc::unwrap_or_clone(tls);
    tls.alpn_protocols = vec![protocol.into()];
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = TcpListener::bind(any_port).await.unwrap();
    let proxy = FaultProxy::start(any_port, listener.local_addr().unwrap())
        .await
        .unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = acceptor.accept(stream);
            tokio::spawn(async move {
                let stream = TokioIo::new(handshake.await?);
                let mut server = auto::Builder::new(TokioExecutor::new());
                server.http2().max_concurrent_streams(max_streams);
                let service = hyper::service::service_fn(respond);
                server.serve_connection(stream, service).await
            });
        }
    });
    let mut config = Config::new(format!("https://{}", proxy.address()).parse().unwrap());
    let root = CertificateDer::from_pem_slice(ca.certificate_pem().as_bytes()).unwrap();
    config.root_cert = Some(vec![root.to_vec()]);
    config.tls_server_name = Some("kubernetes".to_owned());
    let client = build(config, ClientPurpose::Controllers, keepalive).unwrap();
    (client, proxy)
}

async fn open(client: &Client, path: &str) -> kube::Result<Body> {
    let request = Request::get(path).body(Body::empty()).unwrap();
    Ok(client.send(request).await?.into_body())
}

async fn version(client: &Client) -> Bytes {
    let body = open(client, "/").await.unwrap();
    body.collect_bytes().await.unwrap()
}

#[tokio::test]
async fn simultaneous_watches_share_connections_and_free_their_streams() {
    let (client, proxy) = start("h2", 100, PATIENT).await;
    let watches = try_join_all((0..150).map(|_| open(&client, "/idle"))).await;
    drop(watches.unwrap());
    let watches = try_join_all((0..150).map(|_| open(&client, "/idle"))).await;
    let _watches = watches.unwrap();
    assert_eq!(version(&client).await, "HTTP/2.0");
    assert_eq!(proxy.accepted(), 2);
}

#[tokio::test]
async fn lower_stream_limit_of_server_opens_more_connections() {
    let (client, proxy) = start("h2", 4, PATIENT).await;
    let mut watches = Vec::new();
    for _ in 0..10 {
        watches.push(open(&client, "/idle").await.unwrap());
    }
    assert_eq!(proxy.accepted(), watches.len().div_ceil(4) as u64);
}

#[tokio::test]
async fn unread_watches_do_not_block_other_responses() {
    let (client, proxy) = start("h2", 100, PATIENT).await;
    let watches = try_join_all((0..12).map(|_| open(&client, "/busy"))).await;
    let _watches = watches.unwrap();
    // The server takes turns, so the unread watches fill their windows meanwhile.
    let read = http_body_util::BodyExt::into_data_stream(open(&client, "/busy").await.unwrap());
    read.take(64)
        .for_each(async |data| drop(data.unwrap()))
        .await;
    assert_eq!(proxy.accepted(), 1);
}

#[tokio::test]
async fn dead_connection_fails_its_watches_and_is_replaced() {
    let keepalive = Keepalive {
        interval: Duration::from_millis(100),
        timeout: Duration::from_secs(2),
    };
    let (client, proxy) = start("h2", 100, keepalive).await;
    let watch = open(&client, "/idle").await.unwrap();
    proxy.set(ConnectionFault::Stall);
    let ended = tokio::time::timeout(REQUEST_TIMEOUT, watch.collect_bytes()).await;
    assert!(!ApiError::from(ended.unwrap().unwrap_err()).is_permanent());
    proxy.set(ConnectionFault::None);
    assert_eq!(version(&client).await, "HTTP/2.0");
    assert_eq!(proxy.accepted(), 2);
}

#[tokio::test]
async fn server_without_http2_gets_http1() {
    let (client, _proxy) = start("http/1.1", 100, PATIENT).await;
    let _watch = open(&client, "/idle").await.unwrap();
    assert_eq!(version(&client).await, "HTTP/1.1");
}

/// Sends a request to a server that is unavailable once and then refuses it.
async fn first_error(purpose: ClientPurpose) -> ApiError {
    torii_auth::tls::install_provider();
    let requests = Arc::new(AtomicU32::new(0));
    let handler = move || {
        std::future::ready(match requests.fetch_add(1, Ordering::Relaxed) {
            0 => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::FORBIDDEN,
        })
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(handler)).await });
    let mut config = Config::new(url.parse().unwrap());
    config.root_cert = Some(Vec::new());
    let client = build(config, purpose, PATIENT).unwrap();
    client.apiserver_version().await.unwrap_err().into()
}

#[tokio::test]
async fn client_without_retries_reports_an_outage_at_once() {
    let error = first_error(ClientPurpose::LeaderElection).await;
    assert!(!error.is_permanent());
    assert!(first_error(ClientPurpose::Controllers).await.is_permanent());
}
