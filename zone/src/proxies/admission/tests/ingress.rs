//! ZoneIngresses, and what they say that their zone has.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use tonic::Code;

use torii_mesh::ProxyId;
use torii_proto::envoy::google::protobuf::{Value, value::Kind};
use torii_runtime::clock;

use super::{APPLICATION, Call, admit, apply_text, brings, call, stops};
use crate::cross_zone::ingress::AdvertisedServices;
use crate::engine::Engine;
use crate::engine::snapshot_cache::SnapshotCache;
use crate::health::endpoint_health::EndpointHealthTracker;
use crate::pki::certificates::ProxyCertificates;
use crate::proxies::grace_period::{INGRESS_EXCUSED, RETURN};
use crate::testing::{TestZone, gateway, token, zone_token};

const INGRESS: &str = "{type: ZoneIngress, name: in, networking: {address: 127.0.0.1, port: 10001, advertisedAddress: \
    192.0.2.1, advertisedPort: 10001}}";

/// A call of the ingress `in`, with the ZoneIngress that it brings.
fn ingress_call(token: &str) -> Call {
    let mut call = call("in", Some(token), Some(INGRESS));
    call.first.node_id = ".in".to_owned();
    let sort = Value {
        kind: Some(Kind::StringValue("ingress".to_owned())),
    };
    let metadata = call.first.metadata.as_mut().unwrap();
    metadata
        .fields
        .insert("dataplane.proxyType".to_owned(), sort);
    call
}

/// Services that the ingress `in` says its zone has, each with the number of its instances; none without that ingress.
fn said(zone: &TestZone) -> Option<Vec<(String, u32)>> {
    let view = zone.store.view();
    let stored = view.get(&ProxyId::ingress("in").key())?;
    let spec = stored.decode::<torii_resource::kinds::ZoneIngress>();
    let services = spec.unwrap().available_services.into_iter();
    let services = services.map(|one| (one.tags["kuma.io/service"].clone(), one.instances));
    Some(services.collect())
}

/// Waits until it says so.
async fn says(zone: &TestZone, service: &str, instances: u32) {
    let expected = [(service.to_owned(), instances)];
    zone.until(|| said(zone).is_some_and(|said| said == expected))
        .await;
}

