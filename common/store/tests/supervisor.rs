//! Tests that the store stops when one of its critical background tasks fails.
#![cfg(feature = "failpoints")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

use std::time::Duration;

use tokio::time::timeout;
use torii_store::{Error, Store, StoreConfig, sim::failpoint};

const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Tests the tasks sequentially, because failpoints are global to the process.
#[tokio::test(flavor = "multi_thread")]
async fn store_stops_and_names_task_on_task_panic() {
    // The first failpoint check loads the environment and clears any earlier configuration.
    failpoint::is_enabled("any");
    for task in [
        "store-consistency-check",
        "store-disk-monitor",
        "store-elections",
        "store-group-commit",
        "store-compaction",
        "store-leader-placement",
        "store-status",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", dir.path());
        fail::cfg(task, "panic").unwrap();
        let store = Store::open(config.clone(), None).await.unwrap();
        let reason = timeout(STOP_TIMEOUT, store.stopped())
            .await
            .unwrap_or_else(|_| panic!("store kept running after {task} panicked"));
        fail::remove(task);
        let message = format!("{reason:?}");
        assert!(
            matches!(reason, Some(Error::Stopped(_))),
            "{task}: {message}"
        );
        assert!(message.contains(task), "{message}");
        assert!(message.contains("panicked"), "{message}");
        let stopped = timeout(STOP_TIMEOUT, store.shutdown()).await;
        assert!(stopped.is_ok(), "shutdown timed out after {task} panicked");
        drop(store);

        let healthy = Store::open(config, None).await.unwrap();
        healthy.shutdown().await;
        assert_eq!(healthy.stopped().await, None, "after {task}");
    }
}
