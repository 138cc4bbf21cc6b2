//! Bootstraps a new cluster: commits the initial resources, then deletes this node's bootstrap
//! secrets.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::Notify;

use torii_auth::keys::{KeyError, KeyGenerator};
use torii_cluster::node_dir::BootstrapSecrets;
use torii_reconcile::ReconcileStatus;
use torii_runtime::Backoff;
use torii_store::{ClusterVersion, Error, Store};

use crate::cluster::cluster_id;
use crate::reconcilers::bootstrap::BootstrapReconciler;

/// Creates the cluster's initial resources with ID `cluster` unless they exist, then deletes the
/// bootstrap secrets from the node directory. That file holds private keys and the admin token in
/// plaintext, whereas the store encrypts them.
///
/// # Errors
/// Fails if key generation fails.
pub(crate) async fn run(
    store: Store,
    cluster: String,
    secrets: BootstrapSecrets,
    generate_key: KeyGenerator,
    dir: PathBuf,
    status: ReconcileStatus,
) -> Result<(), KeyError> {
    if cluster_id(&store.view()).is_none() {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));
        while let Err(error) = set_initial_version(&store).await {
            if matches!(error, Error::Stopped(_) | Error::Outdated(_)) {
                return Ok(());
            }
            tracing::debug!(%error, "failed to set the cluster version; retrying");
            backoff.wait().await;
        }
        let reconciler = tokio::task::block_in_place(|| {
            BootstrapReconciler::new(&cluster, &secrets, generate_key)
        })?;
        let trigger = Notify::new();
        tokio::select! {
            () = torii_reconcile::run(store.clone(), reconciler, status, &trigger) => {}
            () = wait_for_cluster_id(&store) => {}
        }
    }
    // A missing ID means that the node is shutting down before bootstrap has finished.
    if cluster_id(&store.view()).is_some()
        && let Err(error) = tokio::task::block_in_place(|| BootstrapSecrets::delete(&dir))
    {
        tracing::warn!(%error, "failed to delete the bootstrap secrets; delete the file manually, it contains plaintext private keys");
    }
    Ok(())
}

/// Starts a new cluster at the newest version, because it has no earlier one to roll back to.
async fn set_initial_version(store: &Store) -> Result<(), Error> {
    // A founding node that starts late also has an empty view, but must not finalize an upgrade.
    if cluster_id(&store.linearizable().await?).is_some() {
        return Ok(());
    }
    let version = ClusterVersion::supported();
    store.raise_cluster_version(version, None).await
}

/// Waits until the cluster has an ID or the store stops.
async fn wait_for_cluster_id(store: &Store) {
    let mut events = store.watch(store.view().revision());
    while cluster_id(&store.view()).is_none() && events.next().await.is_some() {}
}

#[cfg(test)]
mod tests;
