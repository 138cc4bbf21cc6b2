use torii_api::resources::system_change::{create, create_secret};
use torii_api_types::rollout::RolloutZoneStatus;
use torii_auth::TokenFamily;
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;
use torii_resource::meta::label;
use torii_rollout::{Record as _, ZoneVerdict};

use super::*;
use crate::testing::{TestZone, gateway, id};

/// Writes the standby snapshot of a zone at `cluster/1/5` with one self-registered gateway.
async fn write_snapshot(dir: &Path) -> Timestamp {
    let zone = TestZone::synced().await;
    let zone_key = create_secret(TokenFamily::User.signing_key(1), "before it was rotated");
    let proxy =
        crate::proxies::admission::parse_resource(&gateway("gw", "edge"), &id("gw")).unwrap();
    let proxy = Resource {
        key: id("gw").key(),
        labels: proxy.labels,
        spec: proxy.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    zone.commit(vec![zone_key, create(proxy)], None).await;
    let registration = Proposal {
        metadata: [(
            replica::registration_key(&id("gw")),
            Some(Bytes::from_static(b"1")),
        )]
        .into(),
        ..Proposal::default()
    };
    zone.store.propose(registration).await.unwrap();
    // The last change was long before the last contact with the leader.
    let time = Timestamp::from_second(1_800_000_000).unwrap();
    let file = File::create(dir.join(FILE_NAME)).unwrap();
    write(&file, &zone.store.view(), Timestamp::UNIX_EPOCH).unwrap();
    file.set_modified(time.into()).unwrap();
    zone.shutdown().await;
    time
}

#[tokio::test]
async fn empty_zone_restores_from_standby_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let time = write_snapshot(dir.path()).await;
    let next = TestZone::new().await;
    let rotated = create_secret(TokenFamily::User.signing_key(1), "newer");
    next.commit(vec![rotated], None).await;
    let zone_key = next.store.view();
    let zone_key = zone_key.get(&TokenFamily::User.signing_key(1)).unwrap();

    let since = restore(&next.store, dir.path()).await.unwrap();
    assert_eq!(since, Some(time));
    let view = next.store.view();
    // The checkpoint is restored, so a different or rolled-back global is still rejected.
    let checkpoint = replica::checkpoint(&view).map(|value| value.to_string());
    assert_eq!(checkpoint.as_deref(), Some("cluster/1/5"));
    assert!(view.get(&ResourceKey::of::<Mesh>("", "default")).is_some());
    assert!(
        view.get(&ResourceKey::of::<Dataplane>("default", "gw"))
            .is_some()
    );
    assert!(
        replica::registered(&view).eq([id("gw")]),
        "the registration must be restored"
    );
    let key = view.get(&TokenFamily::User.signing_key(1)).unwrap();
    assert_eq!(
        key.spec, zone_key.spec,
        "zone Secrets must not be overwritten"
    );

    // The store is now newer than the snapshot.
    let revision = view.revision();
    restore(&next.store, dir.path()).await.unwrap();
    assert_eq!(next.store.view().revision(), revision);
    next.shutdown().await;
}

#[tokio::test]
async fn cluster_objects_are_restored_without_the_rest() {
    let (dir, zone) = (tempfile::tempdir().unwrap(), TestZone::synced().await);
    let route = Resource {
        key: ResourceKey::new("HTTPRoute", "", "cart.shop"),
        labels: [(label::CLUSTER, "id")].into_iter().collect(),
        spec: Bytes::from_static(b"{}"),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    // Without the verdict, the next leader would serve a candidate that has failed.
    let verdict = ZoneVerdict(RolloutZoneStatus::default()).to_resource("r-1");
    let written = vec![create(route.clone()), create(verdict.clone())];
    zone.commit(written, None).await;
    let file = File::create(dir.path().join(FILE_NAME)).unwrap();
    write(&file, &zone.store.view(), Timestamp::UNIX_EPOCH).unwrap();
    zone.shutdown().await;

    let next = TestZone::new().await;
    restore_cluster_objects(&next.store, dir.path())
        .await
        .unwrap();
    let view = next.store.view();
    let keys = Vec::from_iter(view.iter().map(|resource| &resource.key));
    assert_eq!(keys, [&route.key, &verdict.key]);
    assert!(!replica::has_synced(&view) && replica::inherited_since(&view).is_none());
    next.shutdown().await;
}

#[tokio::test]
async fn interrupted_restore_is_repeated() {
    let dir = tempfile::tempdir().unwrap();
    write_snapshot(dir.path()).await;
    let path = dir.path().join(FILE_NAME);
    let snapshot = StandbyState::read(&path).unwrap().unwrap();
    let next = TestZone::new().await;
    // Restore all but the last resource, which is the Mesh.
    let (last, first) = snapshot.resources.split_last().unwrap();
    assert_eq!(last.key, ResourceKey::of::<Mesh>("", "default"));
    let first = first.iter().cloned().map(create).collect();
    next.commit(first, None).await;
    assert!(!replica::has_synced(&next.store.view()));
    restore(&next.store, dir.path()).await.unwrap();
    assert!(replica::has_synced(&next.store.view()));
    next.shutdown().await;
}

#[tokio::test]
async fn corrupt_or_missing_snapshot_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let next = TestZone::new().await;
    assert_eq!(restore(&next.store, dir.path()).await.unwrap(), None);
    std::fs::write(dir.path().join(FILE_NAME), "corrupt").unwrap();
    assert!(restore(&next.store, dir.path()).await.is_err());
    assert!(next.store.view().is_empty());
    next.shutdown().await;
}
