//! An Envoy that is not real, between it and a zone that is not real.

use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2 as client;

use torii_testing::stub_server::{Fake, StubReply};

use super::*;

/// Nobody is there.
fn admin(folder: &tempfile::TempDir) -> Admin {
    Admin::at(&folder.path().join("admin"))
}

async fn ask(socket: &Path) -> Response<Incoming> {
    let stream = UnixStream::connect(socket).await.unwrap();
    let (mut sender, connection) = client::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let request = Request::post("http://ads_cluster/envoy.Service/Method?a=b")
        .header(AUTHORIZATION, "of somebody else")
        .body(Full::new(Bytes::from_static(b"hello")))
        .unwrap();
    sender.send_request(request).await.unwrap()
}

#[tokio::test]
async fn each_stream_has_the_token_that_the_file_has_then() {
    let zone = Fake::https(&[StubReply::say(200, "welcome")]).await;
    let folder = tempfile::tempdir().unwrap();
    let (socket, token) = (folder.path().join("s"), folder.path().join("t"));
    let uri = zone.url().parse().unwrap();
    let uplink =
        XdsProxy::open(&socket, &uri, &zone.ca, Some(&token), None, admin(&folder)).unwrap();

    let refused = ask(&socket).await;
    assert_eq!(refused.headers()["grpc-status"], UNAVAILABLE);
    // Whoever writes a new token begins with an empty file, and has it half written then.
    for text in ["aa.bb.cc\n", "", "dd.e", "dd.ee.ff\n"] {
        std::fs::write(&token, text).unwrap();
        let answer = ask(&socket).await;
        let body = answer.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body, "welcome");
    }
    let seen = zone.seen();
    let tokens: Vec<_> = seen
        .iter()
        .map(|seen| seen.headers[AUTHORIZATION].to_str().unwrap())
        .collect();
    assert_eq!(tokens, ["aa.bb.cc", "aa.bb.cc", "aa.bb.cc", "dd.ee.ff"]);
    assert!(seen[0].path.ends_with("/envoy.Service/Method?a=b"));
    assert_eq!(seen[0].body, "hello");

    uplink.leave();
    assert_eq!(ask(&socket).await.headers()["grpc-status"], UNAVAILABLE);
    assert_eq!(zone.seen().len(), 4);
}

/// `--dataplane-token-file <(…)`, or standard input.
#[tokio::test]
async fn a_token_that_could_be_read_once_stays_good() {
    let zone = Fake::https(&[StubReply::say(200, "welcome")]).await;
    let folder = tempfile::tempdir().unwrap();
    let (socket, empty) = (folder.path().join("s"), folder.path().join("t"));
    std::fs::write(&empty, "").unwrap();
    let uri = zone.url().parse().unwrap();
    let token = Some(RedactedString::new("aa.bb.cc"));
    let admin = admin(&folder);
    let _uplink = XdsProxy::open(&socket, &uri, &zone.ca, Some(&empty), token, admin).unwrap();
    ask(&socket).await;
    assert_eq!(zone.seen()[0].headers[AUTHORIZATION], "aa.bb.cc");
}

#[tokio::test]
async fn a_zone_that_is_away_is_an_answer_that_lets_envoy_try_again() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("s");
    let nobody = torii_testing::stub_server::nobody()
        .await
        .replace("http://", "https://");
    let _uplink = XdsProxy::open(
        &socket,
        &nobody.parse().unwrap(),
        "",
        None,
        None,
        admin(&folder),
    )
    .unwrap();
    let answer = ask(&socket).await;
    assert_eq!(answer.headers()["grpc-status"], UNAVAILABLE);
}

#[test]
fn messages_of_grpc_are_read_and_cannot_forge_lines_of_a_log() {
    assert_eq!(
        decode(b"Dataplane a/b%3A 100%25 %zz"),
        "Dataplane a/b: 100% %zz"
    );
    assert_eq!(decode(b"a%0Ab"), "a\\nb");
}
