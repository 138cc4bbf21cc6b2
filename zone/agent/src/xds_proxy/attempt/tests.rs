use std::path::Path;

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use jiff::Timestamp;
use tokio::net::UnixStream;

use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_render::TypeUrl;
use torii_testing::stub_server::{StubReply, StubServer};

use super::*;
use crate::xds_cache::SavedConfig;
use crate::xds_proxy::{XdsProxy, saved_config};
use crate::{EnvoyAdmin, StateDir, XdsCache, ZoneAddresses, ZoneCredentials};

const SAVED_AT: Timestamp = Timestamp::constant(1_000, 0);
const OTHER_ADDRESS: &str = "https://127.0.0.1:1/";

/// Starts a proxy with a saved configuration. The zone's first address sends headers and `body`.
async fn open_proxy(dir: &Path, body: &str) -> (XdsProxy, StubServer) {
    let zone = StubServer::https(&[StubReply::respond(200, body)]).await;
    std::fs::write(dir.join("ca"), &zone.ca_pem).unwrap();
    std::fs::write(dir.join("token"), "xx.yy.zz").unwrap();
    let credentials = ZoneCredentials::read(&dir.join("ca"), Some(&dir.join("token")))
        .await
        .unwrap();
    let urls = [zone.url().parse().unwrap(), OTHER_ADDRESS.parse().unwrap()];
    let mut saved = SavedConfig::default();
    saved.saved_at = SAVED_AT.as_second();
    let proxy = XdsProxy::open(
        &dir.join("xds"),
        &ZoneAddresses::new(&urls).unwrap(),
        credentials,
        EnvoyAdmin::new(&dir.join("admin")),
        0,
        XdsCache::new(StateDir::default(), saved, Vec::new()),
    );
    (proxy.unwrap(), zone)
}

fn assert_fallback(proxy: &XdsProxy, expected: bool) {
    assert_eq!(proxy.forwarder.use_saved.load(Ordering::Relaxed), expected);
    assert_eq!(proxy.forwarder.zone.current() == OTHER_ADDRESS, expected);
    let served = proxy.cache().served_config().unwrap();
    assert_eq!(served.current_at == SAVED_AT, expected);
}

#[tokio::test]
async fn stream_that_ends_after_headers_falls_back_and_keeps_age() {
    // No message, and an empty one.
    for body in ["", "\0\0\0\0\0"] {
        let dir = tempfile::tempdir().unwrap();
        let (proxy, _zone) = open_proxy(dir.path(), body).await;
        let socket = UnixStream::connect(dir.path().join("xds")).await.unwrap();
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(socket))
            .await
            .unwrap();
        tokio::spawn(connection);
        let request = Request::post(format!("http://ads{}", saved_config::PATH))
            .body(Empty::<Bytes>::new())
            .unwrap();
        let response = sender.send_request(request).await.unwrap();
        response.into_body().collect().await.unwrap();
        assert_fallback(&proxy, true);
    }
}

#[tokio::test(start_paused = true)]
async fn open_stream_falls_back_unless_listeners_arrive() {
    for sent in [None, Some(TypeUrl::Cluster), Some(TypeUrl::Listener)] {
        let dir = tempfile::tempdir().unwrap();
        let (proxy, _zone) = open_proxy(dir.path(), "").await;
        let attempt = AdsAttempt::start(&proxy.forwarder);
        if let Some(type_url) = sent {
            attempt.record_response();
            proxy.cache().record_response(&DeltaDiscoveryResponse {
                type_url: type_url.as_str().to_owned(),
                ..DeltaDiscoveryResponse::default()
            });
        }
        tokio::time::sleep(ADDRESS_TIMEOUT * 2).await;
        assert_fallback(&proxy, sent != Some(TypeUrl::Listener));
    }
}
