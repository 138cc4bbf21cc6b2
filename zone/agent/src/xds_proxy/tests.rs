//! Tests the xDS proxy between a fake Envoy and a stub zone.

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http2 as client;

use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_render::TypeUrl;
use torii_testing::stub_server::{StubReply, StubServer};

use super::*;

/// Starts a proxy with its socket `s`, CA file `ca` and token file `t` in `dir`.
async fn open_proxy(dir: &Path, zone: &str, ca_pem: &str) -> XdsProxy {
    let ca = dir.join("ca");
    let token = dir.join("t");
    std::fs::write(&ca, ca_pem).unwrap();
    std::fs::write(&token, "xx.yy.zz").unwrap();
    let credentials = ZoneCredentials::read(&ca, Some(&token)).await.unwrap();
    let admin = EnvoyAdmin::new(&dir.join("admin"));
    XdsProxy::open(
        &dir.join("s"),
        &ZoneAddresses::new(&[zone.parse().unwrap()]).unwrap(),
        credentials,
        admin,
        0,
        XdsCache::default(),
    )
    .unwrap()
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
    let socket = dir.path().join("s");
    let token = dir.path().join("t");
    let proxy = open_proxy(dir.path(), &zone.url(), &zone.ca_pem).await;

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

#[tokio::test]
async fn each_stream_uses_last_valid_ca() {
    let replies = [StubReply::respond(200, "welcome")];
    let other = StubServer::https(&replies).await;
    let zone = StubServer::https(&replies).await;
    let dir = tempfile::tempdir().unwrap();
    let _proxy = open_proxy(dir.path(), &zone.url(), &other.ca_pem).await;
    let old = other.ca_pem.as_str();
    let new = zone.ca_pem.as_str();
    for (step, (text, is_trusted)) in [
        (old, false),
        (new, true),
        ("", true),
        (&old[..old.len() / 2], true),
        (old, false),
    ]
    .into_iter()
    .enumerate()
    {
        std::fs::write(dir.path().join("ca"), text).unwrap();
        let response = open_stream(&dir.path().join("s")).await;
        let failed = response.headers().contains_key("grpc-status");
        assert_eq!(!failed, is_trusted, "step {step}");
    }
}

/// As with `--dataplane-token-file <(…)`. Opening a pipe without a writer would block.
#[tokio::test]
async fn credentials_from_pipes_are_reused() {
    let zone = StubServer::https(&[StubReply::respond(200, "welcome")]).await;
    let dir = tempfile::tempdir().unwrap();
    let _proxy = open_proxy(dir.path(), &zone.url(), &zone.ca_pem).await;
    for file in ["ca", "t"].map(|name| dir.path().join(name)) {
        std::fs::remove_file(&file).unwrap();
        let created = std::process::Command::new("mkfifo").arg(file).status();
        assert!(created.unwrap().success());
    }
    open_stream(&dir.path().join("s")).await;
    assert_eq!(zone.requests()[0].headers[AUTHORIZATION], "xx.yy.zz");
}

#[tokio::test]
async fn unreachable_zone_returns_unavailable() {
    let dir = tempfile::tempdir().unwrap();
    let ca_pem = StubServer::https(&[StubReply::respond(200, "")])
        .await
        .ca_pem;
    let unreachable = torii_testing::stub_server::unreachable_url()
        .await
        .replace("http://", "https://");
    let _proxy = open_proxy(dir.path(), &unreachable, &ca_pem).await;
    let response = open_stream(&dir.path().join("s")).await;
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

#[tokio::test]
async fn relay_subscribes_to_certificates_and_hides_them_from_envoy() {
    let zone = StubServer::https(&[StubReply::respond(200, "")]).await;
    let dir = tempfile::tempdir().unwrap();
    let proxy = open_proxy(dir.path(), &zone.url(), &zone.ca_pem).await;
    let (mut requests, mut responses) = relay::open(&proxy.forwarder);
    let request = |type_url: TypeUrl, nonce: &str| {
        messages::encode(&DeltaDiscoveryRequest {
            type_url: type_url.to_string(),
            response_nonce: nonce.to_owned(),
            ..DeltaDiscoveryRequest::default()
        })
    };
    let runtime = request(TypeUrl::Runtime, "");
    assert!(requests.relay(&runtime[..9]).is_empty());
    let expected = [runtime.clone(), request(TypeUrl::Certificate, "")].concat();
    assert_eq!(requests.relay(&runtime[9..]), expected);
    assert_eq!(requests.relay(&runtime), runtime);

    let sent = [TypeUrl::Certificate, TypeUrl::Cluster].map(|type_url| {
        messages::encode(&DeltaDiscoveryResponse {
            type_url: type_url.to_string(),
            nonce: "1".to_owned(),
            ..DeltaDiscoveryResponse::default()
        })
    });
    assert_eq!(responses.relay(&sent.concat()), sent[1]);
    let ack = std::future::poll_fn(|context| requests.poll_ack(context)).await;
    assert_eq!(ack, Some(request(TypeUrl::Certificate, "1")));
}
