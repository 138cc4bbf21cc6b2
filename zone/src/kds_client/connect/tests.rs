//! Globals that a zone connects to: known by their CA, or by the very certificate that it was given.

use std::convert::Infallible;
use std::future::ready;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use jiff::Timestamp;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use torii_auth::TrustBundle;
use torii_auth::tls::{Ca, ClientAuth, TlsIdentity, server_config};
use torii_runtime::{ServeOptions, bind, serve_tls};

use super::channel;
use crate::config::ZoneFlags;

/// Certificate as every Universal Kuma makes it: a server's that is its own CA (M7).
#[tokio::test]
async fn a_global_with_the_given_certificate_is_connected_to_and_another_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kuma-cp.crt");
    let kuma = Ca::generate("kuma", Timestamp::now()).unwrap();
    std::fs::write(&file, kuma.certificate_pem()).unwrap();
    let other = Ca::generate("kuma", Timestamp::now()).unwrap();
    for (shown, good) in [(&kuma, true), (&other, false)] {
        let key = shown.key_pem();
        let identity = TlsIdentity::from_pem(shown.certificate_pem().as_bytes(), key.as_bytes());
        let tls = server_config(identity.unwrap(), ClientAuth::None).unwrap();
        let listener = bind("127.0.0.1:0".parse().unwrap(), "tests", "--none")
            .await
            .unwrap();
        let port = listener.local_addr().unwrap().port();
        let stop = CancellationToken::new();
        tokio::spawn(serve_tls(
            listener,
            tls,
            axum::Router::new(),
            stop.clone(),
            ServeOptions::new("test"),
        ));
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(folder.path().to_owned()),
            global_address: vec![format!("grpcs://127.0.0.1:{port}")],
            global_ca_file: Some(file.clone()),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        let connected = channel(&config, &TrustBundle::default(), &config.globals[0]).await;
        assert_eq!(connected.is_ok(), good, "{connected:?}");
        stop.cancel();
    }
}

#[tokio::test]
async fn a_zone_that_listens_everywhere_is_where_it_calls_from() {
    let at = |address: &str| {
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some("data".into()),
            address: Some(address.parse().unwrap()),
            global_address: vec!["grpcs://127.0.0.9:5685".to_owned()],
            ..ZoneFlags::default()
        };
        flags.resolve().unwrap()
    };
    for (address, place) in [("127.0.0.5", "127.0.0.5"), ("0.0.0.0", "127.0.0.1")] {
        assert_eq!(super::place(&at(address)).await.to_string(), place);
    }
}

/// Machines without power are silent so, and firewalls that drop what they do not like.
#[tokio::test]
async fn a_silent_address_keeps_no_zone_from_the_others_of_its_global() {
    let there = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let there = there.local_addr().unwrap();
    let silent = SocketAddr::from((Ipv4Addr::new(127, 0, 0, 2), there.port()));
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(silent).unwrap();
    let _listener = socket.listen(1).unwrap();
    let mut waiting = Vec::new();
    // Nobody takes them: when there is no room for more, the kernel says nothing.
    while let Ok(connected) = timeout(Duration::from_secs(1), TcpStream::connect(silent)).await {
        waiting.push(connected.unwrap());
    }
    let resolver = tower::service_fn(move |_: Name| {
        let addresses = [silent, there].into_iter();
        ready(Ok::<_, Infallible>(addresses))
    });
    let connector = super::tcp(HttpConnector::new_with_resolver(resolver));
    let uri = format!("http://global.example:{}", there.port());
    let connected = timeout(super::CONNECTED, connector.oneshot(uri.parse().unwrap())).await;
    let connected = connected.expect("it is reached in time").unwrap();
    assert_eq!(connected.into_inner().peer_addr().unwrap(), there);
    drop(waiting);
}
