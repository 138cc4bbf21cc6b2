//! Tests of a zone whose store refuses writes or lets them hang.

use std::time::Duration;

use tonic::Code;

use torii_ads::ProxyStream;
use torii_api::resources::system_change::{copy, create, create_secret};
use torii_auth::mesh_ca;
use torii_index::ProxyConnection;
use torii_render::TypeUrl;
use torii_resource::ResourceKey;
use torii_runtime::clock;
use torii_store::Proposal;
use torii_store::sim::simulated::SimHost;
use torii_testing::eventually;

use super::{APPLICATION, admit, apply, call, register, stop_gracefully, stored};
use crate::proxies::unready;
use crate::storage::replica;
use crate::testing::{TestZone, gateway, id, resource, service_token, token};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

async fn fill_disk(zone: &TestZone, host: &SimHost) {
    host.set_low_space(true);
    eventually("the disk is full", async || {
        !zone.store.disk().borrow().can_write()
    })
    .await;
}

async fn wait_for_config(stream: &ProxyStream) {
    eventually("the proxy is configured", async || {
        stream.desired.borrow().is_some()
    })
    .await;
}

async fn enable_mtls(zone: &TestZone) {
    let mesh = resource(
        "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}",
    );
    let before = zone.store.view().get(&mesh.key).cloned();
    let mut changes = vec![copy(mesh, before.as_deref()).unwrap()];
    let ca = mesh_ca::generate("default", 2048, YEAR, clock::now()).unwrap();
    let key = |name: &str| ResourceKey::new("Secret", "default", name);
    changes.push(create_secret(
        key("default.ca-builtin-cert-ca"),
        &ca.certificate_pem,
    ));
    changes.push(create_secret(key("default.ca-builtin-key-ca"), &ca.key_pem));
    zone.commit(changes, None).await;
}

#[tokio::test]
async fn new_proxy_gets_certificate_on_full_disk_and_is_stored_later() {
    let host = SimHost::new(1);
    let zone = TestZone::on_host(&host).await;
    enable_mtls(&zone).await;
    fill_disk(&zone, &host).await;
    let stream = admit(&zone, &call("app", Some(&token("app")), Some(APPLICATION)))
        .await
        .unwrap();
    wait_for_config(&stream).await;
    let config = stream.desired.borrow().clone().unwrap();
    assert!(
        config
            .snapshot
            .get(TypeUrl::Secret, "identity_cert:secret:default")
            .is_some()
    );
    assert!(stored(&zone, "app").is_none());

    host.set_low_space(false);
    eventually("the write is committed", async || {
        zone.admission.engine.overlay.get(&id("app")).is_none()
    })
    .await;
    zone.wait_for_engine().await;
    assert!(stored(&zone, "app").is_some());
    assert_eq!(replica::registered(&zone.store.view()).count(), 1);
    assert!(
        stream.desired.has_changed().is_ok(),
        "the stream must stay open"
    );
    zone.shutdown().await;
}

#[tokio::test]
async fn new_proxy_is_configured_while_writes_hang() {
    let host = SimHost::new(1);
    let zone = TestZone::on_host(&host).await;
    host.set_sync_latency(YEAR);
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    wait_for_config(&stream).await;
    assert!(stored(&zone, "gw").is_none());
}

#[tokio::test]
async fn names_keep_their_owners_on_full_disk() {
    let host = SimHost::new(1);
    let zone = TestZone::on_host(&host).await;
    apply(&zone, "stored", "edge").await;
    zone.set_constraints("restrictions: [{tags: {kuma.io/service: old}}]")
        .await;
    fill_disk(&zone, &host).await;
    let owner = service_token("edge");
    let stream = register(&zone, "pending", &owner, "edge").await.unwrap();
    for name in ["stored", "pending"] {
        let other = register(&zone, name, &service_token("other"), "other").await;
        assert_eq!(other.err(), Some(Code::Unauthenticated), "{name}");
    }
    let moved = gateway("pending", "edge").replace("127.0.0.1", "127.0.0.2");
    let duplicate = admit(&zone, &call("pending", Some(&owner), Some(&moved))).await;
    assert_eq!(duplicate.err(), Some(Code::AlreadyExists));
    let excluded = register(&zone, "new", &service_token("old"), "old").await;
    assert_eq!(excluded.err(), Some(Code::InvalidArgument));

    stop_gracefully(&zone, stream);
    assert!(zone.admission.view().get(&id("pending").key()).is_none());
    zone.shutdown().await;
}

#[tokio::test]
async fn committed_dataplane_wins_over_pending_one() {
    let zone = TestZone::synced().await;
    let overlay = &zone.admission.engine.overlay;
    let proposal = Proposal {
        changes: vec![create(resource(&gateway("gw", "edge")))],
        ..Proposal::default()
    };
    let write = overlay
        .insert(&id("gw"), &overlay.view(), proposal)
        .unwrap();
    let stream = admit(&zone, &call("gw", Some(&service_token("edge")), None))
        .await
        .unwrap();
    apply(&zone, "gw", "other").await;
    zone.wait_for_engine().await;
    assert!(
        stream.desired.has_changed().is_err(),
        "the stream must close"
    );
    assert_eq!(
        overlay.view().get(&id("gw").key()).cloned(),
        stored(&zone, "gw")
    );
    assert!(zone.store.propose(write.proposal.clone()).await.is_err());
    zone.shutdown().await;
}

#[tokio::test]
async fn proxy_that_is_marked_lost_late_reconnects_on_full_disk() {
    let host = SimHost::new(1);
    let zone = TestZone::on_host(&host).await;
    let first = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let lost = unready::mark_lost(&zone.store.view(), &id("gw")).unwrap();
    zone.store.propose(lost).await.unwrap();
    zone.wait_for_engine().await;
    assert!(
        first.desired.has_changed().is_err(),
        "the stream must close"
    );
    drop(first);

    fill_disk(&zone, &host).await;
    let second = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    wait_for_config(&second).await;
    let served = zone.admission.view().get(&id("gw").key()).cloned().unwrap();
    assert_eq!(
        ProxyConnection::of(&served.labels),
        ProxyConnection::Connected
    );
    zone.shutdown().await;
}
