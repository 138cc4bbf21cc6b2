//! MeshLoadBalancingStrategy, MeshHealthCheck and MeshCircuitBreaker: which endpoints get requests.

use http::{HeaderName, Method};

use torii_local::wait_until;

use super::backend::Backend;
use super::fixture::{PolicyFixture, SERVICE};
use super::health_check::wait_for_traffic;
use crate::DEADLINE;

/// Applies a policy named `mesh-wide` for all proxies and destinations.
async fn apply(fixture: &PolicyFixture, kind: &str, conf: &str) {
    let spec = format!("{{to: [{{targetRef: {{kind: Mesh}}, default: {conf}}}]}}");
    fixture
        .apply(&format!(
            "type: {kind}\nmesh: default\nname: mesh-wide\nspec: {spec}\n"
        ))
        .await;
}

pub(super) async fn policies_select_endpoints(fixture: &PolicyFixture) {
    let other = fixture.start_backend(5003).await;
    fixture.register("other", SERVICE, "http", &other).await;
    wait_for_traffic(fixture, &other, true).await;
    requests_with_equal_header_reach_one_endpoint(fixture, &other).await;

    other.set_healthy(false);
    let check = "{interval: 200ms, noTrafficInterval: 200ms, unhealthyThreshold: 1, http: {path: /healthy}}";
    apply(fixture, "MeshHealthCheck", check).await;
    wait_for_traffic(fixture, &other, false).await;
    other.set_healthy(true);
    wait_for_traffic(fixture, &other, true).await;
    fixture.delete("meshhealthcheck", "mesh-wide").await;

    other.set_status(500);
    let outliers = "{maxEjectionPercent: 50, baseEjectionTime: 5m, detectors: {totalFailures: {consecutive: 1}}}";
    apply(
        fixture,
        "MeshCircuitBreaker",
        &format!("{{outlierDetection: {outliers}}}"),
    )
    .await;
    wait_for_traffic(fixture, &other, false).await;
    fixture.delete("meshcircuitbreaker", "mesh-wide").await;
    wait_for_traffic(fixture, &other, true).await;
    fixture.deregister("other").await;
}

async fn requests_with_equal_header_reach_one_endpoint(fixture: &PolicyFixture, other: &Backend) {
    const REQUESTS: usize = 5;
    let strategy =
        "{loadBalancer: {type: Maglev}, hashPolicies: [{type: Header, header: {name: x-user}}]}";
    apply(fixture, "MeshLoadBalancingStrategy", strategy).await;
    // Envoy's workers start to use a cluster some time after Envoy has acknowledged it.
    wait_until("each user stays with one endpoint", DEADLINE, || async {
        let mut hits = Vec::new();
        for user in 0..20 {
            let before = other.hits("GET /");
            let user = user.to_string();
            for _ in 0..REQUESTS {
                let header = (HeaderName::from_static("x-user"), user.as_str());
                fixture.send(&Method::GET, "/", &[header]).await?;
            }
            hits.push(other.hits("GET /") - before);
        }
        let is_sticky = hits.iter().all(|hits| [0, REQUESTS].contains(hits));
        is_sticky.then_some(()).ok_or_else(|| format!("{hits:?}"))
    })
    .await
    .unwrap();
    fixture
        .delete("meshloadbalancingstrategy", "mesh-wide")
        .await;
}
