//! FaultInjection: delays, bandwidth limits and aborts.

use std::time::{Duration, Instant};

use super::backend::BIG_BODY_BYTES;
use super::fixture::PolicyFixture;

/// The configured delay is 300 ms. Envoy's timers can fire slightly early because it reads the
/// clock once per event loop iteration.
const MIN_DELAY: Duration = Duration::from_millis(270);
/// Minimum time to transfer 192 KiB at 128 KiB/s. Envoy sends the first second's worth immediately.
const MIN_TRANSFER_TIME: Duration = Duration::from_millis(300);

const DELAY_AND_BANDWIDTH_LIMIT: &str = "  delay:
    percentage: 100
    value: 300ms
  responseBandwidth:
    percentage: 100
    limit: 128 kbps
";
const ABORT: &str = "  abort:
    percentage: 100
    httpStatus: 418
";

pub(super) async fn delay_bandwidth_limit_and_abort_are_injected(fixture: &PolicyFixture) {
    fixture.apply_example("fault-injection").await;
    let started = Instant::now();
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    assert!(started.elapsed() >= MIN_DELAY, "{:?}", started.elapsed());
    let started = Instant::now();
    assert_eq!(fixture.get("/big").await.body.len(), BIG_BODY_BYTES);
    assert!(
        started.elapsed() >= MIN_DELAY + MIN_TRANSFER_TIME,
        "{:?}",
        started.elapsed()
    );

    fixture
        .apply_modified("fault-injection", &[(DELAY_AND_BANDWIDTH_LIMIT, ABORT)])
        .await;
    let before = fixture.app.hits("GET /");
    assert_eq!(fixture.get("/").await.status.as_u16(), 418);
    assert_eq!(
        fixture.app.hits("GET /"),
        before,
        "an aborted request must not reach the service"
    );
    fixture.delete("faultinjection", "demo-app").await;
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
}
