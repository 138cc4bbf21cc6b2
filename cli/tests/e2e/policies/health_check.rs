//! HealthCheck: the checks that endpoints receive, and the exclusion of failing endpoints.

use torii_local::wait_until;

use super::backend::Backend;
use super::fixture::{PolicyFixture, SERVICE};
use crate::DEADLINE;

const HTTP_CHECK: &str = "  http:
    path: /healthy
    expectedStatuses: [200]
";

/// Sends `GET /checked HTTP/1.1` and expects `HTTP/1.1 200`.
const TCP_CHECK: &str = "  tcp:
    send: R0VUIC9jaGVja2VkIEhUVFAvMS4xDQpob3N0OiBhcHANCg0K
    receive: [SFRUUC8xLjEgMjAw]
";

pub(super) async fn unhealthy_endpoint_gets_no_requests(fixture: &PolicyFixture) {
    let endpoint = fixture.start_backend(5003).await;
    endpoint.set_healthy(false);
    fixture.register("other", SERVICE, "http", &endpoint).await;
    wait_for_traffic(fixture, &endpoint, true).await;

    fixture.apply_example("health-check").await;
    wait_for_traffic(fixture, &endpoint, false).await;
    assert!(endpoint.hits("GET /healthy") > 0);
    assert!(fixture.app.hits("GET /healthy") > 0);
    endpoint.set_healthy(true);
    wait_for_traffic(fixture, &endpoint, true).await;
    endpoint.set_healthy(false);
    wait_for_traffic(fixture, &endpoint, false).await;

    fixture.delete("healthcheck", "demo-app").await;
    wait_for_traffic(fixture, &endpoint, true).await;
    fixture.deregister("other").await;
}

pub(super) async fn tcp_health_check_sends_and_expects_payload(fixture: &PolicyFixture) {
    fixture
        .apply_modified("health-check", &[(HTTP_CHECK, TCP_CHECK)])
        .await;
    wait_until(
        "the backend receives the health check",
        DEADLINE,
        || async {
            match fixture.app.hits("GET /checked") {
                0 => Err(format!("{:?}", fixture.app.requests())),
                _ => Ok(()),
            }
        },
    )
    .await
    .unwrap();
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    fixture.delete("healthcheck", "demo-app").await;
}

/// Waits until `endpoint` does or does not receive requests, according to `expected`.
pub(super) async fn wait_for_traffic(fixture: &PolicyFixture, endpoint: &Backend, expected: bool) {
    let description = format!("the endpoint receives requests: {expected}");
    wait_until(&description, DEADLINE, || async {
        let before = endpoint.hits("GET /");
        for _ in 0..10 {
            fixture.get("/").await;
        }
        let hits = endpoint.hits("GET /") - before;
        ((hits > 0) == expected)
            .then_some(())
            .ok_or_else(|| format!("{hits} of 10"))
    })
    .await
    .unwrap();
}
