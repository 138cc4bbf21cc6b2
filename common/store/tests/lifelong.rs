//! A store whose own task ends does not go on without it.
#![cfg(feature = "failpoints")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

use std::time::Duration;

use tokio::time::timeout;
use torii_store::{Error, Store, StoreConfig, sim::failpoint};

const DEADLINE: Duration = Duration::from_secs(30);

/// Tasks one after another in one process: fail points are the process's.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_ends_and_names_its_task_when_that_panics() {
    // The first look at one reads the environment, and forgets what was set before.
    failpoint::has("any");
    for task in [
        "store-comparison",
        "store-elections",
        "store-gather",
        "store-length",
        "store-reach",
        "store-status",
    ] {
        let folder = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", folder.path());
        fail::cfg(task, "panic").unwrap();
        let store = Store::open(config.clone(), None).await.unwrap();
        let ended = timeout(DEADLINE, store.stopped()).await;
        let ended = ended.unwrap_or_else(|_| panic!("it goes on without {task}"));
        fail::remove(task);
        let words = format!("{ended:?}");
        assert!(matches!(ended, Some(Error::Stopped(_))), "{task}: {words}");
        assert!(words.contains(task), "{words}");
        assert!(words.contains("panicked"), "{words}");
        let stopped = timeout(DEADLINE, store.shutdown()).await;
        assert!(stopped.is_ok(), "it does not stop after {task}");
        drop(store);

        let healthy = Store::open(config, None).await.unwrap();
        healthy.shutdown().await;
        assert_eq!(healthy.stopped().await, None, "after {task}");
    }
}
