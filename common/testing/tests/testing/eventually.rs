//! Tests polling, and the message of a timeout.

use std::time::Duration;

use tokio::time::Instant;
use torii_testing::{eventually, eventually_blocking};

#[tokio::test]
async fn eventually_returns_value_of_first_successful_check() {
    let mut results = [None, None, Some(3), Some(4)].into_iter();
    let value = eventually("a value", async || results.next().unwrap()).await;
    assert_eq!(value, 3);
}

#[test]
fn eventually_blocking_stops_at_first_successful_check() {
    let mut results = [false, false, true, false].into_iter();
    eventually_blocking("true", || results.next().unwrap());
    assert_eq!(results.len(), 1);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "waiting for: the server is ready; last result: 60")]
async fn timeout_reports_condition_and_last_result_after_one_minute() {
    let started = Instant::now();
    eventually("the server is ready", async || {
        assert!(started.elapsed() < Duration::from_secs(61), "no timeout");
        Err::<(), _>(started.elapsed().as_secs())
    })
    .await;
}
