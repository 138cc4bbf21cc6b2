use torii_api::resources::system_change::{copy, remove};
use torii_render::DataplaneFeatures;
use torii_resource::ResourceKey;
use torii_resource::kinds::{Mesh, MeshGateway};
use torii_runtime::clock;

use super::*;
use crate::proxies::instance_id::ProxyInstanceId;
use crate::testing::{TestZone, gateway, id, proven, resource, token};

fn marked(mark: &str, stored: &str, local: Revision) -> EngineRequest {
    EngineRequest::Followed(IdleCheckpoint {
        mark: mark.parse().unwrap(),
        stored: stored.parse().unwrap(),
        local,
    })
}

/// Progress is not stored each time: what the store says is older then, and nobody loses his streams for it.
#[tokio::test]
async fn the_newest_mark_counts_until_the_store_has_another() {
    let zone = TestZone::following().await;
    write(&zone, &gateway("gw", "edge")).await;
    let slots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &slots);
    let (proxy, process) = (proven("gw", &token("gw")), ProxyInstanceId::default());
    let reached = || {
        handle
            .generated()
            .borrow()
            .mark
            .as_ref()
            .unwrap()
            .to_string()
    };

    engine.replace(&zone.store.view()).await;
    let stream = slots
        .open(&proxy, DataplaneFeatures::default(), &process)
        .unwrap();
    let here = zone.store.view().revision();
    let ahead = here.next();
    engine
        .wish(marked("cluster/1/8", "cluster/1/5", ahead))
        .await;
    assert_eq!(reached(), "cluster/1/5", "the engine has not got there");
    engine
        .wish(marked("cluster/1/8", "cluster/1/5", here))
        .await;
    assert_eq!(reached(), "cluster/1/8");
    engine.index = Index::new("east");
    engine.replace(&zone.store.view()).await;
    assert_eq!(reached(), "cluster/1/8");
    assert!(stream.desired.has_changed().is_ok(), "it was ended");

    // Another global's state, which an operator has accepted.
    zone.commit(Vec::new(), Some("cluster/1/3")).await;
    engine
        .wish(marked("cluster/1/9", "cluster/1/5", here))
        .await;
    assert_eq!(reached(), "cluster/1/8", "overtaken");
    engine
        .wish(marked("cluster/1/3", "cluster/1/3", here))
        .await;
    assert_eq!(reached(), "cluster/1/3");
    assert!(stream.desired.has_changed().is_err(), "it goes on");
    zone.end().await;
}

/// An engine that is far behind is told what there is, not what there was.
#[tokio::test]
async fn a_proxy_whose_dataplane_was_deleted_unseen_connects_again() {
    let zone = TestZone::following().await;
    let slots = SnapshotCache::default();
    let (mut engine, _handle) = engine(&zone, &slots);
    let (proxy, process) = (proven("gw", &token("gw")), ProxyInstanceId::default());
    let stream = slots
        .open(&proxy, DataplaneFeatures::default(), &process)
        .unwrap();
    assert!(stream.desired.has_changed().is_ok());
    engine.replace(&zone.store.view()).await;
    assert!(stream.desired.has_changed().is_err(), "it goes on");
    zone.end().await;
}

/// Writes a document; the next view has it.
async fn write(zone: &TestZone, yaml: &str) {
    let resource = resource(yaml);
    let stored = zone.store.view().get(&resource.key).cloned();
    let change = copy(resource, stored.as_deref()).unwrap();
    zone.commit(vec![change], None).await;
}

fn engine(zone: &TestZone, slots: &SnapshotCache) -> (Engine, EngineHandle) {
    let certificates = ProxyCertificates::new(clock::now);
    let (store, backends) = (zone.store.clone(), EndpointHealthTracker::default());
    Engine::new("east", store, slots.clone(), certificates, backends)
}

/// Without its Mesh an application would take requests of anybody, in plain text.
#[tokio::test]
async fn proxies_whose_mesh_vanishes_keep_what_they_have() {
    let zone = TestZone::following().await;
    write(&zone, &gateway("gw", "edge")).await;
    let slots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &slots);
    let (proxy, process) = (proven("gw", &token("gw")), ProxyInstanceId::default());
    let stream = slots
        .open(&proxy, DataplaneFeatures::default(), &process)
        .unwrap();
    engine.replace(&zone.store.view()).await;
    let served = || stream.desired.borrow().clone().unwrap();
    let before = served();

    let mesh = ResourceKey::of::<Mesh>("", "default");
    let mesh = zone.store.view().get(&mesh).cloned().unwrap();
    zone.commit(vec![remove(&mesh)], None).await;
    engine.replace(&zone.store.view()).await;
    assert!(Arc::ptr_eq(&before, &served()));
    let told = handle.picture().borrow().problems.clone();
    assert_eq!((&*told[0].kind, &*told[0].name), ("Mesh", "default"));

    write(&zone, "{type: Mesh, name: default}").await;
    engine.replace(&zone.store.view()).await;
    assert!(!Arc::ptr_eq(&before, &served()));
    assert!(handle.picture().borrow().problems.is_empty());
    zone.end().await;
}

/// Nobody looks whether it is still so: its configuration is made when it is back.
#[tokio::test]
async fn what_was_wrong_with_a_gateway_that_is_away_is_forgotten_when_it_may_be_right() {
    let zone = TestZone::following().await;
    write(&zone, &gateway("gw", "edge")).await;
    let listens = "{type: MeshGateway, name: gw, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 443, protocol: \
                   HTTPS, tls: {mode: TERMINATE, certificates: [{secret: nowhere}]}}]}}";
    write(&zone, listens).await;
    let slots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &slots);
    let (proxy, process) = (proven("gw", &token("gw")), ProxyInstanceId::default());
    let stream = slots
        .open(&proxy, DataplaneFeatures::default(), &process)
        .unwrap();
    engine.replace(&zone.store.view()).await;
    let problems = || handle.picture().borrow().problems.clone();
    let named = |text: &str| problems().iter().any(|one| one.reason.contains(text));
    assert!(named("nowhere"), "{:?}", problems());
    drop(stream);
    engine.wish(EngineRequest::Problems).await;
    assert!(named("nowhere"), "nothing has changed");

    let listens = ResourceKey::of::<MeshGateway>("default", "gw");
    let listens = zone.store.view().get(&listens).cloned().unwrap();
    zone.commit(vec![remove(&listens)], None).await;
    engine.replace(&zone.store.view()).await;
    assert!(!named("nowhere"), "{:?}", problems());
    zone.end().await;
}

#[tokio::test]
async fn proxies_that_come_back_together_are_served_together() {
    let zone = TestZone::following().await;
    let slots = SnapshotCache::default();
    let (mut engine, handle) = engine(&zone, &slots);
    let mut streams = Vec::new();
    for name in ["a", "b", "c"] {
        write(&zone, &gateway(name, "edge")).await;
        let (proxy, process) = (proven(name, &token(name)), ProxyInstanceId::default());
        streams.push((proxy, process));
    }
    engine.replace(&zone.store.view()).await;
    let open = |(proxy, process)| {
        slots
            .open(proxy, DataplaneFeatures::default(), process)
            .unwrap()
    };
    let streams: Vec<_> = streams
        .iter()
        .map(|(one, other)| open((one, other)))
        .collect();
    for name in ["b", "c"] {
        handle.render(id(name));
    }
    engine.wish(EngineRequest::Render(id("a"))).await;
    assert!(streams.iter().all(|one| one.desired.borrow().is_some()));
    zone.end().await;
}
