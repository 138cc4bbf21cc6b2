//! CircuitBreaker: what is refused to spare a service, and which instance is left out.

use torii_local::{ProbeResponse, wait_until};

use super::stage::{SERVICE, Stage};
use crate::DEADLINE;

pub(super) async fn what_would_be_too_much_for_a_service_is_refused(stage: &Stage) {
    stage.apply_example("circuit-breaker").await;
    let first = stage.ask("/hold");
    let others = async {
        wait_until("the one connection is in use", DEADLINE, || async {
            match stage.app.hits("GET /hold") {
                1 => Ok(()),
                hits => Err(hits.to_string()),
            }
        })
        .await
        .unwrap();
        // One of them waits for the connection; whichever is too much ends at once.
        tokio::select! {
            answer = stage.ask("/hold/2") => is_refused(&answer),
            answer = stage.ask("/hold/3") => is_refused(&answer),
        }
        stage.app.release();
    };
    let (first, ()) = tokio::join!(first, others);
    assert_eq!(first.status.as_u16(), 200);
    assert_eq!(stage.ask("/").await.status.as_u16(), 200);
    stage.delete("circuitbreaker", "demo-app").await;
}

fn is_refused(answer: &ProbeResponse) {
    assert_eq!(answer.status.as_u16(), 503, "{answer:?}");
    assert_eq!(answer.header("x-envoy-overloaded"), "true");
}

pub(super) async fn an_instance_that_answers_errors_is_ejected(stage: &Stage) {
    let bad = stage.backend(5002).await;
    bad.set_status(500);
    stage.join("bad", SERVICE, "http", &bad).await;
    wait_until("both are asked", DEADLINE, || async {
        stage.ask("/").await;
        (bad.hits("GET /") > 0)
            .then_some(())
            .ok_or_else(String::new)
    })
    .await
    .unwrap();
    // Without a policy of its own nobody is left out.
    for _ in 0..20 {
        stage.ask("/").await;
    }
    assert!(bad.hits("GET /") >= 6, "{}", bad.hits("GET /"));

    // One of two is more than the share that Envoy ejects by itself.
    let share = [("  maxEjectionPercent: 50\n", "")];
    stage.apply_changed("circuit-breaker", &share).await;
    wait_until("the bad one is left out", DEADLINE, || async {
        let before = bad.hits("GET /");
        for _ in 0..10 {
            stage.ask("/").await;
        }
        match bad.hits("GET /") - before {
            0 => Ok(()),
            more => Err(format!("{more} of 10 requests")),
        }
    })
    .await
    .unwrap();
    stage.leave("bad").await;
    stage.delete("circuitbreaker", "demo-app").await;
}
