//! Brings a zone that was restored from its Secret up to date with the cluster. Until then it refuses
//! proxies, which would otherwise lose their routes.

use std::fs;
use std::path::Path;
use std::time::Duration;

use http::Uri;
use torii_api_types::maintenance::AWAITS_CLUSTER_FILE;

use crate::gateway_api::{self, GatewayApiContext};
use crate::pods::{self, PodOrigin};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Waits until the zone is ready, and so has recovered its resources from the global control plane.
pub(crate) async fn wait_until_ready(url: &Uri) {
    tracing::info!(%url, "waiting until the zone is ready");
    loop {
        if let Ok(Ok(client)) = torii_client::direct_client("").map(|builder| builder.build())
            && let Ok(response) = client
                .get(url.to_string())
                .timeout(PROBE_TIMEOUT)
                .send()
                .await
            && response.status().is_success()
        {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns when the zone in `data_dir` accepts proxies. It needs no Lease, because the other nodes get
/// their join tokens only afterward.
pub(crate) async fn restore_cluster_objects(
    data_dir: &Path,
    context: GatewayApiContext,
    origin: PodOrigin,
) {
    let marker = data_dir.join(AWAITS_CLUSTER_FILE);
    while marker.exists() {
        tracing::info!("writing the cluster's objects to the restored zone");
        let deleted = pods::delete_orphans(
            &context.client,
            &context.scope,
            &context.control_plane,
            &origin,
        );
        if let Err(reason) = deleted.await {
            tracing::warn!(
                reason,
                "failed to delete the Dataplanes of deleted pods; their controller will retry"
            );
        }
        if Box::pin(gateway_api::forward_once(context.clone())).await {
            match fs::remove_file(&marker) {
                Ok(()) => return,
                Err(error) => {
                    tracing::warn!(%error, "failed to delete {AWAITS_CLUSTER_FILE}; retrying")
                }
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
