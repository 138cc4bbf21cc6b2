//! Tests with several zones: the limit on initial syncs, and the filters on shared entries.

use std::time::Duration;

use torii_api::resources::system_change::{create, create_secret, remove};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_resource::kinds::{Mesh, Secret, Timeout, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind, Resource, ResourceKey};

use super::fixture::{Downstream, Fixture, Upstream};
use crate::zones::sync_limit::SyncLimits;

const NEVER: Duration = Duration::from_secs(3600);

fn resource<K: Kind>(mesh: &str, name: &str, labels: &[(&str, &str)]) -> Resource {
    let mut resource = Resource::new::<K>(mesh, name, &K::Spec::default());
    resource.labels.extend(labels.iter().copied());
    resource
}

/// Receives and acknowledges a response. Returns its names, with `-` before removed ones.
async fn receive(zone: &mut Downstream) -> Vec<String> {
    let response = zone.next().await.unwrap();
    zone.reply(&response, None).await;
    let removed = response.removed_resources.iter();
    let names = response.resources.into_iter().map(|resource| resource.name);
    names.chain(removed.map(|key| format!("-{key}"))).collect()
}

async fn wait_until_connected(fixture: &Fixture, zone: &str) {
    let shared = &fixture.zones.shared;
    let is_connected = |(): &()| {
        shared
            .zones([zone].into_iter())
            .into_iter()
            .any(|reported| reported.name == zone && reported.connected == Some(true))
    };
    shared.subscribe().wait_for(is_connected).await.unwrap();
}

