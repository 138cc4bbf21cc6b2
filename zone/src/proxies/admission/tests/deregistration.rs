//! Tests of what happens to a Dataplane when its proxy disconnects.

use std::sync::Arc;
use std::time::Duration;

use tonic::Code;

use torii_ads::{DisconnectReason, ProxyEvent, ProxyProgress};
use torii_index::ProxyConnection;
use torii_reconcile::Reconciler as _;
use torii_render::DataplaneFeatures;
use torii_runtime::clock;
use torii_testing::eventually;

use super::{APPLICATION, admit, apply, call, register, revoke, stop_gracefully, stored};
use crate::engine::snapshot_cache::SnapshotCache;
use crate::proxies::grace_period::DisconnectTracker;
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::inventory::ProxyInventory;
use crate::reconcilers::deregistration::DeregistrationReconciler;
use crate::storage::replica::{is_unready, registration_key};
use crate::testing::{TestZone, authenticated_proxy, expired_token, id, token};

#[tokio::test]
async fn self_registered_dataplane_is_deleted_with_last_stream() {
    let zone = TestZone::synced().await;
    let first = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let second = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    assert!(
        zone.store
            .view()
            .metadata_value(&registration_key(&id("gw")))
            .is_some()
    );
    stop_gracefully(&zone, first);
    zone.wait_for_deregistration("gw").await;
    assert!(
        stored(&zone, "gw").is_some(),
        "another stream is still open"
    );
    let key = second.key.clone();
    stop_gracefully(&zone, second);
    eventually("the Dataplane is deleted", async || {
        stored(&zone, "gw").is_none()
    })
    .await;
    eventually("the status is removed", async || {
        zone.admission.status_table.get(&key).is_none()
    })
    .await;
    assert!(
        zone.store
            .view()
            .metadata_value(&registration_key(&id("gw")))
            .is_none()
    );
    zone.shutdown().await;
}

#[tokio::test]
async fn stopped_proxy_that_can_start_from_disk_is_kept_without_traffic() {
    let zone = TestZone::synced().await;
    let application = call("app", Some(&token("app")), Some(APPLICATION));
    let stream = admit(&zone, &application).await.unwrap();
    let reporter = zone
        .admission
        .status_table
        .open(stream.key.clone(), String::new());
    reporter.set_agent(String::new(), true);
    reporter.set_disconnect_reason(DisconnectReason::Stopped);
    drop((reporter, stream));
    zone.wait_for_deregistration("app").await;
    assert!(is_unready(&zone.store.view(), &id("app")));
    assert!(stored(&zone, "app").is_some());
    let _restarted = admit(&zone, &application).await.unwrap();
    assert!(!is_unready(&zone.store.view(), &id("app")));
    zone.shutdown().await;
}

#[tokio::test]
async fn lost_proxy_is_reported_until_dataplane_is_deleted() {
    let zone = TestZone::synced().await;
    let inventory = || {
        ProxyInventory::new(
            zone.admission.engine.overlay.clone(),
            zone.admission.engine.status(),
            zone.admission.snapshots.clone(),
            zone.admission.status_table.clone(),
            crate::pki::certificates::ProxyCertificates::new(clock::now),
        )
    };
    let reason = |inventory: &ProxyInventory| {
        let report = inventory
            .since(0)
            .reports
            .into_iter()
            .find(|report| report.id == id("gw").to_string());
        report.map(|report| (report.connected, report.reason))
    };
    let _other = register(&zone, "other", &token("other"), "edge").await;
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let reporter = zone
        .admission
        .status_table
        .open(stream.key.clone(), String::new());
    reporter.set_disconnect_reason(DisconnectReason::Lost("cut".to_owned()));
    drop((reporter, stream));
    zone.wait_for_deregistration("gw").await;
    zone.wait_for_engine().await;
    let lost = Some((false, "connection lost: cut".to_owned()));
    assert_eq!(reason(&inventory()), lost);

    let rejected = register(&zone, "gw", &expired_token("gw"), "edge").await;
    assert_eq!(rejected.err(), Some(Code::Unauthenticated));
    let (_, message) = reason(&inventory()).unwrap();
    assert!(message.contains("expired"), "{message}");

    // Deleting the Dataplane confirms that the proxy will not return.
    let delete = torii_api::resources::system_change::remove(&stored(&zone, "gw").unwrap());
    zone.commit(vec![delete], None).await;
    zone.wait_for_engine().await;
    assert_eq!(reason(&inventory()), None);
    zone.shutdown().await;
}

#[tokio::test]
async fn zone_is_idle_when_no_connected_proxy_has_pending_config() {
    let zone = TestZone::synced().await;
    let admission = &zone.admission;
    let inventory = ProxyInventory::new(
        zone.admission.engine.overlay.clone(),
        admission.engine.status(),
        admission.snapshots.clone(),
        admission.status_table.clone(),
        crate::pki::certificates::ProxyCertificates::new(clock::now),
    );
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let reporter = admission
        .status_table
        .open(stream.key.clone(), String::new());
    let progress = ProxyProgress {
        pending: true,
        ..ProxyProgress::default()
    };
    reporter.report(ProxyEvent::Progress(progress));
    zone.wait_for_engine().await;
    let mut idle = std::pin::pin!(inventory.wait_until_idle());
    assert!(futures::poll!(&mut idle).is_pending());
    drop(reporter);
    assert!(futures::poll!(&mut idle).is_ready());
    drop(stream);
    zone.shutdown().await;
}

