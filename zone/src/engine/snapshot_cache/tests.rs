use std::sync::Arc;

use torii_ads::DesiredConfig;
use torii_pipeline::PerProxyRenderer;
use torii_render::{DataplaneFeatures, XdsSnapshot};
use torii_resource::Revision;

use super::{SnapshotCache, SnapshotWatch, StreamAuthorization};
use crate::proxies::authn::{AuthenticatedProxy, ProxyAuthError};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::testing::{TestZone, authenticated_proxy, gateway, id, service_token, token};

fn desired(revision: u64) -> DesiredConfig {
    DesiredConfig {
        examination: None,
        revision: Revision(revision),
        local_revision: Revision::ZERO,
        snapshot: Arc::new(XdsSnapshot::default()),
    }
}

fn open(cache: &SnapshotCache, name: &str) -> SnapshotWatch {
    open_as(
        cache,
        &authenticated_proxy(name, &token(name)),
        DataplaneFeatures::default(),
    )
}

fn open_as(
    cache: &SnapshotCache,
    proxy: &AuthenticatedProxy,
    features: DataplaneFeatures,
) -> SnapshotWatch {
    let instance = ProxyInstanceId::default();
    cache.open(proxy, features, &instance).unwrap()
}

/// Returns why the authorization ended, if it has.
fn ended(authorization: &mut StreamAuthorization) -> Option<ProxyAuthError> {
    futures::FutureExt::now_or_never(authorization.ended())
}

#[test]
fn entry_lives_until_last_stream_closes() {
    let cache = SnapshotCache::default();
    let first = open(&cache, "a").guard;
    let SnapshotWatch {
        desired: receiver,
        guard: second,
        ..
    } = open(&cache, "a");
    cache.publish(&id("a"), desired(3), PerProxyRenderer::default());
    assert_eq!(receiver.borrow().as_ref().unwrap().revision, Revision(3));
    drop(first);
    assert!(cache.is_connected(&id("a")));
    drop(second);
    assert!(!cache.is_connected(&id("a")));
    cache.publish(&id("a"), desired(4), PerProxyRenderer::default());
    assert_eq!(cache.published_revision(&id("a")), None);
}

#[test]
fn changed_proxies_are_returned_once() {
    let cache = SnapshotCache::default();
    let _opened = open(&cache, "a");
    let other = open(&cache, "b");
    for revision in 1..3 {
        cache.publish(&id("a"), desired(revision), PerProxyRenderer::default());
    }
    cache.publish(&id("b"), desired(1), PerProxyRenderer::default());
    cache.publish(&id("unknown"), desired(1), PerProxyRenderer::default());
    cache.mark_changed([&id("c")]);
    drop(other);
    assert_eq!(cache.take_changed(), [id("a"), id("b"), id("c")].into());
    assert_eq!(cache.take_changed(), [].into());
}

#[test]
fn features_come_from_oldest_stream() {
    let cache = SnapshotCache::default();
    let pipe = |path: &str| DataplaneFeatures {
        log_pipe: Some(Arc::from(path)),
        ..DataplaneFeatures::default()
    };
    let current = || cache.take_render_input(&id("a")).unwrap().features;
    let proxy = authenticated_proxy("a", &token("a"));
    let first = open_as(&cache, &proxy, pipe("/1"));
    let without = open_as(&cache, &proxy, DataplaneFeatures::default());
    assert_eq!(current(), pipe("/1"));
    assert!(!without.guard.release());
    let next = open_as(&cache, &proxy, pipe("/2"));
    assert_eq!(current(), pipe("/1"));
    assert!(
        first.guard.release(),
        "the remaining stream needs a new snapshot"
    );
    assert_eq!(current(), pipe("/2"));
    assert!(!next.guard.release() && !cache.is_connected(&id("a")));
}

#[test]
fn new_stream_ignores_snapshot_rendered_after_eviction() {
    let cache = SnapshotCache::default();
    let first = open(&cache, "a");
    cache.evict(&id("a"));
    // The first stream has not closed yet, so changes are still rendered.
    cache.publish(&id("a"), desired(2), PerProxyRenderer::default());
    let second = open(&cache, "a");
    assert!(
        second.desired.borrow().is_none(),
        "the new stream must wait for its own snapshot"
    );
    drop(first);
    cache.publish(&id("a"), desired(3), PerProxyRenderer::default());
    assert!(second.desired.borrow().is_some());
}

