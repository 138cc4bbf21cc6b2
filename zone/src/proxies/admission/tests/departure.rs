//! Fate of a Dataplane when its proxy goes.

use std::sync::Arc;
use std::time::Duration;

use tonic::Code;

use torii_ads::{DisconnectReason, ProxyEvent, ProxyProgress};
use torii_reconcile::Reconciler as _;
use torii_render::DataplaneFeatures;
use torii_runtime::clock;

use super::{APPLICATION, admit, apply, brings, call, stops, stored};
use crate::engine::snapshot_cache::SnapshotCache;
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::inventory::ProxyInventory;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::storage::replica::registration;
use crate::testing::{TestZone, expired, id, proven, token};

#[tokio::test]
async fn a_dataplane_that_a_proxy_brought_goes_with_its_last_stream() {
    let zone = TestZone::following().await;
    let one = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let two = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert!(zone.store.view().mark(&registration(&id("gw"))).is_some());
    stops(&zone, one);
    zone.farewell("gw").await;
    assert!(stored(&zone, "gw").is_some(), "another stream is there");
    let key = two.key.clone();
    stops(&zone, two);
    zone.until(|| stored(&zone, "gw").is_none()).await;
    zone.until(|| zone.door.reports.get(&key).is_none()).await;
    assert!(zone.store.view().mark(&registration(&id("gw"))).is_none());
    zone.end().await;
}

#[tokio::test]
async fn a_proxy_that_is_lost_is_missed_until_it_is_back_or_its_dataplane_is_deleted() {
    let zone = TestZone::following().await;
    let census = || {
        ProxyInventory::new(
            zone.door.engine.picture(),
            zone.door.slots.clone(),
            zone.door.reports.clone(),
        )
    };
    let reason = |census: &ProxyInventory| {
        let mut reports = census.since(0).reports.into_iter();
        let report = reports.find(|report| report.id == id("gw").to_string());
        report.map(|report| (report.connected, report.reason))
    };
    let _other = brings(&zone, "other", &token("other"), "edge").await;
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let reporter = zone.door.reports.open(stream.key.clone(), String::new());
    reporter.ends(DisconnectReason::Lost("cut".to_owned()));
    drop((reporter, stream));
    zone.farewell("gw").await;
    zone.settled().await;
    let lost = Some((false, "its connection was lost: cut".to_owned()));
    assert_eq!(reason(&census()), lost);

    let refused = brings(&zone, "gw", &expired("gw"), "edge").await;
    assert_eq!(refused.err(), Some(Code::Unauthenticated));
    let (_, why) = reason(&census()).unwrap();
    assert!(why.contains("expired"), "{why}");

    // The operator's word that it is gone for good.
    let gone = torii_api::resources::system_change::remove(&stored(&zone, "gw").unwrap());
    zone.commit(vec![gone], None).await;
    zone.settled().await;
    assert_eq!(reason(&census()), None);
    zone.end().await;
}

#[tokio::test]
async fn the_zone_is_at_rest_when_no_proxy_that_is_there_has_anything_on_its_way() {
    let zone = TestZone::following().await;
    let door = &zone.door;
    let census = ProxyInventory::new(
        door.engine.picture(),
        door.slots.clone(),
        door.reports.clone(),
    );
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let reporter = door.reports.open(stream.key.clone(), String::new());
    let progress = ProxyProgress {
        pending: true,
        ..ProxyProgress::default()
    };
    reporter.report(ProxyEvent::Standing(progress));
    zone.settled().await;
    let mut at_rest = std::pin::pin!(census.at_rest());
    assert!(futures::poll!(&mut at_rest).is_pending());
    drop(reporter);
    assert!(futures::poll!(&mut at_rest).is_ready());
    drop(stream);
    zone.end().await;
}

#[tokio::test]
async fn nobody_is_sent_to_an_application_whose_proxy_is_lost() {
    let zone = TestZone::following().await;
    let ready = || {
        let stored = stored(&zone, "app").unwrap();
        let spec = stored.decode::<torii_resource::kinds::Dataplane>().unwrap();
        spec.networking.unwrap().inbound[0].state == 0
    };
    let _other = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let stream = admit(&zone, &call).await.unwrap();
    assert!(ready());
    drop(stream);
    zone.until(|| !ready()).await;
    let again = crate::proxies::unready::missed(&zone.store.view(), &id("app"));
    assert!(again.is_none(), "it is missed once");
    let _back = admit(&zone, &call).await.unwrap();
    assert!(ready());
    zone.end().await;
}

