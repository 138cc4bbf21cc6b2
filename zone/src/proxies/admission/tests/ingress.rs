//! Tests of ZoneIngress admission and `availableServices`.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tonic::Code;

use torii_index::{ProxyConnection, ProxyId};
use torii_proto::envoy::google::protobuf::{Value, value::Kind};
use torii_resource::meta::label;
use torii_runtime::clock;
use torii_testing::eventually;

use super::{APPLICATION, Call, admit, apply_text, call, register, revoke, stop_gracefully};
use crate::cross_zone::ingress::AdvertisedServices;
use crate::engine::Engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::pki::certificates::ProxyCertificates;
use crate::proxies::grace_period::{MAX_INGRESS_GRACE_PERIOD, RECONNECT_WINDOW};
use crate::testing::{TestZone, gateway, token, zone_token};

const INGRESS: &str = "{type: ZoneIngress, name: in, networking: {address: 127.0.0.1, port: 10001, advertisedAddress: \
    192.0.2.1, advertisedPort: 10001}}";

/// Builds a request of the ingress `in` that submits its ZoneIngress.
fn ingress_call(token: &str) -> Call {
    let mut call = call("in", Some(token), Some(INGRESS));
    call.first.node_id = ".in".to_owned();
    let proxy_type = Value {
        kind: Some(Kind::StringValue("ingress".to_owned())),
    };
    let metadata = call.first.metadata.as_mut().unwrap();
    metadata
        .fields
        .insert("dataplane.proxyType".to_owned(), proxy_type);
    call
}

/// Returns the services that the ingress `in` advertises, with instance counts, or `None` if it
/// does not exist.
fn advertised(zone: &TestZone) -> Option<Vec<(String, u32)>> {
    let view = zone.store.view();
    let stored = view.get(&ProxyId::ingress("in").key())?;
    let spec = stored.decode::<torii_resource::kinds::ZoneIngress>();
    let services = spec
        .unwrap()
        .available_services
        .into_iter()
        .map(|service| (service.tags["kuma.io/service"].clone(), service.instances));
    Some(services.collect())
}

/// Waits until the ingress advertises exactly this service.
async fn wait_for_advertised(zone: &TestZone, service: &str, instances: u32) {
    let expected = [(service.to_owned(), instances)];
    eventually("the service is advertised", async || {
        advertised(zone).is_some_and(|services| services == expected)
    })
    .await;
}

async fn wait_for_connection(zone: &TestZone, expected: ProxyConnection) {
    eventually("the ingress has the label", async || {
        let view = zone.store.view();
        let stored = view.get(&ProxyId::ingress("in").key()).unwrap();
        ProxyConnection::of(&stored.labels) == expected
    })
    .await;
}

/// Advances the clock, then resumes it because the store runs on its own threads.
async fn advance_clock(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn ingress_requires_zone_token_with_ingress_scope() {
    let zone = TestZone::synced().await;
    for (case, token, expected) in [
        (
            "egress token",
            zone_token("east", "egress"),
            Some(Code::Unauthenticated),
        ),
        (
            "token for another zone",
            zone_token("west", "ingress"),
            Some(Code::Unauthenticated),
        ),
        ("dataplane token", token("in"), Some(Code::Unauthenticated)),
        ("ingress token", zone_token("east", "ingress"), None),
    ] {
        let admitted = admit(&zone, &ingress_call(&token)).await;
        assert_eq!(admitted.err(), expected, "{case}");
    }
    let call = call(
        "gw",
        Some(&zone_token("east", "ingress")),
        Some(&gateway("gw", "edge")),
    );
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::Unauthenticated));
    zone.shutdown().await;
}

#[tokio::test]
async fn ingress_advertises_services_until_stopped_or_revoked() {
    let zone = TestZone::synced().await;
    let current = || advertised(&zone);
    let application = [("app".to_owned(), 1)];
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let sidecar = admit(&zone, &call).await.unwrap();
    let call = ingress_call(&zone_token("east", "ingress"));
    let stream = admit(&zone, &call).await.unwrap();
    eventually("the service is advertised", async || {
        current().is_some_and(|services| services == application)
    })
    .await;

    drop(stream);
    wait_for_connection(&zone, ProxyConnection::Lost).await;
    assert_eq!(current().unwrap(), application);
    let stream = admit(&zone, &call).await.unwrap();
    wait_for_connection(&zone, ProxyConnection::Connected).await;

    revoke(&zone, stream);
    eventually("no service is advertised", async || {
        current().is_some_and(|services| services.is_empty())
    })
    .await;
    let stream = admit(&zone, &call).await.unwrap();
    eventually("the service is advertised", async || {
        current().is_some_and(|services| services == application)
    })
    .await;

    stop_gracefully(&zone, sidecar);
    eventually("no service is advertised", async || {
        current().is_some_and(|services| services.is_empty())
    })
    .await;
    stop_gracefully(&zone, stream);
    eventually("the ingress is deleted", async || current().is_none()).await;
    zone.shutdown().await;
}

