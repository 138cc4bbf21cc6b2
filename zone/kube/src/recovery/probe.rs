//! Asks the diagnostics port of another process.

use std::time::Duration;

use http::Uri;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until the zone is ready, and so has recovered its resources from the global control plane.
pub(crate) async fn wait_until_ready(url: &Uri) {
    tracing::info!(%url, "waiting until the zone is ready");
    while !responds_ok(url.to_string(), PROBE_TIMEOUT).await {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether a GET request succeeds in time.
pub(crate) async fn responds_ok(url: String, timeout: Duration) -> bool {
    let Ok(Ok(client)) = torii_client::direct_client("").map(|builder| builder.build()) else {
        return false;
    };
    let response = client.get(url).timeout(timeout).send().await;
    response.is_ok_and(|response| response.status().is_success())
}
