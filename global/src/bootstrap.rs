//! Bootstraps a new cluster: commits the initial resources, then deletes this node's bootstrap
//! secrets.

use std::path::PathBuf;

use tokio::sync::Notify;

use torii_auth::keys::KeyError;
use torii_reconcile::ReconcileStatus;
use torii_store::Store;

use crate::cluster::cluster_id;
use crate::node_dir::BootstrapSecrets;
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
    dir: PathBuf,
    status: ReconcileStatus,
) -> Result<(), KeyError> {
    if cluster_id(&store.view()).is_none() {
        let reconciler =
            tokio::task::block_in_place(|| BootstrapReconciler::new(&cluster, &secrets))?;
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

/// Waits until the cluster has an ID or the store stops.
async fn wait_for_cluster_id(store: &Store) {
    let mut events = store.watch(store.view().revision());
    while cluster_id(&store.view()).is_none() && events.next().await.is_some() {}
}

#[cfg(test)]
mod tests;