#[tokio::test]
async fn initial_sync_waits_for_slot_while_synced_zone_gets_changes() {
    let fixture = Fixture::with_limits(SyncLimits::new(1, NEVER)).await;
    let mut synced = Downstream::open_zone(&fixture, "synced", "Mesh").await;
    receive(&mut synced).await;
    let mut slow = Downstream::open_zone(&fixture, "slow", "Mesh").await;
    let unacknowledged = slow.next().await.unwrap();
    let mut waiting = Downstream::open_zone(&fixture, "waiting", "Mesh").await;
    wait_until_connected(&fixture, "waiting").await;

    for name in ["a", "b"] {
        let mesh = resource::<Mesh>("", name, &[]);
        fixture.commit(vec![create(mesh)]).await;
        assert_eq!(receive(&mut synced).await, [format!("{name}.")]);
    }
    slow.reply(&unacknowledged, None).await;
    // Without the limit, the first response would have preceded the changes.
    assert_eq!(waiting.next().await.unwrap().resources.len(), 2);

    // A zone that disconnects also releases its slot.
    let mut last = Downstream::open_zone(&fixture, "last", "Mesh").await;
    drop(waiting);
    assert_eq!(receive(&mut last).await, ["a.", "b."]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn stalled_zone_loses_slot_and_keeps_stream() {
    let fixture = Fixture::with_limits(SyncLimits::new(1, Duration::from_millis(20))).await;
    let mut stalled = Downstream::open_zone(&fixture, "stalled", "Mesh").await;
    let unacknowledged = stalled.next().await.unwrap();
    let mut next = Downstream::open_zone(&fixture, "next", "Mesh").await;
    receive(&mut next).await;

    stalled.reply(&unacknowledged, None).await;
    let mesh = resource::<Mesh>("", "a", &[]);
    fixture.commit(vec![create(mesh)]).await;
    assert_eq!(receive(&mut stalled).await, ["a."]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn upload_holds_slot_until_dataplanes_arrive() {
    let fixture = Fixture::with_limits(SyncLimits::new(1, NEVER)).await;
    let slots = &fixture.zones.sync_limits.from_zone.slots;
    let upstream = Upstream::open(&fixture).await;
    assert_eq!(slots.available_permits(), 0);
    let dataplanes = DeltaDiscoveryResponse {
        type_url: "Dataplane".to_owned(),
        nonce: "1".to_owned(),
        ..DeltaDiscoveryResponse::default()
    };
    upstream.responses.send(dataplanes).await.unwrap();
    let released = tokio::time::timeout(Duration::from_secs(30), slots.acquire());
    drop(released.await.unwrap().unwrap());
    fixture.shutdown().await;
}

/// A change makes each stream adopt the shared entries, which include those of the other zone.
#[tokio::test]
async fn filters_apply_to_snapshot_changes_and_repeated_snapshot() {
    for kind in ["Timeout", "Secret"] {
        let fixture = Fixture::new().await;
        let make = |mesh: &str, name: &str| match kind {
            "Secret" => create_secret(ResourceKey::of::<Secret>(mesh, name), "key"),
            _ => create(resource::<Timeout>(mesh, name, &[])),
        };
        let initial = vec![
            create(resource::<Mesh>("", "private", &[(label::ZONES, "east")])),
            create(resource::<Mesh>("", "all", &[(label::ZONES, "east,west")])),
            make("private", "first"),
        ];
        fixture.commit(initial).await;
        let mut east = Downstream::open_zone(&fixture, "east", kind).await;
        let mut west = Downstream::open_zone(&fixture, "west", kind).await;
        assert_eq!(receive(&mut east).await, ["first.private"]);
        assert!(receive(&mut west).await.is_empty());

        let changes = vec![make("private", "second"), make("all", "both")];
        fixture.commit(changes).await;
        assert_eq!(receive(&mut east).await, ["both.all", "second.private"]);
        assert_eq!(receive(&mut west).await, ["both.all"]);
        west.resubscribe(kind).await;
        assert_eq!(receive(&mut west).await, ["both.all"]);

        let view = fixture.zones.store.view();
        let removals = view.list(kind).map(|resource| remove(resource));
        fixture.commit(removals.collect()).await;
        assert_eq!(receive(&mut east).await.len(), 3);
        assert_eq!(receive(&mut west).await, ["-both.all"]);
        fixture.shutdown().await;
    }
}

#[tokio::test]
async fn secret_that_zone_does_not_need_is_withheld_after_change() {
    let fixture = Fixture::new().await;
    let secret = |mesh, name| create_secret(ResourceKey::of::<Secret>(mesh, name), "key");
    let initial = vec![
        create(resource::<Mesh>("", "placed", &[(label::ZONES, "east")])),
        create(resource::<Mesh>("", "unplaced", &[])),
        secret("unplaced", "first"),
    ];
    fixture.commit(initial).await;
    let mut east = Downstream::open_zone(&fixture, "east", "Secret").await;
    assert!(receive(&mut east).await.is_empty());
    let changes = vec![secret("unplaced", "second"), secret("placed", "needed")];
    fixture.commit(changes).await;
    assert_eq!(receive(&mut east).await, ["needed.placed"]);
    east.resubscribe("Secret").await;
    assert_eq!(receive(&mut east).await, ["needed.placed"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_receives_ingresses_of_other_zones_only() {
    let fixture = Fixture::new().await;
    let ingresses = |number: u8| {
        let ingresses = ["east", "west"].map(|zone| {
            let labels = [(label::ORIGIN, "zone"), (label::ZONE, zone)];
            let name = format!("{zone}-{number}");
            create(resource::<ZoneIngress>("", &name, &labels))
        });
        fixture.commit(ingresses.into())
    };
    let assert_from_west = |names: Vec<String>, count| {
        assert_eq!(names.len(), count, "{names:?}");
        assert!(names.iter().all(|name| name.starts_with("west-")));
    };
    ingresses(1).await;
    let mut east = Downstream::open_zone(&fixture, "east", "ZoneIngress").await;
    assert_from_west(receive(&mut east).await, 1);
    ingresses(2).await;
    assert_from_west(receive(&mut east).await, 1);
    east.resubscribe("ZoneIngress").await;
    assert_from_west(receive(&mut east).await, 2);
    fixture.shutdown().await;
}
