use std::sync::Arc;

use torii_ads::DesiredConfig;
use torii_render::{DataplaneFeatures, PerProxyRenderer, XdsSnapshot};
use torii_resource::Revision;

use super::{SnapshotCache, SnapshotWatch, StreamAuthorization};
use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::testing::{TestZone, gateway, id, proven, token, token_of_service};

fn desired(revision: u64) -> DesiredConfig {
    DesiredConfig {
        revision: Revision(revision),
        parts: Arc::new(XdsSnapshot::default()),
    }
}

fn open(slots: &SnapshotCache, name: &str) -> SnapshotWatch {
    open_as(
        slots,
        &proven(name, &token(name)),
        DataplaneFeatures::default(),
    )
}

fn open_as(
    slots: &SnapshotCache,
    proxy: &AuthenticatedProxy,
    program: DataplaneFeatures,
) -> SnapshotWatch {
    let process = ProxyInstanceId::default();
    slots.open(proxy, program, &process).unwrap()
}

/// Why it has ended, if it has.
fn ended(entitlement: &mut StreamAuthorization) -> Option<ProxyAuthError> {
    futures::FutureExt::now_or_never(entitlement.ended())
}

#[test]
fn a_slot_lives_as_long_as_a_stream_holds_it() {
    let slots = SnapshotCache::default();
    let first = open(&slots, "a").hold;
    let SnapshotWatch {
        desired: receiver,
        hold: second,
        ..
    } = open(&slots, "a");
    slots.publish(&id("a"), desired(3), PerProxyRenderer::default());
    assert_eq!(receiver.borrow().as_ref().unwrap().revision, Revision(3));
    drop(first);
    assert!(slots.wanted(&id("a")));
    drop(second);
    assert!(!slots.wanted(&id("a")));
    slots.publish(&id("a"), desired(4), PerProxyRenderer::default());
    assert_eq!(slots.published(&id("a")), None);
}

#[test]
fn what_was_published_is_told_once() {
    let slots = SnapshotCache::default();
    let _opened = open(&slots, "a");
    let other = open(&slots, "b");
    for revision in 1..3 {
        slots.publish(&id("a"), desired(revision), PerProxyRenderer::default());
    }
    slots.publish(&id("b"), desired(1), PerProxyRenderer::default());
    slots.publish(&id("nobody"), desired(1), PerProxyRenderer::default());
    slots.note([&id("c")]);
    drop(other);
    assert_eq!(slots.take_news(), [id("a"), id("b"), id("c")].into());
    assert_eq!(slots.take_news(), [].into());
}

#[test]
fn a_second_stream_of_a_proxy_does_not_lead_the_logs_of_the_first_away() {
    let slots = SnapshotCache::default();
    let pipe = |path: &str| DataplaneFeatures {
        log_pipe: Some(Arc::from(path)),
        ..DataplaneFeatures::default()
    };
    let there = || slots.take(&id("a")).unwrap().program;
    let proxy = proven("a", &token("a"));
    let first = open_as(&slots, &proxy, pipe("/1"));
    let without = open_as(&slots, &proxy, DataplaneFeatures::default());
    assert_eq!(there(), pipe("/1"));
    assert!(!without.hold.leave());
    let next = open_as(&slots, &proxy, pipe("/2"));
    assert_eq!(there(), pipe("/1"));
    assert!(
        first.hold.leave(),
        "its successor needs another configuration"
    );
    assert_eq!(there(), pipe("/2"));
    assert!(!next.hold.leave() && !slots.wanted(&id("a")));
}

#[test]
fn who_takes_anothers_place_gets_nothing_that_was_made_for_nobody() {
    let slots = SnapshotCache::default();
    let first = open(&slots, "a");
    slots.give_way(&id("a"));
    // The first stream has not ended yet, so what changes is still rendered.
    slots.publish(&id("a"), desired(2), PerProxyRenderer::default());
    let second = open(&slots, "a");
    assert!(
        second.desired.borrow().is_none(),
        "it asks for its own then"
    );
    drop(first);
    slots.publish(&id("a"), desired(3), PerProxyRenderer::default());
    assert!(second.desired.borrow().is_some());
}

