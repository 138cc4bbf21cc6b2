use torii_resource::kinds::Mesh;
use torii_resource::{Kind, Resource};

use super::{FENCE_STATE_KEY, checkpoint, fence_state, has_synced};
use crate::testing::TestZone;

#[tokio::test]
async fn has_synced_with_checkpoint_or_mesh_from_global() {
    let zone = TestZone::new().await;
    assert!(!has_synced(&zone.store.view()));
    let local = Resource::new::<Mesh>("", "own", &<Mesh as Kind>::Spec::default());
    zone.commit(
        vec![torii_api::resources::system_change::create(local.clone())],
        None,
    )
    .await;
    assert!(
        !has_synced(&zone.store.view()),
        "a local mesh does not count as a sync"
    );
    let mut synced = local;
    synced.key.name = "copy".to_owned();
    synced.labels.insert("kuma.io/origin", "global");
    zone.commit(
        vec![torii_api::resources::system_change::create(synced)],
        None,
    )
    .await;
    assert!(
        has_synced(&zone.store.view()),
        "a Kuma global sends no checkpoints"
    );
    zone.shutdown().await;

    let zone = TestZone::new().await;
    zone.commit(Vec::new(), Some("a/1/3")).await;
    assert!(has_synced(&zone.store.view()));
    assert_eq!(checkpoint(&zone.store.view()).unwrap().to_string(), "a/1/3");
    zone.shutdown().await;
}

#[tokio::test]
async fn corrupt_fence_state_is_error() {
    let zone = TestZone::new().await;
    assert!(
        fence_state(&zone.store.view())
            .unwrap()
            .checkpoint
            .is_none()
    );
    let proposal = torii_store::Proposal {
        metadata: [(FENCE_STATE_KEY.to_owned(), Some("nonsense".into()))].into(),
        ..torii_store::Proposal::default()
    };
    zone.store.propose(proposal).await.unwrap();
    assert!(fence_state(&zone.store.view()).is_err());
    zone.shutdown().await;
}
