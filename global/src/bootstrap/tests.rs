use std::net::IpAddr;

use torii_auth::{KeyRing, SigningKey, TokenFamily};
use torii_cluster::init::init_single_node;
use torii_cluster::node_dir::NodeDir;
use torii_reconcile::ReconcileStatus;
use torii_resource::defaults::default_policies;
use torii_resource::kinds::Mesh;
use torii_resource::{ResourceKey, Revision};
use torii_store::{Store, StoreConfig};

use super::{cluster_id, run};

#[tokio::test(flavor = "multi_thread")]
async fn bootstrap_commits_one_revision_with_working_keys_and_runs_once() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("n1", dir.path().join("store")), None)
        .await
        .unwrap();
    let address = IpAddr::from([127, 0, 0, 1]);
    let now = torii_runtime::clock::now();
    let path = dir.path().join("node");
    let (node, admin) = init_single_node(&path, None, address, &[], now, false).unwrap();
    assert_eq!(cluster_id(&store.view()), None);
    let cluster = node.cluster.cluster_id;
    let secrets = node.bootstrap_secrets.unwrap();
    for _ in 0..2 {
        assert!(NodeDir::read(&path).unwrap().bootstrap_secrets.is_some());
        let bootstrap = run(
            store.clone(),
            cluster.clone(),
            secrets.clone(),
            SigningKey::generate,
            path.clone(),
            ReconcileStatus::default(),
        );
        bootstrap.await.unwrap();
        let remaining = NodeDir::read(&path).unwrap().bootstrap_secrets;
        assert!(remaining.is_none(), "the plaintext secrets must be deleted");
        // Restore the file, as if the node directory had been copied again from the `init` output.
        secrets.write(&path).unwrap();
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
    let token = admin.unwrap().token;
    assert!(torii_auth::token::verify_user(&token, &keys, now).is_ok());
    store.shutdown().await;
}
