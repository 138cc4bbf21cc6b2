use std::net::IpAddr;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use torii_api_types::status::ZoneKind;
use torii_cluster::dial::Dialer;
use torii_cluster::init::init;
use torii_cluster::node_dir::{ClusterMember, NodeDir};
use torii_cluster::peers::{members, server_tls};
use torii_runtime::{ServeOptions, bind, serve_tls};
use torii_status_proto::status::v1::ZoneReport;
use torii_status_proto::status::v1::status_peer_server::StatusPeerServer;
use torii_store::Member as Peer;

use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

fn cluster(addresses: &[&str]) -> Vec<NodeDir> {
    let out = tempfile::tempdir().unwrap();
    let members: Vec<_> = addresses
        .iter()
        .enumerate()
        .map(|(index, address)| ClusterMember {
            name: format!("n{}", index + 1),
            address: address.parse::<IpAddr>().unwrap(),
        })
        .collect();
    init(out.path(), &members, torii_runtime::clock::now()).unwrap();
    let node_dirs = members
        .iter()
        .map(|member| NodeDir::read(&out.path().join(&member.name)));
    node_dirs.map(Result::unwrap).collect()
}

#[test]
fn peer_addresses_use_peer_port() {
    let node_dirs = cluster(&["127.0.0.1", "::1"]);
    let addresses: Vec<_> = members(&node_dirs[0])
        .into_iter()
        .map(|member| member.address)
        .collect();
    assert_eq!(addresses, ["127.0.0.1:5686", "[::1]:5686"]);
}

fn dialer(node_dir: &NodeDir) -> Dialer {
    Dialer::new(
        &node_dir.trust_store().unwrap(),
        &node_dir.certificate().unwrap(),
    )
    .unwrap()
}

/// Serves a node's status service and returns its peer address.
async fn serve(node_dir: &NodeDir, shared: &SharedStatus, stop: &CancellationToken) -> Peer {
    let listener = bind("127.0.0.1:0".parse().unwrap(), "tests", "--none")
        .await
        .unwrap();
    let address = listener.local_addr().unwrap();
    let router = Routes::new(StatusPeerServer::new(shared.clone()))
        .prepare()
        .into_axum_router();
    let tls = server_tls(
        &node_dir.trust_store().unwrap(),
        &node_dir.certificate().unwrap(),
    )
    .unwrap();
    let serving = serve_tls(
        listener,
        tls,
        router,
        stop.clone(),
        ServeOptions::new("test"),
    );
    tokio::spawn(serving);
    Peer::new(&node_dir.cluster.name, &address.to_string())
}

async fn wait_until(shared: &SharedStatus, mut condition: impl FnMut(&SharedStatus) -> bool) {
    let mut changes = shared.subscribe();
    let waiting = async {
        while !condition(shared) {
            changes.changed().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waiting)
        .await
        .expect("timed out waiting for the condition");
}

#[tokio::test]
async fn node_receives_peer_zone_status_over_mtls_until_peer_stops() {
    torii_auth::tls::install_provider();
    let node_dirs = cluster(&["127.0.0.1", "127.0.0.2"]);
    let stop = CancellationToken::new();
    let publisher = SharedStatus::new("n1", stop.clone());
    let subscriber = SharedStatus::new("n2", CancellationToken::new());
    let peer = serve(&node_dirs[0], &publisher, &stop).await;
    let subscription = tokio::spawn(subscriber.clone().watch_peer(peer, dialer(&node_dirs[1])));

    let connection = Connection {
        number: 1,
        kind: ZoneKind::Torii,
        ..Connection::default()
    };
    publisher.record_connect("east", connection);
    let revision = |shared: &SharedStatus| shared.zones(["east"].into_iter())[0].revision;
    for expected in [3, 4] {
        let report = ZoneReport {
            revision: expected,
            ..ZoneReport::default()
        };
        publisher.apply_report("east", report);
        wait_until(&subscriber, |subscriber| revision(subscriber) == expected).await;
    }
    assert_eq!(subscriber.is_peer_connected("n1"), Some(true));
    stop.cancel();
    wait_until(&subscriber, |subscriber| {
        subscriber.is_peer_connected("n1") == Some(false)
    })
    .await;
    assert_eq!(
        subscriber.zones(["east"].into_iter())[0].connected,
        None,
        "the state must become unknown"
    );
    subscription.abort();
}

#[tokio::test]
async fn node_of_another_cluster_receives_no_status() {
    torii_auth::tls::install_provider();
    let local_cluster = cluster(&["127.0.0.1"]);
    let other_cluster = cluster(&["127.0.0.1"]);
    let stop = CancellationToken::new();
    let publisher = SharedStatus::new("n1", stop.clone());
    let peer = serve(&local_cluster[0], &publisher, &stop).await;
    let subscriber = SharedStatus::new("n2", CancellationToken::new());
    let subscription = tokio::spawn(
        subscriber
            .clone()
            .watch_peer(peer, dialer(&other_cluster[0])),
    );
    wait_until(&subscriber, |subscriber| {
        subscriber.is_peer_connected("n1") == Some(false)
    })
    .await;
    subscription.abort();
    stop.cancel();
}
