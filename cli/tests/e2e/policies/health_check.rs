//! HealthCheck: what an instance sees of it, and what happens to one that fails.

use torii_local::wait_until;

use super::backend::Backend;
use super::stage::{SERVICE, Stage};
use crate::DEADLINE;

const HTTP: &str = "  http:
    path: /healthy
    expectedStatuses: [200]
";

/// `GET /checked HTTP/1.1…`, and `HTTP/1.1 200`.
const TCP: &str = "  tcp:
    send: R0VUIC9jaGVja2VkIEhUVFAvMS4xDQpob3N0OiBhcHANCg0K
    receive: [SFRUUC8xLjEgMjAw]
";

pub(super) async fn an_instance_that_fails_its_checks_gets_no_requests(stage: &Stage) {
    let other = stage.backend(5003).await;
    other.set_healthy(false);
    stage.join("other", SERVICE, "http", &other).await;
    shares(stage, &other, true).await;

    stage.apply_example("health-check").await;
    shares(stage, &other, false).await;
    assert!(other.hits("GET /healthy") > 0);
    assert!(stage.app.hits("GET /healthy") > 0);
    other.set_healthy(true);
    shares(stage, &other, true).await;
    other.set_healthy(false);
    shares(stage, &other, false).await;

    stage.delete("healthcheck", "demo-app").await;
    shares(stage, &other, true).await;
    stage.leave("other").await;
}

pub(super) async fn a_check_without_http_sends_and_awaits_bytes(stage: &Stage) {
    stage.apply_changed("health-check", &[(HTTP, TCP)]).await;
    wait_until("the check has arrived", DEADLINE, || async {
        match stage.app.hits("GET /checked") {
            0 => Err(format!("{:?}", stage.app.asked())),
            _ => Ok(()),
        }
    })
    .await
    .unwrap();
    assert_eq!(stage.ask("/").await.status.as_u16(), 200);
    stage.delete("healthcheck", "demo-app").await;
}

/// Waits until an instance gets a share of the requests, or nothing.
async fn shares(stage: &Stage, other: &Backend, some: bool) {
    let what = format!("an instance gets requests: {some}");
    wait_until(&what, DEADLINE, || async {
        let before = other.hits("GET /");
        for _ in 0..10 {
            stage.ask("/").await;
        }
        let more = other.hits("GET /") - before;
        ((more > 0) == some)
            .then_some(())
            .ok_or_else(|| format!("{more} of 10"))
    })
    .await
    .unwrap();
}
