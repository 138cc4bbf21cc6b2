use torii_api::resources::system_change::{copy, remove};
use torii_render::DataplaneFeatures;
use torii_resource::ResourceKey;
use torii_resource::kinds::{Mesh, MeshGateway};
use torii_runtime::clock;
use torii_testing::eventually;

use super::*;
use crate::proxies::expected;
use crate::proxies::instance_id::ProxyInstanceId;
use crate::testing::{TestZone, authenticated_proxy, gateway, id, resource, token};

fn idle_checkpoint(checkpoint: &str, stored: &str, local: Revision) -> EngineRequest {
    EngineRequest::Checkpoint(IdleCheckpoint {
        checkpoint: checkpoint.parse().unwrap(),
        stored: stored.parse().unwrap(),
        local_revision: local,
    })
}

/// Idle checkpoints are not always persisted. An older stored checkpoint must not close any
/// streams.
#[tokio::test]
async fn idle_checkpoint_applies_until_stored_checkpoint_changes() {
    let zone = TestZone::synced().await;
    write(&zone, &gateway("gw", "edge")).await;
    let snapshots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let instance = ProxyInstanceId::default();
    let reached = || {
        handle
            .progress()
            .borrow()
            .checkpoint
            .as_ref()
            .unwrap()
            .to_string()
    };

    engine.rebuild(&zone.store.view()).await;
    let stream = snapshots
        .open(&proxy, DataplaneFeatures::default(), &instance)
        .unwrap();
    let current = zone.store.view().revision();
    let ahead = current.next();
    engine
        .handle_requests(idle_checkpoint("cluster/1/8", "cluster/1/5", ahead))
        .await;
    assert_eq!(
        reached(),
        "cluster/1/5",
        "the engine has not reached that revision"
    );
    engine
        .handle_requests(idle_checkpoint("cluster/1/8", "cluster/1/5", current))
        .await;
    assert_eq!(reached(), "cluster/1/8");
    engine.index = Index::new("east");
    engine.rebuild(&zone.store.view()).await;
    assert_eq!(reached(), "cluster/1/8");
    assert!(
        stream.desired.has_changed().is_ok(),
        "the stream must stay open"
    );

    // An operator accepted a rolled-back global.
    zone.commit(Vec::new(), Some("cluster/1/3")).await;
    engine
        .handle_requests(idle_checkpoint("cluster/1/9", "cluster/1/5", current))
        .await;
    assert_eq!(reached(), "cluster/1/8", "overtaken");
    engine
        .handle_requests(idle_checkpoint("cluster/1/3", "cluster/1/3", current))
        .await;
    assert_eq!(reached(), "cluster/1/3");
    assert!(
        stream.desired.has_changed().is_err(),
        "the stream must close"
    );
    zone.shutdown().await;
}