/// Lets time pass at once. The clock runs on afterwards, for the store works on threads of its own.
async fn pass(time: Duration) {
    tokio::time::pause();
    tokio::time::advance(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn an_ingress_needs_a_token_of_its_zone_for_ingresses() {
    let zone = TestZone::following().await;
    for (what, token, expected) in [
        (
            "for egresses",
            zone_token("east", "egress"),
            Some(Code::Unauthenticated),
        ),
        (
            "of another zone",
            zone_token("west", "ingress"),
            Some(Code::Unauthenticated),
        ),
        ("a data plane's", token("in"), Some(Code::Unauthenticated)),
        ("its own", zone_token("east", "ingress"), None),
    ] {
        let admitted = admit(&zone, &ingress_call(&token)).await;
        assert_eq!(admitted.err(), expected, "{what}");
    }
    let call = call(
        "gw",
        Some(&zone_token("east", "ingress")),
        Some(&gateway("gw", "edge")),
    );
    assert_eq!(admit(&zone, &call).await.err(), Some(Code::Unauthenticated));
    zone.end().await;
}

#[tokio::test]
async fn an_ingress_says_what_its_zone_has_until_it_is_lost_or_stopped() {
    let zone = TestZone::following().await;
    let said = || said(&zone);
    let application = [("app".to_owned(), 1)];
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let stays = admit(&zone, &call).await.unwrap();
    let call = ingress_call(&zone_token("east", "ingress"));
    let stream = admit(&zone, &call).await.unwrap();
    zone.until(|| said().is_some_and(|said| said == application))
        .await;

    drop(stream);
    zone.until(|| said().is_some_and(|said| said.is_empty()))
        .await;
    let stream = admit(&zone, &call).await.unwrap();
    zone.until(|| said().is_some_and(|said| said == application))
        .await;

    stops(&zone, stays);
    zone.until(|| said().is_some_and(|said| said.is_empty()))
        .await;
    stops(&zone, stream);
    zone.until(|| said().is_none()).await;
    zone.end().await;
}

/// Resources that people wrote stay, but nobody may be led to a proxy that is not there.
#[tokio::test]
async fn an_ingress_that_people_wrote_says_nothing_when_its_proxy_has_gone() {
    let zone = TestZone::following().await;
    apply_text(&zone, INGRESS).await;
    let services = || {
        let view = zone.store.view();
        let stored = view.get(&ProxyId::ingress("in").key()).unwrap();
        let spec = stored.decode::<torii_resource::kinds::ZoneIngress>();
        spec.unwrap().available_services.len()
    };
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let _stays = admit(&zone, &call).await.unwrap();
    let call = ingress_call(&zone_token("east", "ingress"));
    let stream = admit(&zone, &call).await.unwrap();
    zone.until(|| services() == 1).await;
    stops(&zone, stream);
    zone.until(|| services() == 0).await;
    zone.end().await;
}

/// At first it is rather the zone that is cut off (decision 063). That excuse was renewed for ever.
#[tokio::test]
async fn a_zone_whose_proxies_have_all_died_is_not_offered_to_others_for_ever() {
    let zone = TestZone::following().await;
    let application = call("app", Some(&token("app")), Some(APPLICATION));
    let ingress = ingress_call(&zone_token("east", "ingress"));
    let streams = [
        admit(&zone, &application).await.unwrap(),
        admit(&zone, &ingress).await.unwrap(),
    ];
    says(&zone, "app", 1).await;

    drop(streams);
    let absences = &zone.door.absences;
    zone.until(|| absences.next().is_some()).await;
    pass(2 * RETURN).await;
    zone.until(|| absences.next().is_some()).await;
    assert_eq!(absences.overdue(|_| false).proxies, [], "both are excused");
    assert_eq!(said(&zone).unwrap().len(), 1);

    pass(INGRESS_EXCUSED).await;
    zone.until(|| said(&zone).is_some_and(|said| said.is_empty()))
        .await;
    // The application is still in use: whoever is back first finds the others.
    let _back = admit(&zone, &ingress).await.unwrap();
    says(&zone, "app", 1).await;
    zone.end().await;
}

/// A gateway has no inbounds that could be taken out of use: only its mark changes, which makes no batch, and the engine never heard of it.
#[tokio::test]
async fn a_gateway_that_is_open_to_all_meshes_is_not_offered_while_it_is_lost() {
    const OPEN: &str = "{type: MeshGateway, name: open, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: \
        9080, protocol: HTTP, crossMesh: true}]}}";
    let zone = TestZone::following().await;
    apply_text(&zone, OPEN).await;
    let call = ingress_call(&zone_token("east", "ingress"));
    let _ingress = admit(&zone, &call).await.unwrap();
    let _stays = brings(&zone, "a", &token("a"), "edge").await.unwrap();
    let stream = brings(&zone, "b", &token("b"), "edge").await.unwrap();
    says(&zone, "edge", 2).await;
    drop(stream);
    says(&zone, "edge", 1).await;

    // An engine that starts now has not seen it go.
    let (offer, stop) = (AdvertisedServices::default(), CancellationToken::new());
    let (engine, _handle) = Engine::new(
        "east",
        zone.store.clone(),
        SnapshotCache::default(),
        ProxyCertificates::new(clock::now),
        EndpointHealthTracker::default(),
    );
    tokio::spawn(engine.with_offer(offer.clone()).run(stop.clone()));
    zone.until(|| offer.services().is_some()).await;
    assert_eq!(offer.services().unwrap()[0].instances, 1);
    stop.cancel();

    let _back = brings(&zone, "b", &token("b"), "edge").await.unwrap();
    says(&zone, "edge", 2).await;
    zone.end().await;
}