#[test]
fn a_stream_ends_when_its_proxys_dataplane_becomes_one_that_its_token_does_not_fit() {
    let slots = SnapshotCache::default();
    let mut named = open(&slots, "a");
    let of_service = proven("a", &token_of_service("edge"));
    let mut beside = slots.entitle(&of_service);
    let mut of_service = open_as(&slots, &of_service, DataplaneFeatures::default());
    let dataplane = |service: &str| {
        let parsed =
            crate::proxies::admission::parse_resource(&gateway("a", service), &id("a")).unwrap();
        torii_resource::Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: torii_resource::Stamp::default(),
            modified: torii_resource::Stamp::default(),
        }
    };
    slots.rewritten(&id("a"), &dataplane("edge"));
    for one in [
        &mut named.entitlement,
        &mut of_service.entitlement,
        &mut beside,
    ] {
        assert!(ended(one).is_none());
    }
    slots.rewritten(&id("a"), &dataplane("payments"));
    assert!(ended(&mut named.entitlement).is_none());
    for one in [&mut of_service.entitlement, &mut beside] {
        let why = ended(one).unwrap().to_string();
        assert!(why.contains("payments"), "{why}");
    }
    slots.publish(&id("a"), desired(2), PerProxyRenderer::default());
    assert!(
        of_service.desired.borrow().is_none(),
        "it gets nothing of it"
    );
}

#[tokio::test]
async fn starting_over_ends_every_stream_and_serves_those_that_come_after() {
    let slots = SnapshotCache::default();
    let SnapshotWatch {
        desired: mut before,
        hold: held,
        ..
    } = open(&slots, "a");
    slots.publish(&id("a"), desired(9), PerProxyRenderer::default());
    slots.start_over();
    before.mark_unchanged();
    assert!(before.changed().await.is_err(), "its sender is gone");
    let after = open(&slots, "a");
    drop(held);
    slots.publish(&id("a"), desired(2), PerProxyRenderer::default());
    assert_eq!(
        after.desired.borrow().as_ref().unwrap().revision,
        Revision(2)
    );
}

/// Whether a stream that was open before the zone got from one mark of a global to another is still open.
async fn survives(before: &str, after: &str, with_a_change: bool) -> bool {
    let zone = TestZone::following().await;
    zone.commit(vec![change(1)], Some(before)).await;
    zone.settled().await;
    let opened = open(&zone.door.slots, "a");
    let changes = if with_a_change {
        vec![change(2)]
    } else {
        Vec::new()
    };
    zone.commit(changes, Some(after)).await;
    let revision = zone.store.view().revision();
    let mark: torii_kds::Checkpoint = after.parse().unwrap();
    zone.door.engine.followed(crate::engine::IdleCheckpoint {
        stored: mark.clone(),
        mark,
        local: revision,
    });
    let mut generated = zone.door.engine.generated();
    let reached = generated.wait_for(|generated| {
        generated
            .mark
            .as_ref()
            .is_some_and(|mark| mark.to_string() == after)
    });
    reached.await.unwrap();
    let open = opened.desired.has_changed().is_ok();
    zone.end().await;
    open
}

fn change(number: usize) -> torii_store::Change {
    let key = torii_resource::ResourceKey::new("Secret", "default", &format!("s-{number}"));
    torii_api::resources::system_change::create_secret(key, "x")
}

#[tokio::test]
async fn streams_go_on_while_the_zone_follows_the_same_global() {
    for with_a_change in [true, false] {
        assert!(survives("a/1/7", "a/1/8", with_a_change).await);
    }
}

#[tokio::test]
async fn streams_start_over_when_another_global_or_an_older_or_restored_one_is_accepted() {
    for (before, after) in [("a/1/7", "b/1/9"), ("a/1/7", "a/1/3"), ("a/1/7", "a/2/9")] {
        for with_a_change in [true, false] {
            let survives = survives(before, after, with_a_change).await;
            assert!(
                !survives,
                "{before} to {after}, with a change: {with_a_change}"
            );
        }
    }
}
