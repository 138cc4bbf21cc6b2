//! The tasks that a store lives by. None may end before the store: without elections a node never leads again, and a
//! leader that gathers no commands leads a cluster that takes no writes. If one ends or panics, the store ends and says
//! why ([`Store::stopped`](crate::Store::stopped)), and whoever runs the process ends it.

use std::any::Any;
use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use tokio::sync::watch;

use crate::cluster::status::StopReason;
use crate::raft::types::Raft;
use crate::sim::failpoint;

/// Starts these tasks, and watches over them.
#[derive(Clone)]
pub(crate) struct StoreSupervisor {
    raft: Raft,
    end: watch::Sender<StopReason>,
}

impl StoreSupervisor {
    /// Of a store with this Raft, whose end is told by `end`.
    pub(crate) fn new(raft: Raft, end: watch::Sender<StopReason>) -> Self {
        Self { raft, end }
    }

    /// Starts a task. A test can make it panic by the name, e.g. `FAILPOINTS=store-elections=panic`.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let Self { raft, end } = self.clone();
        let task = async move {
            failpoint::argument(name);
            task.await;
        };
        // Boxed, so that it is not moved about.
        let task = Box::pin(AssertUnwindSafe(task).catch_unwind());
        tokio::spawn(async move {
            let reason = match task.await {
                Err(panic) => format!("its task {name} panicked: {}", words(&*panic)),
                // These end with Raft, which says why it did.
                Ok(()) if raft.is_initialized().await.is_err() => return,
                Ok(()) => format!("its task {name} has ended"),
            };
            stop(&raft, &end, StopReason::Failed(reason)).await;
        });
    }
}

/// Ends a store that runs, and says why. The first reason is kept.
pub(crate) async fn stop(raft: &Raft, end: &watch::Sender<StopReason>, why: StopReason) {
    end.send_if_modified(|end| {
        let running = *end == StopReason::Running;
        if running {
            *end = why;
        }
        running
    });
    if let Err(error) = raft.shutdown().await {
        tracing::warn!(%error, "Raft did not stop cleanly");
    }
}

fn words(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&'static str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("without words")
}
