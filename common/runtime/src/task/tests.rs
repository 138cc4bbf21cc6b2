//! Tests of task supervision rules.

use super::*;

const TEST_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn essential_task_failure_stops_process_with_task_name() {
    let tasks = Tasks::new(Shutdown::new());
    tasks.spawn("store", TaskRule::ESSENTIAL, async { Err("disk full") });
    let reason = tasks.shutdown().stopping().await;
    assert_eq!(reason.to_string(), "disk full (task store)");
    assert!(reason.is_failure());
    assert!(tasks.join(TEST_TIMEOUT).await.is_empty());
}

#[tokio::test]
async fn optional_task_failure_does_not_stop_process() {
    let tasks = Tasks::new(Shutdown::new());
    tasks.spawn("extra", TaskRule::OPTIONAL, async { Err("ignored") });
    assert!(tasks.join(TEST_TIMEOUT).await.is_empty());
    assert!(!tasks.shutdown().is_stopping());
}

#[tokio::test]
async fn panic_counts_as_error() {
    let tasks = Tasks::new(Shutdown::new());
    tasks.spawn("buggy", TaskRule::LOOP, async {
        if should_panic() {
            panic!("index out of range");
        }
        Ok::<(), !>(())
    });
    let reason = tasks.shutdown().stopping().await.to_string();
    assert!(
        reason.contains("buggy") && reason.contains("index out of range"),
        "{reason}"
    );
}

fn should_panic() -> bool {
    true
}

#[tokio::test]
async fn shutdown_drops_abort_task_and_waits_for_wait_task() {
    let tasks = Tasks::new(Shutdown::new());
    let (sent, received) = tokio::sync::oneshot::channel();
    tasks.spawn(
        "endless",
        TaskRule::LOOP,
        std::future::pending::<Result<(), !>>(),
    );
    let stopping = tasks.shutdown().token();
    tasks.spawn("orderly", TaskRule::ESSENTIAL, async move {
        stopping.cancelled().await;
        sent.send("finished").map_err(|_| "receiver dropped")
    });
    assert_eq!(tasks.running(), ["endless", "orderly"]);
    tasks
        .shutdown()
        .stop(ShutdownReason::Requested("a test".to_owned()));
    assert!(tasks.join(TEST_TIMEOUT).await.is_empty());
    assert_eq!(received.await, Ok("finished"));
}

#[tokio::test(start_paused = true)]
async fn task_that_ignores_shutdown_is_aborted_at_deadline() {
    let tasks = Tasks::new(Shutdown::new());
    tasks.spawn(
        "deaf",
        TaskRule::ESSENTIAL,
        std::future::pending::<Result<(), !>>(),
    );
    tasks
        .shutdown()
        .stop(ShutdownReason::Requested("a test".to_owned()));
    assert_eq!(tasks.join(Duration::from_secs(5)).await, ["deaf"]);
    assert!(tasks.join(TEST_TIMEOUT).await.is_empty());
}

#[tokio::test]
async fn force_does_not_wait_for_deadline() {
    let tasks = Tasks::new(Shutdown::new());
    tasks.spawn(
        "deaf",
        TaskRule::ESSENTIAL,
        std::future::pending::<Result<(), !>>(),
    );
    tasks.shutdown().force();
    assert_eq!(tasks.join(Duration::MAX).await, ["deaf"]);
}
