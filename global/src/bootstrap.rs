//! The first start of a cluster: its keeper plants the first resources, then this node's seed is deleted.

use std::path::PathBuf;

use tokio::sync::Notify;

use torii_auth::keys::KeyError;
use torii_reconcile::ReconcileStatus;
use torii_store::Store;

use crate::cluster::cluster_id;
use crate::node_dir::BootstrapSecrets;
use crate::reconcilers::bootstrap::BootstrapReconciler;

/// Sees to it that the cluster has its first resources, `cluster` among them, and deletes the seed from this node's folder
/// then: it has private keys and the admin's token in clear text, and the store has them encrypted.
///
/// # Errors
/// When keys cannot be made.
pub(crate) async fn run(
    store: Store,
    cluster: String,
    seed: BootstrapSecrets,
    folder: PathBuf,
    board: ReconcileStatus,
) -> Result<(), KeyError> {
    if cluster_id(&store.view()).is_none() {
        let founding = tokio::task::block_in_place(|| BootstrapReconciler::new(&cluster, &seed))?;
        let nudge = Notify::new();
        tokio::select! {
            () = torii_reconcile::run(store.clone(), founding, board, &nudge) => {}
            () = founded(&store) => {}
        }
    }
    // Without an id the node is being stopped before its time.
    if cluster_id(&store.view()).is_some()
        && let Err(error) = tokio::task::block_in_place(|| BootstrapSecrets::delete(&folder))
    {
        tracing::warn!(%error, "the seed of the cluster has private keys in clear text: delete it");
    }
    Ok(())
}

/// Waits until the cluster has its id, or the store has stopped.
async fn founded(store: &Store) {
    let mut feed = store.watch(store.view().revision());
    while cluster_id(&store.view()).is_none() && feed.next().await.is_some() {}
}

#[cfg(test)]
mod tests;