/// An engine that falls far behind gets a snapshot, which does not list deletions.
#[tokio::test]
async fn rebuild_closes_stream_of_deleted_dataplane() {
    let zone = TestZone::synced().await;
    let snapshots = SnapshotCache::default();
    let (mut engine, _handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let instance = ProxyInstanceId::default();
    let stream = snapshots
        .open(&proxy, DataplaneFeatures::default(), &instance)
        .unwrap();
    assert!(stream.desired.has_changed().is_ok());
    engine.rebuild(&zone.store.view()).await;
    assert!(
        stream.desired.has_changed().is_err(),
        "the stream must close"
    );
    zone.shutdown().await;
}

/// Commits a YAML document to the store.
pub(super) async fn write(zone: &TestZone, yaml: &str) {
    let resource = resource(yaml);
    let stored = zone.store.view().get(&resource.key).cloned();
    let change = copy(resource, stored.as_deref()).unwrap();
    zone.commit(vec![change], None).await;
}

pub(super) fn engine(zone: &TestZone, snapshots: &SnapshotCache) -> (Engine, EngineHandle) {
    let certificates = ProxyCertificates::new(clock::now);
    let store = zone.store.clone();
    let endpoint_health = EndpointHealthTracker::default();
    Engine::new(
        "east",
        store,
        snapshots.clone(),
        certificates,
        endpoint_health,
    )
}

#[tokio::test]
async fn state_of_previous_group_is_dropped_when_gateway_tags_change() {
    let zone = TestZone::synced().await;
    let snapshots = SnapshotCache::default();
    let (mut engine, _handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let instance = ProxyInstanceId::default();
    for service in ["v1", "v2", "v3"] {
        write(&zone, &gateway("gw", service)).await;
        engine.rebuild(&zone.store.view()).await;
        let _stream = snapshots.open(&proxy, DataplaneFeatures::default(), &instance);
        engine.handle_request(EngineRequest::Render(id("gw"))).await;
        assert_eq!(engine.groups.count(), 1);
    }
    zone.shutdown().await;
}

/// Without its Mesh, a sidecar would accept plaintext requests from any client.
#[tokio::test]
async fn proxies_keep_config_when_mesh_is_deleted() {
    let zone = TestZone::synced().await;
    write(&zone, &gateway("gw", "edge")).await;
    let snapshots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let instance = ProxyInstanceId::default();
    let stream = snapshots
        .open(&proxy, DataplaneFeatures::default(), &instance)
        .unwrap();
    engine.rebuild(&zone.store.view()).await;
    let served = || stream.desired.borrow().clone().unwrap();
    let before = served();

    let mesh = ResourceKey::of::<Mesh>("", "default");
    let mesh = zone.store.view().get(&mesh).cloned().unwrap();
    zone.commit(vec![remove(&mesh)], None).await;
    engine.rebuild(&zone.store.view()).await;
    assert!(Arc::ptr_eq(&before, &served()));
    let problems = handle.status().borrow().problems.clone();
    let resource = problems[0].resource.as_ref().unwrap();
    assert_eq!((&*resource.kind, &*resource.name), ("Mesh", "default"));

    write(&zone, "{type: Mesh, name: default}").await;
    engine.rebuild(&zone.store.view()).await;
    assert!(!Arc::ptr_eq(&before, &served()));
    assert!(handle.status().borrow().problems.is_empty());
    zone.shutdown().await;
}

/// Errors of a disconnected gateway are not checked again until it reconnects.
#[tokio::test]
async fn errors_of_disconnected_gateway_are_dropped_on_change() {
    let zone = TestZone::synced().await;
    write(&zone, &gateway("gw", "edge")).await;
    let mesh_gateway = "{type: MeshGateway, name: gw, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 443, protocol: \
                   HTTPS, tls: {mode: TERMINATE, certificates: [{secret: nowhere}]}}]}}";
    write(&zone, mesh_gateway).await;
    let snapshots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let instance = ProxyInstanceId::default();
    let stream = snapshots
        .open(&proxy, DataplaneFeatures::default(), &instance)
        .unwrap();
    engine.rebuild(&zone.store.view()).await;
    let problems = || handle.status().borrow().problems.clone();
    let mentions = |text: &str| problems().iter().any(|item| item.reason.contains(text));
    assert!(mentions("nowhere"), "{:?}", problems());
    drop(stream);
    engine.handle_requests(EngineRequest::RefreshProblems).await;
    assert!(mentions("nowhere"), "nothing has changed");

    let mesh_gateway = ResourceKey::of::<MeshGateway>("default", "gw");
    let mesh_gateway = zone.store.view().get(&mesh_gateway).cloned().unwrap();
    zone.commit(vec![remove(&mesh_gateway)], None).await;
    engine.rebuild(&zone.store.view()).await;
    assert!(!mentions("nowhere"), "{:?}", problems());
    zone.shutdown().await;
}

#[tokio::test]
async fn queued_render_requests_are_batched() {
    let zone = TestZone::synced().await;
    let snapshots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &snapshots);
    let mut streams = Vec::new();
    for name in ["a", "b", "c"] {
        write(&zone, &gateway(name, "edge")).await;
        let proxy = authenticated_proxy(name, &token(name));
        let instance = ProxyInstanceId::default();
        streams.push((proxy, instance));
    }
    engine.rebuild(&zone.store.view()).await;
    let open = |(proxy, instance)| {
        snapshots
            .open(proxy, DataplaneFeatures::default(), instance)
            .unwrap()
    };
    let streams: Vec<_> = streams
        .iter()
        .map(|(item, instance)| open((item, instance)))
        .collect();
    for name in ["b", "c"] {
        handle.render(id(name));
    }
    engine.handle_requests(EngineRequest::Render(id("a"))).await;
    assert!(streams.iter().all(|item| item.desired.borrow().is_some()));
    zone.shutdown().await;
}

#[tokio::test]
async fn recovered_sidecar_is_expected_before_it_connects() {
    let zone = TestZone::synced().await;
    let yaml = "type: Dataplane\nmesh: default\nname: orders\nnetworking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: orders}}]}";
    write(&zone, yaml).await;
    zone.wait_for_engine().await;
    let status = zone.admission.engine.status();
    assert!(status.borrow().sidecars.is_empty());
    let fence = replica::fence_state(&zone.store.view()).unwrap().to_bytes();
    let metadata = [
        (
            replica::FENCE_STATE_KEY.to_owned(),
            Some(bytes::Bytes::from(fence)),
        ),
        (
            replica::registration_key(&id("orders")),
            Some(bytes::Bytes::from_static(b"1")),
        ),
    ];
    let proposal = torii_store::Proposal {
        changes: vec![copy(resource(&gateway("gw", "edge")), None).unwrap()],
        metadata: metadata.into(),
        ..torii_store::Proposal::default()
    };
    zone.store.propose(proposal).await.unwrap();
    zone.wait_for_engine().await;
    assert!(status.borrow().sidecars.contains(&id("orders")));
    zone.shutdown().await;
}

#[tokio::test]
async fn connected_sidecar_is_expected_after_restart_until_deleted() {
    let zone = TestZone::synced().await;
    let yaml = "{type: Dataplane, mesh: default, name: orders, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: {kuma.io/service: orders}}]}}";
    write(&zone, yaml).await;
    write(&zone, &yaml.replace("orders", "never-connected")).await;
    let snapshots = SnapshotCache::default();
    let (mut first, handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("orders", &token("orders"));
    let stream = snapshots.open(
        &proxy,
        DataplaneFeatures::default(),
        &ProxyInstanceId::default(),
    );
    first.rebuild(&zone.store.view()).await;
    drop(stream);
    let recorder = tokio::spawn(expected::run(zone.store.clone(), handle.status()));
    let records = || replica::expected(&zone.store.view()).count();
    eventually("the proxy is recorded", async || records() == 1).await;

    let (mut restarted, _handle) = engine(&zone, &SnapshotCache::default());
    restarted.rebuild(&zone.store.view()).await;
    let orders = std::collections::BTreeSet::from([id("orders")]);
    assert_eq!(restarted.status.borrow().sidecars, orders);

    let stored = zone.store.view().get(&id("orders").key()).cloned().unwrap();
    zone.commit(vec![remove(&stored)], None).await;
    first.rebuild(&zone.store.view()).await;
    eventually("the record is removed", async || records() == 0).await;
    recorder.abort();
    zone.shutdown().await;
}
