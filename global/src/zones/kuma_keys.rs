//! Adds the RSA signing keys that a Kuma zone needs, if the cluster started without them (decision 042).

use tonic::Status;

use torii_api::TokenKeys;
use torii_api::resources::system_change::create_secret;
use torii_auth::keys::{SigningKey, TokenFamily};
use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_store::{Error as StoreError, Proposal, Store};

/// Rotates each key for zone or dataplane tokens that Kuma cannot read. Existing tokens stay valid.
///
/// # Errors
/// Fails if a key cannot be generated or committed.
pub(super) async fn ensure_rsa(store: &Store, keys: &TokenKeys, zone: &str) -> Result<(), Status> {
    let mut families = vec![TokenFamily::Zone];
    for mesh in store.view().list(Mesh::DESCRIPTOR.name) {
        families.push(TokenFamily::Dataplane {
            mesh: mesh.key.name.clone(),
        });
    }
    for family in families {
        let serial = match keys.load().signing_key(&family) {
            Ok((newest, key)) if !key.is_rsa() => newest.saturating_add(1),
            _ => continue,
        };
        let pem = tokio::task::spawn_blocking(|| SigningKey::generate()?.to_pem())
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let key = family.signing_key(serial);
        let proposal = Proposal {
            changes: vec![create_secret(key.clone(), &pem)],
            by: format!("zone {zone}"),
            ..Proposal::default()
        };
        match store.propose(proposal).await {
            Ok(_) => {
                tracing::warn!(%zone, %key, "added an RSA signing key for a Kuma zone; if its proxies have tokens of the previous key, issue them again");
            }
            // Another stream has added the key.
            Err(StoreError::Conflict { .. }) => {}
            Err(error) => return Err(Status::unavailable(error.to_string())),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use torii_cluster::init::init_single_node;
    use torii_reconcile::ReconcileStatus;
    use torii_runtime::clock;
    use torii_store::StoreConfig;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn deferred_keys_are_added_once() {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", dir.path().join("store"));
        let store = Store::open(config, None).await.unwrap();
        let path = dir.path().join("node");
        let (node, _) =
            init_single_node(&path, None, [127, 0, 0, 1].into(), &[], clock::now(), false).unwrap();
        let bootstrap = crate::bootstrap::run(
            store.clone(),
            "id".to_owned(),
            node.bootstrap_secrets.unwrap(),
            SigningKey::generate_ed25519,
            path,
            ReconcileStatus::default(),
        );
        bootstrap.await.unwrap();

        let keys = TokenKeys::new(&store);
        for zone in ["east", "west"] {
            ensure_rsa(&store, &keys, zone).await.unwrap();
        }
        let mesh = "default".to_owned();
        for family in [TokenFamily::Zone, TokenFamily::Dataplane { mesh }] {
            let (serial, key) = keys.load().signing_key(&family).unwrap();
            assert_eq!(serial, 2);
            assert!(key.is_rsa());
            assert!(keys.load().public_key(&family, 1).is_some());
        }
        store.shutdown().await;
    }
}
