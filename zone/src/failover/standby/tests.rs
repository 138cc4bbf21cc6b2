use torii_api::resources::system_change::{create, create_secret};
use torii_auth::TokenFamily;
use torii_resource::ResourceKey;
use torii_resource::kinds::Dataplane;

use super::*;
use crate::testing::{TestZone, gateway, id};

/// A zone that has followed a global up to `cluster/1/5`, with a gateway that brought its Dataplane, as its standby has it.
async fn kept(folder: &Path) -> Timestamp {
    let zone = TestZone::following().await;
    let own = create_secret(TokenFamily::User.signing_key(1), "before it was rotated");
    let proxy =
        crate::proxies::admission::parse_resource(&gateway("gw", "edge"), &id("gw")).unwrap();
    let proxy = Resource {
        key: id("gw").key(),
        labels: proxy.labels,
        spec: proxy.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    zone.commit(vec![own, create(proxy)], None).await;
    let brought = Proposal {
        marks: [(
            replica::registration(&id("gw")),
            Some(Bytes::from_static(b"1")),
        )]
        .into(),
        ..Proposal::default()
    };
    zone.store.propose(brought).await.unwrap();
    // Nothing had changed for long when the leader was last heard.
    let time = Timestamp::from_second(1_800_000_000).unwrap();
    let file = File::create(folder.join(FILE)).unwrap();
    write(&file, &zone.store.view(), Timestamp::UNIX_EPOCH).unwrap();
    file.set_modified(time.into()).unwrap();
    zone.end().await;
    time
}

#[tokio::test]
async fn a_zone_with_nothing_to_serve_from_goes_on_from_what_was_kept() {
    let folder = tempfile::tempdir().unwrap();
    let time = kept(folder.path()).await;
    let next = TestZone::new().await;
    let rotated = create_secret(TokenFamily::User.signing_key(1), "newer");
    next.commit(vec![rotated], None).await;
    let own = next.store.view();
    let own = own.get(&TokenFamily::User.signing_key(1)).unwrap();

    let since = inherit(&next.store, folder.path()).await.unwrap();
    assert_eq!(since, Some(time));
    let view = next.store.view();
    // The same global as before: another one, or an older state of it, is refused.
    let followed = replica::mark(&view).map(|mark| mark.to_string());
    assert_eq!(followed.as_deref(), Some("cluster/1/5"));
    assert!(view.get(&ResourceKey::of::<Mesh>("", "default")).is_some());
    assert!(
        view.get(&ResourceKey::of::<Dataplane>("default", "gw"))
            .is_some()
    );
    assert!(
        replica::registered(&view).eq([id("gw")]),
        "it is missed if it does not come"
    );
    let kept = view.get(&TokenFamily::User.signing_key(1)).unwrap();
    assert_eq!(
        kept.spec, own.spec,
        "what only the zone has came another way"
    );

    // What it has is newer from now on.
    let revision = view.revision();
    inherit(&next.store, folder.path()).await.unwrap();
    assert_eq!(next.store.view().revision(), revision);
    next.end().await;
}

#[tokio::test]
async fn what_ended_half_way_is_done_again() {
    let folder = tempfile::tempdir().unwrap();
    kept(folder.path()).await;
    let path = folder.path().join(FILE);
    let inheritance = Inheritance::read(&path).unwrap().unwrap();
    let next = TestZone::new().await;
    // All but the last one, which is the mesh.
    let (last, first) = inheritance.resources.split_last().unwrap();
    assert_eq!(last.key, ResourceKey::of::<Mesh>("", "default"));
    let first = first.iter().cloned().map(create).collect();
    next.commit(first, None).await;
    assert!(!replica::followed(&next.store.view()));
    inherit(&next.store, folder.path()).await.unwrap();
    assert!(replica::followed(&next.store.view()));
    next.end().await;
}

#[tokio::test]
async fn a_file_that_is_damaged_or_missing_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let next = TestZone::new().await;
    assert_eq!(inherit(&next.store, folder.path()).await.unwrap(), None);
    std::fs::write(folder.path().join(FILE), "damaged").unwrap();
    assert!(inherit(&next.store, folder.path()).await.is_err());
    assert!(next.store.view().is_empty());
    next.end().await;
}
