use std::sync::Arc;

use torii_api::resources::system_change::{create, create_secret, remove};
use torii_auth::{SigningKey, TokenFamily};
use torii_kds::SyncEntry;
use torii_kds::scope::Variant;
use torii_kds::sender::EntrySet;
use torii_resource::kinds::{Mesh, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind, KindName, Resource};
use torii_store::{Batch, Change, Proposal, Store, StoreConfig, StoreEvent};

use super::{Encoder, scope};

fn mesh(name: &str) -> Resource {
    Resource::new::<Mesh>("", name, &<Mesh as Kind>::Spec::default())
}

async fn open(dir: &tempfile::TempDir) -> (Store, Encoder) {
    let config = StoreConfig::single("test", dir.path());
    let store = Store::open(config, None).await.unwrap();
    (store.clone(), Encoder::new(store))
}

async fn commit(store: &Store, change: Change) -> Arc<Batch> {
    let mut watch = store.watch(store.view().revision());
    let proposal = Proposal {
        changes: vec![change],
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let Some(StoreEvent::Batch(batch)) = watch.next().await else {
        panic!("expected a batch")
    };
    batch
}

fn entries(encoder: &Encoder, variant: Variant, kind: &str) -> EntrySet {
    let (_, mut snapshot) = encoder.snapshot(variant, "c");
    snapshot.types.remove(&KindName::new(kind)).unwrap()
}

fn first(entries: &EntrySet) -> &Arc<SyncEntry> {
    entries.iter().next().unwrap()
}

#[tokio::test]
async fn resource_is_encoded_once_for_all_zones_and_later_revisions() {
    let dir = tempfile::tempdir().unwrap();
    let (store, encoder) = open(&dir).await;
    let meshes = |variant| entries(&encoder, variant, "Mesh");
    commit(&store, create(mesh("a"))).await;
    let before = meshes(Variant::Torii);
    assert!(before.is_shared_with(&meshes(Variant::Torii)));
    assert!(!Arc::ptr_eq(first(&before), first(&meshes(Variant::Plain))));

    let second = commit(&store, create(mesh("b"))).await;
    let third = commit(&store, create(mesh("c"))).await;
    let after = meshes(Variant::Torii);
    assert!(Arc::ptr_eq(first(&before), first(&after)));
    let kind = KindName::new("Mesh");
    let changes = |batch| encoder.changes(Variant::Torii, "c", batch);
    assert!(changes(&third).shared[&kind].is_shared_with(&after));

    // A stream that is behind gets the entries of its own revision.
    let behind = changes(&second);
    assert_eq!(behind.checkpoint.to_string(), "c/1/2");
    assert_eq!(behind.shared[&kind].iter().count(), 2);
    let upsert = &behind.types[&kind].upserts[0];
    assert!(Arc::ptr_eq(upsert, after.get(&upsert.key).unwrap()));
    store.shutdown().await;
}

#[tokio::test]
async fn compacted_batches_are_encoded_without_cache() {
    let dir = tempfile::tempdir().unwrap();
    let (store, encoder) = open(&dir).await;
    encoder.snapshot(Variant::Torii, "c");
    let batch = commit(&store, create(mesh("a"))).await;
    let last = commit(&store, create(mesh("b"))).await;
    store.compact(last.revision, "test").await.unwrap();
    let changed = encoder.changes(Variant::Torii, "c", &batch);
    assert_eq!(changed.types[&KindName::new("Mesh")].upserts.len(), 1);
    assert!(changed.shared.is_empty());
    assert_eq!(entries(&encoder, Variant::Torii, "Mesh").iter().count(), 2);
    store.shutdown().await;
}

#[tokio::test]
async fn snapshot_includes_resource_whose_wire_key_was_removed_with_another() {
    let dir = tempfile::tempdir().unwrap();
    let (store, encoder) = open(&dir).await;
    let [old, new] = ["east.ingress", "ingress"].map(|name| {
        let spec = <ZoneIngress as Kind>::Spec::default();
        let mut ingress = Resource::new::<ZoneIngress>("", name, &spec);
        ingress.labels.extend([
            (label::ORIGIN, "zone"),
            (label::ZONE, "east"),
            (label::DISPLAY_NAME, "ingress"),
        ]);
        ingress
    });
    let scope = scope(Variant::Torii);
    assert_eq!(scope.key(&old).unwrap(), scope.key(&new).unwrap());
    let old_key = old.key.clone();
    commit(&store, create(old)).await;
    encoder.snapshot(Variant::Torii, "c");
    commit(&store, create(new)).await;
    commit(&store, remove(store.view().get(&old_key).unwrap())).await;
    let ingresses = entries(&encoder, Variant::Torii, "ZoneIngress");
    assert_eq!(ingresses.iter().count(), 1);

    // Open streams saw the removal, so the next batch of the kind must list the entry.
    let mut other =
        Resource::new::<ZoneIngress>("", "other", &<ZoneIngress as Kind>::Spec::default());
    other
        .labels
        .extend([(label::ORIGIN, "zone"), (label::ZONE, "west")]);
    let batch = commit(&store, create(other)).await;
    let changes = encoder.changes(Variant::Torii, "c", &batch);
    let upserts = &changes.types[&KindName::new("ZoneIngress")].upserts;
    assert!(upserts.contains(first(&ingresses)), "{upserts:?}");
    store.shutdown().await;
}

#[tokio::test]
async fn zones_receive_only_public_zone_and_user_token_keys() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("test", dir.path()), None)
        .await
        .unwrap();
    let key = SigningKey::generate().unwrap().to_pem().unwrap();
    let changes = vec![
        create_secret(TokenFamily::Zone.signing_key(1), &key),
        create_secret(TokenFamily::Zone.signing_key(2), "not a key"),
        create_secret(TokenFamily::User.signing_key(1), &key),
    ];
    let proposal = Proposal {
        changes,
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let (_, snapshot) = Encoder::new(store.clone()).snapshot(Variant::Torii, "c");
    let entries: Vec<_> = snapshot.types.values().flat_map(EntrySet::iter).collect();
    let mut names: Vec<_> = entries.iter().map(|entry| &*entry.key.name).collect();
    names.sort_unstable();
    let expected = [TokenFamily::GlobalUser, TokenFamily::Zone];
    assert_eq!(
        names,
        expected.map(|family| family.public_key(1).unwrap().name)
    );
    for entry in &entries {
        let body = entry.body();
        let body = String::from_utf8_lossy(&body);
        assert!(
            body.contains("PUBLIC KEY") && !body.contains("PRIVATE"),
            "{body}"
        );
    }
    store.shutdown().await;
}
