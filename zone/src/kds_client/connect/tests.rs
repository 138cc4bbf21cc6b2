//! Tests of connecting to a global control plane.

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

use super::{Channel, ConnectError, Liveness, open_channel};
use crate::config::{ZoneConfig, ZoneFlags};

async fn connect(config: &ZoneConfig) -> Result<Channel, ConnectError> {
    let trust_bundle = TrustBundle::default();
    let liveness = Liveness::default();
    open_channel(config, &trust_bundle, &config.globals[0], &liveness).await
}

/// Universal Kuma generates a self-signed server certificate that is its own CA (M7).
#[tokio::test]
async fn connects_only_to_global_with_pinned_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("kuma-cp.crt");
    let kuma = Ca::generate("kuma", Timestamp::now()).unwrap();
    std::fs::write(&file, kuma.certificate_pem()).unwrap();
    let other = Ca::generate("kuma", Timestamp::now()).unwrap();
    for (presented, trusted) in [(&kuma, true), (&other, false)] {
        let key = presented.key_pem();
        let identity =
            TlsIdentity::from_pem(presented.certificate_pem().as_bytes(), key.as_bytes());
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
            data_dir: Some(dir.path().to_owned()),
            global_address: vec![format!("grpcs://127.0.0.1:{port}")],
            global_ca_file: Some(file.clone()),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        let connected = connect(&config).await;
        assert_eq!(connected.is_ok(), trusted, "{connected:?}");
        stop.cancel();
    }
}

#[tokio::test]
async fn certificate_without_address_is_accepted_only_for_configured_name() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ca.crt");
    let ca = Ca::generate("global", Timestamp::now()).unwrap();
    std::fs::write(&file, ca.certificate_pem()).unwrap();
    let issued = ca
        .issue("a", ["sync"], Duration::from_secs(3600), Timestamp::now())
        .unwrap();
    let identity =
        TlsIdentity::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes());
    let tls = server_config(identity.unwrap(), ClientAuth::None).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let options = ServeOptions::new("test");
    tokio::spawn(serve_tls(listener, tls, axum::Router::new(), stop, options));
    for (san, accepted) in [(None, false), (Some("other"), false), (Some("sync"), true)] {
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(dir.path().to_owned()),
            global_address: vec![format!("grpcs://{address}")],
            global_ca_file: Some(file.clone()),
            global_san: san.map(str::to_owned),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        let connected = connect(&config).await;
        assert_eq!(connected.is_ok(), accepted, "{san:?}: {connected:?}");
    }
}

#[tokio::test]
async fn wildcard_listener_reports_source_address() {
    let config = |address: &str| {
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some("data".into()),
            address: Some(address.parse().unwrap()),
            global_address: vec!["grpcs://127.0.0.9:5685".to_owned()],
            ..ZoneFlags::default()
        };
        flags.resolve().unwrap()
    };
    for (address, expected) in [("127.0.0.5", "127.0.0.5"), ("0.0.0.0", "127.0.0.1")] {
        assert_eq!(
            super::source_address(&config(address)).await.to_string(),
            expected
        );
    }
}

/// A powered-off host or a firewall that drops packets behaves like this.
#[tokio::test]
async fn unresponsive_address_does_not_block_other_addresses() {
    let reachable = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let reachable = reachable.local_addr().unwrap();
    let unresponsive = SocketAddr::from((Ipv4Addr::new(127, 0, 0, 2), reachable.port()));
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(unresponsive).unwrap();
    let _listener = socket.listen(1).unwrap();
    let mut backlog = Vec::new();
    // Nothing accepts these connections. Once the backlog is full, the kernel drops further SYNs.
    while let Ok(connected) =
        timeout(Duration::from_secs(1), TcpStream::connect(unresponsive)).await
    {
        backlog.push(connected.unwrap());
    }
    let resolver = tower::service_fn(move |_: Name| {
        let addresses = [unresponsive, reachable].into_iter();
        ready(Ok::<_, !>(addresses))
    });
    let connector = super::configure_tcp(HttpConnector::new_with_resolver(resolver));
    let uri = format!("http://global.example:{}", reachable.port());
    let connected = timeout(
        super::CONNECT_TIMEOUT,
        connector.oneshot(uri.parse().unwrap()),
    )
    .await
    .expect("connect should not time out")
    .unwrap();
    assert_eq!(connected.into_inner().peer_addr().unwrap(), reachable);
    drop(backlog);
}
