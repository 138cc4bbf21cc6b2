//! Decides when a node that runs the engine is ready.

use torii_runtime::Blocker;

use crate::kds_client::KdsClient;
use crate::storage::replica;

/// Marks the zone ready once it has synced from a global and the engine has processed that state.
/// Readiness does not depend on the global being reachable.
pub(super) async fn update_readiness(kds_client: KdsClient, sync_gate: Blocker) {
    let mut progress = kds_client.engine.progress();
    let mut kds_status = kds_client.status.subscribe();
    while !replica::has_synced(&kds_client.store.view()) {
        let mut reason = "the zone has not yet synced from a global control plane".to_owned();
        {
            let kds_status = kds_status.borrow_and_update();
            for cause in [&kds_status.fence_reason, &kds_status.error] {
                if !cause.is_empty() {
                    reason.push_str(&format!(": {cause}"));
                }
            }
        }
        sync_gate.block(&reason);
        let changed = tokio::select! {
            changed = progress.changed() => changed,
            changed = kds_status.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
    let reached = kds_client.store.view().revision();
    if progress
        .wait_for(|progress| progress.local_revision >= reached)
        .await
        .is_ok()
    {
        sync_gate.clear();
    }
}
