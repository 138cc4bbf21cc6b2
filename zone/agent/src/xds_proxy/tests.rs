//! Tests the xDS proxy between a fake Envoy and a stub zone.

use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2 as client;

use torii_testing::stub_server::{StubReply, StubServer};

use super::*;

/// Returns an admin client for a socket that does not exist.
fn admin(dir: &tempfile::TempDir) -> EnvoyAdmin {
    EnvoyAdmin::new(&dir.path().join("admin"))
}

async fn open_stream(socket: &Path) -> Response<Incoming> {
    let stream = UnixStream::connect(socket).await.unwrap();
    let (mut sender, connection) = client::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let request = Request::post("http://ads_cluster/envoy.Service/Method?a=b")
        .header(AUTHORIZATION, "ignored token")
        .body(Full::new(Bytes::from_static(b"hello")))
        .unwrap();
    sender.send_request(request).await.unwrap()
}

#[tokio::test]
async fn each_stream_uses_current_token() {
    let zone = StubServer::https(&[StubReply::respond(200, "welcome")]).await;
    let dir = tempfile::tempdir().unwrap();
    let (socket, token) = (dir.path().join("s"), dir.path().join("t"));
    let uri = zone.url().parse().unwrap();
    let proxy =
        XdsProxy::open(&socket, &uri, &zone.ca_pem, Some(&token), None, admin(&dir)).unwrap();

    let rejected = open_stream(&socket).await;
    assert_eq!(rejected.headers()["grpc-status"], UNAVAILABLE);
    // While a token is being rewritten, the file is first empty and then incomplete.
    for text in ["aa.bb.cc\n", "", "dd.e", "dd.ee.ff\n"] {
        std::fs::write(&token, text).unwrap();
        let response = open_stream(&socket).await;
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body, "welcome");
    }
    let requests = zone.requests();
    let tokens: Vec<_> = requests
        .iter()
        .map(|request| request.headers[AUTHORIZATION].to_str().unwrap())
        .collect();
    assert_eq!(tokens, ["aa.bb.cc", "aa.bb.cc", "aa.bb.cc", "dd.ee.ff"]);
    assert!(requests[0].path.ends_with("/envoy.Service/Method?a=b"));
    assert_eq!(requests[0].body, "hello");

    proxy.shut_down();
    assert_eq!(
        open_stream(&socket).await.headers()["grpc-status"],
        UNAVAILABLE
    );
    assert_eq!(zone.requests().len(), 4);
}

/// As with `--dataplane-token-file <(…)` or standard input.
#[tokio::test]
async fn token_from_pipe_is_reused() {
    let zone = StubServer::https(&[StubReply::respond(200, "welcome")]).await;
    let dir = tempfile::tempdir().unwrap();
    let (socket, empty) = (dir.path().join("s"), dir.path().join("t"));
    std::fs::write(&empty, "").unwrap();
    let uri = zone.url().parse().unwrap();
    let token = Some(RedactedString::new("aa.bb.cc"));
    let admin = admin(&dir);
    let _proxy = XdsProxy::open(&socket, &uri, &zone.ca_pem, Some(&empty), token, admin).unwrap();
    open_stream(&socket).await;
    assert_eq!(zone.requests()[0].headers[AUTHORIZATION], "aa.bb.cc");
}

#[tokio::test]
async fn unreachable_zone_returns_unavailable() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("s");
    let unreachable = torii_testing::stub_server::unreachable_url()
        .await
        .replace("http://", "https://");
    let _proxy = XdsProxy::open(
        &socket,
        &unreachable.parse().unwrap(),
        "",
        None,
        None,
        admin(&dir),
    )
    .unwrap();
    let response = open_stream(&socket).await;
    assert_eq!(response.headers()["grpc-status"], UNAVAILABLE);
}

#[test]
fn grpc_message_is_decoded_and_escaped() {
    assert_eq!(
        decode_grpc_message(b"Dataplane a/b%3A 100%25 %zz"),
        "Dataplane a/b: 100% %zz"
    );
    assert_eq!(decode_grpc_message(b"a%0Ab"), "a\\nb");
}
