use std::sync::Arc;

use torii_api::resources::system_change::{create, create_secret};
use torii_auth::{SigningKey, TokenFamily};
use torii_kds::scope::Variant;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind, Resource, Revision};
use torii_store::{Proposal, Store, StoreConfig, StoreEvent};

use super::Encoder;

fn mesh(name: &str) -> Resource {
    Resource::new::<Mesh>("", name, &<Mesh as Kind>::Spec::default())
}

#[tokio::test]
async fn zones_share_encoded_snapshots_and_batches() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("test", dir.path()), None)
        .await
        .unwrap();
    let mut watch = store.watch(Revision::ZERO);
    let changes = vec![create(mesh("default"))];
    let proposal = Proposal {
        changes,
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let encoder = Encoder::default();
    let first = |variant| {
        let snapshot = encoder.snapshot(variant, "c", &store.view());
        snapshot.types.into_values().next().unwrap().remove(0)
    };
    assert!(Arc::ptr_eq(&first(Variant::Torii), &first(Variant::Torii)));
    assert!(!Arc::ptr_eq(&first(Variant::Torii), &first(Variant::Plain)));

    let Some(StoreEvent::Batch(batch)) = watch.next().await else {
        panic!()
    };
    let changed = || {
        let changed = encoder.changes(Variant::Torii, "c", &batch);
        assert_eq!(changed.checkpoint.to_string(), "c/1/1");
        changed
            .types
            .into_values()
            .next()
            .unwrap()
            .upserts
            .remove(0)
    };
    assert!(Arc::ptr_eq(&changed(), &changed()));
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
    let snapshot = Encoder::default().snapshot(Variant::Torii, "c", &store.view());
    let entries: Vec<_> = snapshot.types.into_values().flatten().collect();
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
