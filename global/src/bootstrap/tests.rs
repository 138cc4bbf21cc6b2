use std::net::IpAddr;

use torii_auth::{KeyRing, TokenFamily};
use torii_reconcile::ReconcileStatus;
use torii_resource::defaults::default_policies;
use torii_resource::kinds::Mesh;
use torii_resource::{ResourceKey, Revision};
use torii_store::{Store, StoreConfig};

use super::{cluster_id, run};
use crate::init::single;
use crate::node_dir::NodeDir;

#[tokio::test(flavor = "multi_thread")]
async fn the_first_start_happens_once_as_one_revision_with_keys_that_work() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("n1", folder.path().join("store")), None)
        .await
        .unwrap();
    let address = IpAddr::from([127, 0, 0, 1]);
    let now = torii_runtime::clock::now();
    let path = folder.path().join("node");
    let (node, operator) = single(&path, address, &[], now, false).unwrap();
    assert_eq!(cluster_id(&store.view()), None);
    let (cluster, seed) = (node.cluster.cluster_id, node.seed.unwrap());
    for _ in 0..2 {
        assert!(NodeDir::read(&path).unwrap().seed.is_some());
        let done = run(
            store.clone(),
            cluster.clone(),
            seed.clone(),
            path.clone(),
            ReconcileStatus::default(),
        );
        done.await.unwrap();
        let left = NodeDir::read(&path).unwrap().seed;
        assert!(left.is_none(), "its private keys are in clear text");
        // As in a folder that was copied from where it was made.
        seed.write(&path).unwrap();
    }

    let view = store.view();
    assert_eq!(view.revision(), Revision(1));
    assert_eq!(cluster_id(&view), Some(cluster));
    assert!(view.get(&ResourceKey::of::<Mesh>("", "default")).is_some());
    for (policy, _) in default_policies("default", &[]) {
        assert!(view.get(&policy).is_some(), "{policy}");
    }
    let keys = KeyRing::from_resources(view.iter().map(|resource| &**resource));
    assert_eq!(
        keys.problems().map(ToString::to_string).collect::<Vec<_>>(),
        [""; 0]
    );
    let mesh = TokenFamily::Dataplane {
        mesh: "default".to_owned(),
    };
    for family in [TokenFamily::Zone, TokenFamily::User, mesh] {
        assert!(keys.signing_key(&family).is_ok(), "{family:?}");
    }
    let token = operator.unwrap().token;
    assert!(torii_auth::token::verify_user(&token, &keys, now).is_ok());
    store.shutdown().await;
}