#[tokio::test]
async fn inbounds_stay_ready_after_lost_connection_but_not_after_revocation() {
    let zone = TestZone::synced().await;
    let ready = || {
        let stored = stored(&zone, "app").unwrap();
        let spec = stored.decode::<torii_resource::kinds::Dataplane>().unwrap();
        spec.networking.unwrap().inbound[0].state == 0
    };
    let _other = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    let call = call("app", Some(&token("app")), Some(APPLICATION));
    let stream = admit(&zone, &call).await.unwrap();
    let connection = || ProxyConnection::of(&stored(&zone, "app").unwrap().labels);
    drop(stream);
    eventually("the proxy is lost", async || {
        connection() == ProxyConnection::Lost
    })
    .await;
    assert!(ready());
    let stream = admit(&zone, &call).await.unwrap();
    assert_eq!(connection(), ProxyConnection::Connected);

    revoke(&zone, stream);
    eventually("the inbound is not ready", async || !ready()).await;
    let again = crate::proxies::unready::mark_unready(&zone.store.view(), &id("app"));
    assert!(
        again.is_none(),
        "an unready Dataplane must not be updated again"
    );
    let _reconnected = admit(&zone, &call).await.unwrap();
    assert!(ready());
    zone.shutdown().await;
}

/// Only the connection to the control plane is lost. The proxies and their clients keep working.
#[tokio::test]
async fn inbounds_stay_ready_on_mass_disconnect() {
    let zone = TestZone::synced().await;
    let mut streams = Vec::new();
    for name in ["a", "b", "c"] {
        let text = APPLICATION.replace("name: app", &format!("name: {name}"));
        let call = call(name, Some(&token(name)), Some(&text));
        streams.push(admit(&zone, &call).await.unwrap());
    }
    // Counts the planned changes if only the given proxies are connected and the others have just
    // disconnected.
    let planned_changes = |connected: &[&str]| {
        let disconnects = DisconnectTracker::default();
        let snapshots = SnapshotCache::default();
        let instance = ProxyInstanceId::default();
        let open = |name| {
            snapshots.open(
                &authenticated_proxy(name, &token(name)),
                DataplaneFeatures::default(),
                &instance,
            )
        };
        let watches: Vec<_> = connected.iter().map(|name| open(name).unwrap()).collect();
        for name in ["a", "b", "c"] {
            disconnects.begin(id(name), Duration::ZERO);
        }
        let reconciler = DeregistrationReconciler {
            disconnects,
            snapshots,
            status_table: zone.admission.status_table.clone(),
            engine: zone.admission.engine.clone(),
        };
        let plan = reconciler.reconcile(&zone.store.view(), clock::now());
        drop(watches);
        plan.proposal.changes.len()
    };
    assert_eq!(
        [
            planned_changes(&["a", "b"]),
            planned_changes(&["a"]),
            planned_changes(&[])
        ],
        [1, 0, 0]
    );
    for stream in streams {
        stop_gracefully(&zone, stream);
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn operator_created_dataplane_is_kept_when_proxy_stops() {
    let zone = TestZone::synced().await;
    apply(&zone, "gw", "edge").await;
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    stop_gracefully(&zone, stream);
    zone.wait_for_deregistration("gw").await;
    assert!(stored(&zone, "gw").is_some());
    zone.shutdown().await;
}

#[tokio::test]
async fn dataplane_survives_race_of_disconnect_and_reconnect() {
    let zone = Arc::new(TestZone::synced().await);
    let other = register(&zone, "other", &token("other"), "edge").await;
    for _ in 0..20 {
        let old_stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
        let reconnect = {
            let zone = Arc::clone(&zone);
            tokio::spawn(async move { register(&zone, "gw", &token("gw"), "edge").await.unwrap() })
        };
        // With a zero grace period, the disconnect races with the reconnect.
        drop(old_stream);
        let new_stream = reconnect.await.unwrap();
        zone.wait_for_deregistration("gw").await;
        assert!(stored(&zone, "gw").is_some());
        drop(new_stream);
    }
    drop(other);
    Arc::into_inner(zone).unwrap().shutdown().await;
}

#[tokio::test]
async fn zone_shutdown_keeps_dataplanes() {
    let mut zone = TestZone::synced().await;
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    // Swap in a shutdown handle that is never triggered, for the control proxy.
    let stopping = std::mem::replace(&mut zone.admission.shutdown, torii_runtime::Shutdown::new());
    let control = register(&zone, "x", &token("x"), "edge").await.unwrap();
    stopping.stop(torii_runtime::ShutdownReason::Requested(
        "a test".to_owned(),
    ));
    drop(stream);
    stop_gracefully(&zone, control);
    eventually("the Dataplane is deleted", async || {
        stored(&zone, "x").is_none()
    })
    .await;
    assert!(stored(&zone, "gw").is_some());
    zone.shutdown().await;
}

#[tokio::test]
async fn graceful_shutdown_deregisters_immediately() {
    let mut zone = TestZone::synced().await;
    zone.admission.grace_period = Duration::from_secs(3600);
    let stream = register(&zone, "gw", &token("gw"), "edge").await.unwrap();
    stream.client_closed.cancel();
    stop_gracefully(&zone, stream);
    eventually("the Dataplane is deleted", async || {
        stored(&zone, "gw").is_none()
    })
    .await;
    zone.shutdown().await;
}
