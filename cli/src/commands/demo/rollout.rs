//! The demo's rollout of a bad route, which the health gate rolls back.

use std::path::PathBuf;

use torii_api_types::rollout::RolloutZoneState;
use torii_local::{LocalDeployment, LocalError, wait_until};

use super::DEADLINE;
use super::shop::{self, ZONES};

/// Returns a strategy that starts in east.
fn strategy(baseline: &str) -> String {
    format!(
        "\
type: RolloutStrategy
name: default
spec:
  baseline: {baseline}
  minRequests: 20
  stages:
    - {{zones: [east], bake: 30s}}
    - {{zones: [west], bake: 30s}}
"
    )
}

const BAD_ROUTE: &str = "\
# This route is valid, but it redirects each request to its own URL, so no page loads.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
    - filters: [{type: RequestRedirect, requestRedirect: {statusCode: 302}}]
";

/// Returns the path of the user's copy of the bad route.
pub(super) fn bad_route_file(deployment: &LocalDeployment) -> PathBuf {
    deployment.layout().file("bad-route.yaml")
}

/// Stores the strategy, and writes the bad route to its file.
pub(super) async fn prepare(deployment: &LocalDeployment) -> Result<(), LocalError> {
    // A shorter baseline would miss the few 404s of the demo's clients, which would stop a good change.
    deployment.apply(&strategy("30s")).await?;
    shop::write_file(bad_route_file(deployment), BAD_ROUTE)
}

/// Verifies that the first zone rolls the bad route back by itself, and that the other never serves it.
/// Then aborts the rollout, because the verdict takes two more alarms.
pub(super) async fn check(deployment: &LocalDeployment) -> Result<(), LocalError> {
    let [first, other] = ZONES.map(|(zone, _)| zone);
    let client = deployment.client()?;
    deployment.apply(&strategy("5s")).await?;
    let start = ["apply", "-f", "-", "--rollout"];
    deployment.torii(&start, BAD_ROUTE).await?;
    let condition = format!("zone {first} rolls the route back");
    wait_until(&condition, DEADLINE, || async {
        let status = shop::request(deployment, other, "/").await?.status;
        if !status.is_success() {
            let reason = format!("zone {other} returned {status} during the first stage");
            return Ok(Err(LocalError::Unexpected(reason)));
        }
        let status = shop::request(deployment, first, "/").await?.status;
        let list = client.rollouts().await.map_err(|error| error.to_string())?;
        let mut zones = list.items.iter().take(1).flat_map(|rollout| &rollout.zones);
        match zones.find(|zone| zone.zone == first).map(|zone| zone.state) {
            Some(RolloutZoneState::RolledBack) if status.is_success() => Ok(Ok(())),
            state => Err(format!("it returns {status} in the state {state:?}")),
        }
    })
    .await??;
    deployment.torii(&["rollout", "abort"], "").await.map(drop)
}