#[test]
fn stream_ends_when_dataplane_no_longer_matches_token() {
    let view = torii_store::View::default();
    let cache = SnapshotCache::default();
    let mut by_name = open(&cache, "a");
    let by_service = authenticated_proxy("a", &service_token("edge"));
    let mut aux = cache.authorize_stream(&by_service);
    let mut by_service = open_as(&cache, &by_service, DataplaneFeatures::default());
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
    cache.reauthorize(&id("a"), &dataplane("edge"), &view);
    for authorization in [
        &mut by_name.authorization,
        &mut by_service.authorization,
        &mut aux,
    ] {
        assert!(ended(authorization).is_none());
    }
    cache.reauthorize(&id("a"), &dataplane("payments"), &view);
    assert!(ended(&mut by_name.authorization).is_none());
    for authorization in [&mut by_service.authorization, &mut aux] {
        let message = ended(authorization).unwrap().to_string();
        assert!(message.contains("payments"), "{message}");
    }
    cache.publish(&id("a"), desired(2), PerProxyRenderer::default());
    assert!(
        by_service.desired.borrow().is_none(),
        "the revoked stream must not receive the snapshot"
    );
}

#[tokio::test]
async fn close_all_streams_allows_lower_revisions() {
    let cache = SnapshotCache::default();
    let SnapshotWatch {
        desired: mut before,
        guard,
        ..
    } = open(&cache, "a");
    cache.publish(&id("a"), desired(9), PerProxyRenderer::default());
    cache.close_all_streams();
    before.mark_unchanged();
    assert!(
        before.changed().await.is_err(),
        "the sender must be dropped"
    );
    let after = open(&cache, "a");
    drop(guard);
    cache.publish(&id("a"), desired(2), PerProxyRenderer::default());
    assert_eq!(
        after.desired.borrow().as_ref().unwrap().revision,
        Revision(2)
    );
}

/// Returns whether an open stream survives the zone moving from one checkpoint to another.
async fn survives(before: &str, after: &str, with_change: bool) -> bool {
    let zone = TestZone::synced().await;
    zone.commit(vec![change(1)], Some(before)).await;
    zone.wait_for_engine().await;
    let opened = open(&zone.admission.snapshots, "a");
    let changes = if with_change {
        vec![change(2)]
    } else {
        Vec::new()
    };
    zone.commit(changes, Some(after)).await;
    let revision = zone.store.view().revision();
    let checkpoint: torii_kds::Checkpoint = after.parse().unwrap();
    zone.admission
        .engine
        .report_checkpoint(crate::engine::IdleCheckpoint {
            stored: checkpoint.clone(),
            checkpoint,
            local_revision: revision,
        });
    let mut progress = zone.admission.engine.progress();
    let reached = progress.wait_for(|progress| {
        progress
            .checkpoint
            .as_ref()
            .is_some_and(|checkpoint| checkpoint.to_string() == after)
    });
    reached.await.unwrap();
    let open = opened.desired.has_changed().is_ok();
    zone.shutdown().await;
    open
}

fn change(number: usize) -> torii_store::Change {
    let key = torii_resource::ResourceKey::new("Secret", "default", &format!("s-{number}"));
    torii_api::resources::system_change::create_secret(key, "x")
}

#[tokio::test]
async fn streams_survive_newer_checkpoint_of_same_global() {
    for with_change in [true, false] {
        assert!(survives("a/1/7", "a/1/8", with_change).await);
    }
}

#[tokio::test]
async fn streams_close_when_global_is_replaced_or_rolled_back() {
    for (before, after) in [("a/1/7", "b/1/9"), ("a/1/7", "a/1/3"), ("a/1/7", "a/2/9")] {
        for with_change in [true, false] {
            let survives = survives(before, after, with_change).await;
            assert!(
                !survives,
                "{before} to {after}, with a change: {with_change}"
            );
        }
    }
}
