use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Redirect;
use axum::routing::{get, post};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use torii_auth::tls::{Ca, ClientAuth, TlsIdentity, server_config};
use torii_runtime::{ServeOptions, serve_plain, serve_tls};

use super::*;

const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn probe_connects_from_exempt_source_address() {
    let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = application.local_addr().unwrap();
    let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
    for address in [address, any] {
        let (connected, accepted) = tokio::join!(connect(address), async {
            let accepted = application.accept();
            tokio::time::timeout(PROBE_TIMEOUT, accepted).await.unwrap()
        });
        connected.unwrap();
        assert_eq!(accepted.unwrap().1.ip().to_string(), "127.0.0.6");
    }
}

#[test]
fn only_configured_path_matches() {
    let probe: ApplicationProbe = "8080/health?deep=1".parse().unwrap();
    let matches = |path: &str| probe.matches(&path.parse().unwrap());
    assert!(matches("/8080/health?deep=1"));
    for other in [
        "/8080/health",
        "/8080/",
        "/80/80/health?deep=1",
        "/808/health?deep=1",
        "/8081/health?deep=1",
    ] {
        assert!(!matches(other), "{other}");
    }
    for invalid in [
        "health",
        "0",
        "0/health",
        "/health",
        "x/health",
        "8080/a b",
        "https/8443",
        "grpc/x",
    ] {
        assert!(invalid.parse::<ApplicationProbe>().is_err(), "{invalid}");
    }
}

#[tokio::test]
async fn tcp_probe_reports_whether_port_is_listening() {
    // Bind now and listen later, because another test could take a released port.
    let application = TcpSocket::new_v4().unwrap();
    application.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let host = application.local_addr().unwrap();
    let port = host.port();
    let probe: ApplicationProbe = port.to_string().parse().unwrap();
    assert!(probe.matches(&format!("/{port}").parse().unwrap()));
    assert!(!probe.matches(&format!("/{port}/").parse().unwrap()));
    let status = probe.run(host, HeaderMap::new()).await;
    assert_eq!(status, StatusCode::BAD_GATEWAY);
    let _listener = application.listen(1).unwrap();
    assert_eq!(probe.run(host, HeaderMap::new()).await, StatusCode::OK);
}

/// Serves `router` on a new port and returns the port.
async fn serve(router: Router) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let options = ServeOptions::new("test");
    tokio::spawn(serve_plain(
        listener,
        router,
        CancellationToken::new(),
        options,
    ));
    port
}

/// Runs a probe for a request with this Host header, and returns the status code.
async fn run(probe: String, host: &str) -> u16 {
    let probe: ApplicationProbe = probe.parse().unwrap();
    let headers = HeaderMap::from_iter([(http::header::HOST, host.parse().unwrap())]);
    let status = probe.run("127.0.0.1:9902".parse().unwrap(), headers);
    let status = tokio::time::timeout(PROBE_TIMEOUT, status).await;
    status.unwrap().as_u16()
}

const DEFAULT_HOST: &str = "127.0.0.1:9902";

#[tokio::test]
async fn redirects_are_followed_only_on_same_host() {
    let other = serve(Router::new().fallback(async || StatusCode::IM_A_TEAPOT)).await;
    let to = |location: String| get(async move || Redirect::temporary(&location));
    let router = Router::new()
        .route("/relative", to("failing".to_owned()))
        .route("/failing", get(async || StatusCode::INTERNAL_SERVER_ERROR))
        .route("/port", to(format!("http://127.0.0.1:{other}/")))
        .route("/host", to(format!("http://127.0.0.2:{other}/")))
        .route("/loop", to("/loop".to_owned()));
    let port = serve(router).await;
    for (path, expected) in [
        ("relative", 500),
        ("port", 418),
        ("host", 307),
        ("loop", 502),
    ] {
        let status = run(format!("{port}/{path}"), DEFAULT_HOST).await;
        assert_eq!(status, expected, "{path}");
    }
}

#[tokio::test]
async fn application_gets_exact_path_and_its_own_address_as_host() {
    let (sender, mut requests) = tokio::sync::mpsc::unbounded_channel();
    let record = async move |request: Request| {
        let host = request.headers()["host"].to_str().unwrap();
        sender.send(format!("{host}{}", request.uri())).unwrap();
    };
    let port = serve(Router::new().fallback(record)).await;
    let address = format!("127.0.0.1:{port}");
    for (host, expected) in [(DEFAULT_HOST, address.as_str()), ("shop.test", "shop.test")] {
        assert_eq!(run(format!("{port}/a/../b%20c?d='"), host).await, 200);
        let request = requests.recv().await.unwrap();
        assert_eq!(request, format!("{expected}/a/../b%20c?d='"));
    }
}

#[tokio::test]
async fn endless_body_does_not_delay_result() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.readable().await.unwrap();
        let response = format!("HTTP/1.1 200 OK\r\n\r\n{}", "a".repeat(20_000));
        stream.write_all(response.as_bytes()).await.unwrap();
        std::future::pending::<()>().await;
    });
    assert_eq!(run(format!("{port}/"), DEFAULT_HOST).await, 200);
}

#[tokio::test]
async fn https_probe_accepts_any_certificate() {
    let ca = Ca::generate("application", jiff::Timestamp::now()).unwrap();
    let identity = TlsIdentity::from_pem(ca.certificate_pem().as_bytes(), ca.key_pem().as_bytes());
    let tls = server_config(identity.unwrap(), ClientAuth::None).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let router = Router::new().route("/health", get(async || StatusCode::NO_CONTENT));
    let stop = CancellationToken::new();
    let options = ServeOptions::new("test");
    tokio::spawn(serve_tls(listener, tls, router, stop, options));
    assert_eq!(run(format!("https/{port}/health"), DEFAULT_HOST).await, 204);
}

#[tokio::test]
async fn grpc_probe_passes_only_if_service_is_serving() {
    let check = async |request: Bytes| {
        // A message is a 5-byte prefix followed by field 1.
        let (message, code): (&[u8], _) = match &request[5..] {
            b"" | b"\x0a\x03a.b" => (b"\0\0\0\0\x02\x08\x01", "0"),
            b"\x0a\x04down" => (b"\0\0\0\0\x02\x08\x02", "0"),
            _ => (b"", "5"),
        };
        let trailers =
            HeaderMap::from_iter([("grpc-status".parse().unwrap(), code.parse().unwrap())]);
        let body = Full::new(Bytes::from(message)).with_trailers(async { Some(Ok(trailers)) });
        ([("content-type", "application/grpc")], Body::new(body))
    };
    let port = serve(Router::new().route("/grpc.health.v1.Health/Check", post(check))).await;
    for (service, expected) in [("", 200), ("a%2Eb", 200), ("down", 503), ("unknown", 503)] {
        let status = run(format!("grpc/{port}/{service}"), DEFAULT_HOST).await;
        assert_eq!(status, expected, "{service}");
    }
}
