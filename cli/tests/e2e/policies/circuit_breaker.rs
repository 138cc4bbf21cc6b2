//! CircuitBreaker: overload thresholds and outlier detection.

use torii_local::{ProbeResponse, wait_until};

use super::fixture::{PolicyFixture, SERVICE};
use crate::DEADLINE;

pub(super) async fn excess_requests_are_rejected(fixture: &PolicyFixture) {
    fixture.apply_example("circuit-breaker").await;
    let first = fixture.get("/hold");
    let others = async {
        wait_until("the only connection is in use", DEADLINE, || async {
            match fixture.app.hits("GET /hold") {
                1 => Ok(()),
                hits => Err(hits.to_string()),
            }
        })
        .await
        .unwrap();
        // One request is queued for the connection. The other exceeds the limit and fails
        // immediately.
        tokio::select! {
            response = fixture.get("/hold/2") => assert_overloaded(&response),
            response = fixture.get("/hold/3") => assert_overloaded(&response),
        }
        fixture.app.release();
    };
    let (first, ()) = tokio::join!(first, others);
    assert_eq!(first.status.as_u16(), 200);
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    fixture.delete("circuitbreaker", "demo-app").await;
}

fn assert_overloaded(response: &ProbeResponse) {
    assert_eq!(response.status.as_u16(), 503, "{response:?}");
    assert_eq!(response.header("x-envoy-overloaded"), "true");
}

pub(super) async fn failing_endpoint_is_ejected(fixture: &PolicyFixture) {
    let failing = fixture.start_backend(5002).await;
    failing.set_status(500);
    fixture.register("bad", SERVICE, "http", &failing).await;
    wait_until(
        "the second endpoint receives requests",
        DEADLINE,
        || async {
            fixture.get("/").await;
            (failing.hits("GET /") > 0)
                .then_some(())
                .ok_or_else(String::new)
        },
    )
    .await
    .unwrap();
    // Without a CircuitBreaker for the service, no endpoint is ejected.
    for _ in 0..20 {
        fixture.get("/").await;
    }
    assert!(failing.hits("GET /") >= 6, "{}", failing.hits("GET /"));

    // Ejecting one of two endpoints exceeds Envoy's default maximum ejection percentage.
    let default_max_ejection = [("  maxEjectionPercent: 50\n", "")];
    fixture
        .apply_modified("circuit-breaker", &default_max_ejection)
        .await;
    wait_until("the failing endpoint is ejected", DEADLINE, || async {
        let before = failing.hits("GET /");
        for _ in 0..10 {
            fixture.get("/").await;
        }
        match failing.hits("GET /") - before {
            0 => Ok(()),
            hits => Err(format!("{hits} of 10 requests")),
        }
    })
    .await
    .unwrap();
    fixture.deregister("bad").await;
    fixture.delete("circuitbreaker", "demo-app").await;
}
