//! Waits for a condition instead of a fixed time.

use std::future::Future;
use std::time::{Duration, Instant};

use super::LocalError;

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Calls `check` until it returns `Ok`. Each `Err` describes the observed state, and the last one
/// is included in the timeout error.
///
/// # Errors
/// Fails if `timeout` elapses.
pub async fn wait_until<T, F: Future<Output = Result<T, String>>>(
    condition: &str,
    timeout: Duration,
    mut check: impl FnMut() -> F,
) -> Result<T, LocalError> {
    let started = Instant::now();
    let mut last_state = "the check timed out".to_owned();
    loop {
        let remaining = timeout.saturating_sub(started.elapsed());
        // A check that hangs counts as failed.
        match tokio::time::timeout(remaining.max(POLL_INTERVAL), check()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(state)) => last_state = state,
            // The deadline often cuts the last check short, and the one before says more.
            Err(_) => {}
        }
        if started.elapsed() >= timeout {
            return Err(LocalError::Timeout {
                condition: condition.to_owned(),
                timeout,
                last_state,
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn returns_value_once_condition_holds() {
        let calls = Cell::new(0);
        let value = wait_until("three", Duration::from_secs(60), || {
            calls.set(calls.get() + 1);
            let count = calls.get();
            async move {
                if count < 3 {
                    Err(format!("{count}"))
                } else {
                    Ok(count)
                }
            }
        })
        .await
        .unwrap();
        assert_eq!(value, 3);
    }

    #[tokio::test]
    async fn timeout_error_includes_last_state() {
        let error = wait_until::<(), _>("ready", Duration::from_millis(60), || async {
            Err("starting".to_owned())
        })
        .await
        .unwrap_err()
        .to_string();
        assert!(
            error.contains("ready") && error.contains("starting"),
            "{error}"
        );
        let hung =
            wait_until::<(), _>("ready", Duration::from_millis(60), std::future::pending).await;
        assert!(
            hung.unwrap_err()
                .to_string()
                .contains("the check timed out")
        );
    }
}