/// The proxies serve on, and so does whoever sends to them: only the way between them and their zone is cut.
#[tokio::test]
async fn applications_stay_in_use_when_most_proxies_are_lost_at_once() {
    let zone = TestZone::following().await;
    let mut streams = Vec::new();
    for name in ["a", "b", "c"] {
        let text = APPLICATION.replace("name: app", &format!("name: {name}"));
        let call = call(name, Some(&token(name)), Some(&text));
        streams.push(admit(&zone, &call).await.unwrap());
    }
    // What would be done if only these were here, and the others had gone just now.
    let wish = |here: &[&str]| {
        let (absences, slots) = (DisconnectTracker::default(), SnapshotCache::default());
        let process = ProxyInstanceId::default();
        let open = |name| {
            slots.open(
                &proven(name, &token(name)),
                DataplaneFeatures::default(),
                &process,
            )
        };
        let held: Vec<_> = here.iter().map(|name| open(name).unwrap()).collect();
        for name in ["a", "b", "c"] {
            absences.begin(id(name), Duration::ZERO);
        }
        let keeper = DeregistrationReconciler {
            absences,
            slots,
            reports: zone.door.reports.clone(),
            engine: zone.door.engine.clone(),
        };
        let wish = keeper.wish(&zone.store.view(), clock::now());
        drop(held);
        wish.proposal.changes.len()
    };
    assert_eq!([wish(&["a", "b"]), wish(&["a"]), wish(&[])], [1, 0, 0]);
    for stream in streams {
        stops(&zone, stream);
    }
    zone.end().await;
}

#[tokio::test]
async fn a_dataplane_that_somebody_wrote_stays_when_its_proxy_goes() {
    let zone = TestZone::following().await;
    apply(&zone, "gw", "edge").await;
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    stops(&zone, stream);
    zone.farewell("gw").await;
    assert!(stored(&zone, "gw").is_some());
    zone.end().await;
}

#[tokio::test]
async fn proxies_that_come_and_go_at_once_always_have_their_dataplane_while_they_are_there() {
    let zone = Arc::new(TestZone::following().await);
    let other = brings(&zone, "other", &token("other"), "edge").await;
    for _ in 0..20 {
        let leaving = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
        let coming = {
            let zone = Arc::clone(&zone);
            tokio::spawn(async move { brings(&zone, "gw", &token("gw"), "edge").await.unwrap() })
        };
        // With a grace of nothing, its end and the other's beginning meet.
        drop(leaving);
        let there = coming.await.unwrap();
        zone.farewell("gw").await;
        assert!(stored(&zone, "gw").is_some());
        drop(there);
    }
    drop(other);
    Arc::into_inner(zone).unwrap().end().await;
}

#[tokio::test]
async fn a_zone_that_stops_keeps_the_dataplanes_of_its_proxies() {
    let mut zone = TestZone::following().await;
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    // The same zone as it would be if nobody had asked it to stop.
    let stopping = std::mem::replace(&mut zone.door.shutdown, torii_runtime::Shutdown::new());
    let control = brings(&zone, "x", &token("x"), "edge").await.unwrap();
    stopping.stop(torii_runtime::ShutdownReason::Asked("a test".to_owned()));
    drop(stream);
    stops(&zone, control);
    zone.until(|| stored(&zone, "x").is_none()).await;
    assert!(stored(&zone, "gw").is_some());
    zone.end().await;
}

#[tokio::test]
async fn a_proxy_that_says_goodbye_is_gone_at_once() {
    let mut zone = TestZone::following().await;
    zone.door.grace = Duration::from_secs(3600);
    let stream = brings(&zone, "gw", &token("gw"), "edge").await.unwrap();
    stream.left.cancel();
    stops(&zone, stream);
    zone.until(|| stored(&zone, "gw").is_none()).await;
    zone.end().await;
}
