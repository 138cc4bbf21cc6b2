use torii_api::resources::system_change::{create, remove};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, Mesh, Timeout, Zone};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};
use torii_testing::eventually;

use super::fixture::{Downstream, Fixture, Upstream};
use crate::zones::hold::{HoldState, state};
use crate::zones::sync_limit::SyncLimits;
use crate::zones::{adopt, kuma_settings, kuma_support};

fn hold_state(fixture: &Fixture) -> Option<HoldState> {
    state(&fixture.zones.store.view(), "east")
}

fn fence_reason(fixture: &Fixture) -> String {
    let mut zones = fixture.zones.shared.all_zones(&fixture.zones.store.view());
    zones.remove(0).fence_reason
}

async fn create_mesh(fixture: &Fixture, name: &str) {
    let mesh = Resource::new::<Mesh>("", name, &kuma::Mesh::default());
    fixture.commit(vec![create(mesh)]).await;
}

#[tokio::test]
async fn zone_with_proxies_receives_nothing_until_adopted() {
    let fixture = Fixture::new().await;
    let mut downstream = Downstream::open_unknown_kuma(&fixture, "Mesh").await;
    downstream.resubscribe("MeshTrafficPermission").await;
    Upstream::open(&fixture).await.send_proxies(&["web"]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Held));
    assert!(fence_reason(&fixture).contains("adopt-zone east"));
    // Losing its proxies does not release the zone.
    Upstream::open(&fixture).await.send_proxies(&[]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Held));

    create_mesh(&fixture, "imported").await;
    let store = &fixture.zones.store;
    adopt(store, "east", "user:jo").await.unwrap();
    let first = downstream.next().await.unwrap();
    let names: Vec<_> = first
        .resources
        .iter()
        .map(|resource| &resource.name)
        .collect();
    assert_eq!(names, ["imported."], "a response preceded the adoption");
    // The permissions are replaced now, and not by whichever is written first.
    downstream.reply(&first, None).await;
    let permissions = downstream.next().await.unwrap();
    assert_eq!(permissions.type_url, "MeshTrafficPermission");
    assert!(permissions.resources.is_empty());

    assert_eq!(fence_reason(&fixture), "");
    assert_eq!(store.view().audit().records().last().unwrap().by, "user:jo");
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_without_proxies_is_released_and_stays_released() {
    let fixture = Fixture::new().await;
    let mut upstream = Upstream::open(&fixture).await;
    assert!(fence_reason(&fixture).contains("not yet reported"));
    let mut downstream = Downstream::open_unknown_kuma(&fixture, "Mesh").await;
    upstream.send_proxies(&[]).await;
    assert_eq!(downstream.next().await.unwrap().type_url, "Mesh");
    Upstream::open(&fixture).await.send_proxies(&["web"]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Attached));
    fixture.shutdown().await;
}

/// A zone with the memory store restarts without proxies, although its Envoys keep running.
#[tokio::test]
async fn zone_without_proxies_waits_while_global_has_only_defaults() {
    let mesh = Resource::new::<Mesh>("", "default", &kuma::Mesh::default());
    let fixture = Fixture::with_first_start(SyncLimits::default(), vec![create(mesh)]).await;
    let mut downstream = Downstream::open_unknown_kuma(&fixture, "Mesh").await;
    let mut upstream = Upstream::open(&fixture).await;
    upstream.send_proxies(&[]).await;
    assert!(fence_reason(&fixture).contains("first-start defaults"));
    create_mesh(&fixture, "imported").await;
    assert_eq!(downstream.next().await.unwrap().resources.len(), 2);
    assert_eq!(fence_reason(&fixture), "");
    fixture.shutdown().await;
}

#[tokio::test]
async fn zone_from_before_upgrade_is_held_only_after_its_zone_is_deleted() {
    let fixture = Fixture::new().await;
    let mut proxy = Resource::new::<Dataplane>("default", "web", &kuma::Dataplane::default());
    proxy
        .labels
        .extend([(label::ORIGIN, "zone"), (label::ZONE, "east")]);
    fixture.commit(vec![create(proxy)]).await;
    Upstream::open(&fixture).await.send_proxies(&["web"]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Attached));

    let mut upstream = Upstream::open(&fixture).await;
    let view = fixture.zones.store.view();
    let zone = view.get(&ResourceKey::of::<Zone>("", "east")).unwrap();
    fixture.commit(vec![remove(zone)]).await;
    upstream.closed().await;
    Upstream::open(&fixture).await.send_proxies(&["web"]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Held));
    fixture.shutdown().await;
}

/// An export can contain Zones.
#[tokio::test]
async fn imported_zone_resource_does_not_prevent_hold() {
    let fixture = Fixture::new().await;
    let spec = torii_proto::kuma::system::v1alpha1::Zone::default();
    let zone = Resource::new::<Zone>("", "east", &spec);
    fixture.commit(vec![create(zone)]).await;
    Upstream::open(&fixture).await.send_proxies(&["web"]).await;
    assert_eq!(hold_state(&fixture), Some(HoldState::Held));
    fixture.shutdown().await;
}

#[tokio::test]
async fn nack_names_resource_without_hash_suffix() {
    let fixture = Fixture::new().await;
    let timeout = Resource::new::<Timeout>("default", "slow", &kuma::Timeout::default());
    let hashed = torii_resource::name::hashed("default", "slow", &[]);
    let other = Resource::new::<Timeout>("default", "other", &kuma::Timeout::default());
    fixture.commit(vec![create(timeout), create(other)]).await;
    let rejected = torii_kds::sender::RejectedResponse {
        type_name: torii_resource::KindName::new("Timeout"),
        message: "conf: must be set".to_owned(),
        keys: vec![torii_kds::WireKey::new("default", &hashed)],
    };
    let described = crate::zones::rejection::describe(&fixture.zones.store.view(), &rejected);
    assert_eq!(described, "Timeout default/slow: conf: must be set");
    fixture.shutdown().await;
}

#[tokio::test]
async fn unreadable_settings_replace_earlier_ones() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    for (config, is_known) in [("{}", true), ("{", false), ("{}", true), ("", false)] {
        kuma_settings::record(store, "east", config).await.unwrap();
        assert_eq!(kuma_settings(&store.view(), "east").is_some(), is_known);
    }
    fixture.shutdown().await;
}

#[tokio::test]
async fn resource_whose_kind_a_kuma_zone_lacks_is_reported() {
    let fixture = Fixture::new().await;
    create_mesh(&fixture, "default").await;
    let timeout = Resource::new::<Timeout>("default", "slow", &kuma::Timeout::default());
    fixture.commit(vec![create(timeout.clone())]).await;
    let mut downstream = Downstream::open_unknown_kuma(&fixture, "Mesh").await;
    Upstream::open(&fixture).await.send_proxies(&[]).await;
    let is_reported = || {
        let view = fixture.zones.store.view();
        let problems = kuma_support::problems(&view, &fixture.zones.shared.all_zones(&view)[0]);
        problems
            .iter()
            .any(|problem| problem.is_about(&timeout.key))
    };
    for expected in [true, false] {
        if !expected {
            downstream.resubscribe("Timeout").await;
        }
        let acknowledge = async {
            loop {
                let response = downstream.next().await.unwrap();
                downstream.reply(&response, None).await;
            }
        };
        let check = async || (is_reported() == expected).then_some(());
        tokio::select! {
            () = acknowledge => {}
            () = eventually("the report follows the subscription", check) => {}
        }
    }
    fixture.shutdown().await;
}
