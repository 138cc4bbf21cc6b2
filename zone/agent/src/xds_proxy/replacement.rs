//! Lets a new Envoy take a change of listeners that would cut open downloads and WebSockets (decision 038).
//!
//! Envoy ends the connections of a changed filter chain after its one drain time. That must stay short, because
//! it also bounds a removed permission and the memory of old listeners. A reload leaves them to the old Envoy.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::lock;
use crate::EnvoyAdmin;

/// Time between two looks at the open requests. One that ends sooner is in no danger.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(300);
/// Longer than any reload. After a failed one, changes go to the running Envoy for as long.
const TIMEOUT: Duration = Duration::from_secs(70);

/// Asks for reloads on behalf of one Envoy.
#[derive(Debug)]
pub(crate) struct Replacement {
    admin: EnvoyAdmin,
    /// 0 if the proxy has no memory limit.
    max_heap_bytes: u64,
    wanted: Notify,
    failed: Notify,
    failed_at: Mutex<Option<Instant>>,
}

impl Replacement {
    pub(crate) fn new(admin: EnvoyAdmin, max_heap_bytes: u64) -> Self {
        Self {
            admin,
            max_heap_bytes,
            wanted: Notify::new(),
            failed: Notify::new(),
            failed_at: Mutex::default(),
        }
    }

    /// Returns when a reload is wanted.
    pub(crate) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Records that a reload has failed, so that this Envoy continues.
    pub(super) fn record_failure(&self) {
        *lock(&self.failed_at) = Some(Instant::now());
        self.failed.notify_waiters();
    }

    /// Asks for a reload if that saves requests. Returns if this Envoy must take the change itself.
    pub(super) async fn attempt(&self) {
        let failed = self.failed.notified();
        let has_failed = lock(&self.failed_at).is_some_and(|at| at.elapsed() < TIMEOUT);
        if has_failed || !self.has_open_requests().await {
            return;
        }
        // Meanwhile Envoy also applies the rest of the change, with which its successor must start.
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        if !self.has_open_requests().await {
            return;
        }
        let fits = |heap: u64| heap < self.max_heap_bytes / 2;
        if self.max_heap_bytes > 0 && !self.admin.heap_bytes().await.is_ok_and(fits) {
            tracing::warn!(
                "no memory for a second Envoy, so new settings end open requests after --drain-time"
            );
            return;
        }
        tracing::info!("reloading, so that open requests outlast the new settings of a listener");
        self.wanted.notify_one();
        let _ = tokio::time::timeout(TIMEOUT, failed).await;
    }

    async fn has_open_requests(&self) -> bool {
        self.admin
            .open_requests()
            .await
            .is_ok_and(|count| count > 0)
    }
}
