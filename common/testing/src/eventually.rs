//! Polls a condition until it holds, so that tests do not wait for a fixed time.

use std::fmt::Debug;
use std::thread;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Time limit for a condition. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Blocking checks usually open a connection to another process, so they run less often.
pub(crate) const BLOCKING_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The result of one check: a `bool`, an `Option`, or a `Result` whose error is the observed state.
pub trait CheckResult {
    /// The value that the wait returns.
    type Value;

    /// Returns the value if the condition holds.
    ///
    /// # Errors
    /// Otherwise returns the observed state.
    fn into_result(self) -> Result<Self::Value, String>;
}

impl CheckResult for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        self.then_some(()).ok_or_else(|| "false".to_owned())
    }
}

impl<T> CheckResult for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(|| "None".to_owned())
    }
}

impl<T, E: Debug> CheckResult for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|state| format!("{state:?}"))
    }
}

/// Repeats `check` until it succeeds, and returns its value. A running check is never canceled.
///
/// # Panics
/// Panics with `condition` and the last result after a minute on Tokio's clock.
pub async fn eventually<R: CheckResult>(
    condition: &str,
    mut check: impl AsyncFnMut() -> R,
) -> R::Value {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match check().await.into_result() {
            Ok(value) => return value,
            Err(state) => assert_before(deadline, condition, &state),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Like [`eventually`], for tests without an async runtime.
///
/// # Panics
/// Panics with `condition` and the last result after a minute.
#[track_caller]
pub fn eventually_blocking<R: CheckResult>(
    condition: &str,
    mut check: impl FnMut() -> R,
) -> R::Value {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match check().into_result() {
            Ok(value) => return value,
            Err(state) => assert_before(deadline, condition, &state),
        }
        thread::sleep(BLOCKING_POLL_INTERVAL);
    }
}

#[track_caller]
fn assert_before(deadline: Instant, condition: &str, state: &str) {
    assert!(
        Instant::now() < deadline,
        "timed out after {TIMEOUT:?} waiting for: {condition}; last result: {state}"
    );
}
