//! Supervises the store's critical background tasks.
//!
//! None of them may exit before the store does. For example, without the election task a node never
//! becomes the leader again, and without the batching task a leader accepts no writes. If a task
//! exits or panics, the store stops and reports the reason through
//! [`Store::stopped`](crate::Store::stopped), so that the caller can exit the process.

use std::any::Any;
use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use tokio::sync::watch;

use crate::cluster::status::StopReason;
use crate::raft::types::Raft;
use crate::sim::failpoint;

/// Spawns critical tasks and stops the store if one of them exits.
#[derive(Clone)]
pub(crate) struct StoreSupervisor {
    raft: Raft,
    stop_tx: watch::Sender<StopReason>,
}

impl StoreSupervisor {
    /// Creates a supervisor that stops `raft` and publishes the reason on `stop_tx`.
    pub(crate) fn new(raft: Raft, stop_tx: watch::Sender<StopReason>) -> Self {
        Self { raft, stop_tx }
    }

    /// Spawns a critical task. A test can make it panic by name, as in
    /// `FAILPOINTS=store-elections=panic`.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.spawn_fallible(name, task.map(Ok));
    }

    /// Like [`StoreSupervisor::spawn`], for a task that can return a reason to stop the store.
    pub(crate) fn spawn_fallible(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), String>> + Send + 'static,
    ) {
        let Self { raft, stop_tx } = self.clone();
        let task = async move {
            failpoint::argument(name);
            task.await
        };
        // Boxed to avoid moving a large future.
        let task = Box::pin(AssertUnwindSafe(task).catch_unwind());
        tokio::spawn(async move {
            let reason = match task.await {
                Err(panic) => format!("task {name} panicked: {}", panic_message(&*panic)),
                Ok(Err(reason)) => reason,
                // These tasks exit normally when Raft stops, and Raft reports its own reason.
                Ok(Ok(())) if raft.is_initialized().await.is_err() => return,
                Ok(Ok(())) => format!("task {name} exited unexpectedly"),
            };
            stop(&raft, &stop_tx, StopReason::Failed(reason)).await;
        });
    }
}

/// Stops the store with `reason`. If it has already stopped, the first reason is kept.
pub(crate) async fn stop(raft: &Raft, stop_tx: &watch::Sender<StopReason>, reason: StopReason) {
    stop_tx.send_if_modified(|current| {
        let running = *current == StopReason::Running;
        if running {
            *current = reason;
        }
        running
    });
    if let Err(error) = raft.shutdown().await {
        tracing::warn!(%error, "Raft did not stop cleanly");
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic
        .downcast_ref::<&'static str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("(no message)")
}