/// An operator-created resource is kept, but traffic must not be routed to a stopped proxy.
#[tokio::test]
async fn operator_created_ingress_advertises_nothing_after_proxy_stops() {
    let zone = TestZone::synced().await;
    apply_text(&zone, INGRESS).await;
    let services = || {
        let view = zone.store.view();
        let stored = view.get(&ProxyId::ingress("in").key()).unwrap();
        let spec = stored.decode::<torii_resource::kinds::ZoneIngress>();
        spec.unwrap().available_services.len()
    };
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let _connected = admit(&zone, &call).await.unwrap();
    let call = ingress_call(&zone_token("east", "ingress"));
    let stream = admit(&zone, &call).await.unwrap();
    eventually("the service is advertised", async || services() == 1).await;
    stop_gracefully(&zone, stream);
    eventually("no service is advertised", async || services() == 0).await;
    let is_labeled = || {
        let view = zone.store.view();
        let stored = view.get(&ProxyId::ingress("in").key()).unwrap();
        stored.label(label::DISCONNECTED).is_some()
    };
    assert!(is_labeled());
    let _reconnected = admit(&zone, &call).await.unwrap();
    eventually("the ingress is restored", async || {
        services() == 1 && !is_labeled()
    })
    .await;
    zone.shutdown().await;
}

/// A mass disconnect extends the grace period (decision 009). Regression test: it used to be
/// extended forever.
#[tokio::test]
async fn extended_grace_period_of_ingress_is_bounded() {
    let zone = TestZone::synced().await;
    let application = call("app", Some(&token("app")), Some(APPLICATION));
    let ingress = ingress_call(&zone_token("east", "ingress"));
    let streams = [
        admit(&zone, &application).await.unwrap(),
        admit(&zone, &ingress).await.unwrap(),
    ];
    wait_for_advertised(&zone, "app", 1).await;

    drop(streams);
    let disconnects = &zone.admission.disconnects;
    eventually("a grace period starts", async || {
        disconnects.next_expiry().is_some()
    })
    .await;
    advance_clock(2 * RECONNECT_WINDOW).await;
    eventually("a grace period remains", async || {
        disconnects.next_expiry().is_some()
    })
    .await;
    assert_eq!(
        disconnects.take_expired(|_| false).proxies,
        [],
        "both grace periods are extended"
    );
    assert_eq!(advertised(&zone).unwrap().len(), 1);

    advance_clock(MAX_INGRESS_GRACE_PERIOD).await;
    wait_for_connection(&zone, ProxyConnection::Lost).await;
    wait_for_advertised(&zone, "app", 1).await;
    zone.shutdown().await;
}

/// Regression test. A gateway has no inbounds to mark not ready, so only its metadata changes. That
/// produces no watch event, and the engine used to miss it.
#[tokio::test]
async fn revoked_cross_mesh_gateway_is_not_advertised() {
    const CROSS_MESH_GATEWAY: &str = "{type: MeshGateway, name: open, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: \
        9080, protocol: HTTP, crossMesh: true}]}}";
    let zone = TestZone::synced().await;
    apply_text(&zone, CROSS_MESH_GATEWAY).await;
    let call = ingress_call(&zone_token("east", "ingress"));
    let _ingress = admit(&zone, &call).await.unwrap();
    let _connected = register(&zone, "a", &token("a"), "edge").await.unwrap();
    let stream = register(&zone, "b", &token("b"), "edge").await.unwrap();
    wait_for_advertised(&zone, "edge", 2).await;
    drop(stream);
    eventually("the lost gateway has its own entry", async || {
        advertised(&zone).is_some_and(|services| services.len() == 2)
    })
    .await;
    let stream = register(&zone, "b", &token("b"), "edge").await.unwrap();
    wait_for_advertised(&zone, "edge", 2).await;
    revoke(&zone, stream);
    wait_for_advertised(&zone, "edge", 1).await;

    // A new engine has not observed the disconnect.
    let advertised_services = AdvertisedServices::default();
    let stop = CancellationToken::new();
    let (engine, _handle) = Engine::new(
        "east",
        zone.store.clone(),
        SnapshotCache::default(),
        ProxyCertificates::new(clock::now),
        EndpointHealthTracker::default(),
    );
    tokio::spawn(
        engine
            .with_advertised_services(advertised_services.clone())
            .run(stop.clone()),
    );
    eventually("the services are computed", async || {
        advertised_services.services().is_some()
    })
    .await;
    assert_eq!(advertised_services.services().unwrap()[0].instances, 1);
    stop.cancel();

    let _reconnected = register(&zone, "b", &token("b"), "edge").await.unwrap();
    wait_for_advertised(&zone, "edge", 2).await;
    zone.shutdown().await;
}
