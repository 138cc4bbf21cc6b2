//! Supervised tasks. Each has a name and a rule for shutdown and for failure.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::task::AbortHandle;
use tokio_util::task::TaskTracker;

use crate::shutdown::{Shutdown, ShutdownReason};

/// What happens to a task on shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCancel {
    /// The task observes the shutdown and exits on its own. [`Tasks::join`] waits for it.
    Wait,
    /// The task is dropped at its next await point.
    Abort,
}

/// What happens to the process when a task fails or panics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnError {
    /// The error is logged and the other tasks continue.
    Log,
    /// The process shuts down.
    StopProcess,
}

/// The shutdown and failure behavior of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskRule {
    /// Behavior on shutdown.
    pub on_cancel: OnCancel,
    /// Behavior on failure.
    pub on_error: OnError,
}

impl TaskRule {
    /// A required task that shuts down gracefully on its own, such as a server or the store.
    pub const ESSENTIAL: Self = Self::new(OnCancel::Wait, OnError::StopProcess);
    /// A loop that may be dropped at any await point but must not fail.
    pub const LOOP: Self = Self::new(OnCancel::Abort, OnError::StopProcess);
    /// A task that may fail or be dropped.
    pub const OPTIONAL: Self = Self::new(OnCancel::Abort, OnError::Log);

    /// Creates a rule.
    pub const fn new(on_cancel: OnCancel, on_error: OnError) -> Self {
        Self {
            on_cancel,
            on_error,
        }
    }
}

/// Supervises the tasks of a process. Clones are cheap and share the same tasks.
#[derive(Clone)]
pub struct Tasks {
    shutdown: Shutdown,
    tracker: TaskTracker,
    running: Arc<Mutex<Running>>,
}

#[derive(Default)]
struct Running {
    next_id: u64,
    tasks: BTreeMap<u64, (Cow<'static, str>, Option<AbortHandle>)>,
}

/// Removes a task from the running set when it finishes or is aborted.
struct RunningGuard {
    id: u64,
    running: Arc<Mutex<Running>>,
}

impl Tasks {
    /// Creates an empty set. A failing [`OnError::StopProcess`] task stops `shutdown`.
    pub fn new(shutdown: Shutdown) -> Self {
        let tracker = TaskTracker::new();
        // Closing only allows `wait` to return. Tasks can still be spawned.
        tracker.close();
        Self {
            shutdown,
            tracker,
            running: Arc::default(),
        }
    }

    /// Returns the shutdown signal of these tasks.
    pub fn shutdown(&self) -> &Shutdown {
        &self.shutdown
    }

    /// Spawns a task. A panic counts as an error.
    pub fn spawn<F, E>(&self, name: impl Into<Cow<'static, str>>, rule: TaskRule, future: F)
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: fmt::Display + Send + 'static,
    {
        let name = name.into();
        let id = {
            let mut running = lock(&self.running);
            running.next_id += 1;
            let id = running.next_id;
            running.tasks.insert(id, (name.clone(), None));
            id
        };
        let guard = RunningGuard {
            id,
            running: Arc::clone(&self.running),
        };
        let shutdown = self.shutdown.clone();
        // Boxed because server futures are large.
        let future = Box::pin(AssertUnwindSafe(future).catch_unwind());
        let handle = self.tracker.spawn(async move {
            let _guard = guard;
            let stopping = shutdown.token();
            let outcome = match rule.on_cancel {
                OnCancel::Wait => future.await,
                OnCancel::Abort => tokio::select! {
                    biased;
                    () = stopping.cancelled() => return,
                    outcome = future => outcome,
                },
            };
            let error = match outcome {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error.to_string(),
                Err(panic) => format!("panicked: {}", panic_text(&*panic)),
            };
            tracing::error!(task = %name, %error, "task failed");
            if rule.on_error == OnError::StopProcess {
                let task = name.into_owned();
                shutdown.stop(ShutdownReason::Failed { task, error });
            }
        });
        if let Some(task) = lock(&self.running).tasks.get_mut(&id) {
            task.1 = Some(handle.abort_handle());
        }
    }

    /// Spawns an infallible loop that shutdown may drop at any await point.
    pub fn spawn_loop<F>(&self, name: impl Into<Cow<'static, str>>, future: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let infallible = async move {
            future.await;
            Ok::<_, !>(())
        };
        self.spawn(name, TaskRule::LOOP, infallible);
    }

    /// Returns the names of the running tasks in spawn order.
    pub fn running(&self) -> Vec<String> {
        let running = lock(&self.running);
        running
            .tasks
            .values()
            .map(|(name, _)| name.to_string())
            .collect()
    }

    /// Waits until all tasks finish, `deadline` elapses or shutdown is forced. Aborts the remaining
    /// tasks and returns their names.
    pub async fn join(&self, deadline: Duration) -> Vec<String> {
        let forced = self.shutdown.forced();
        tokio::select! {
            () = self.tracker.wait() => return Vec::new(),
            () = tokio::time::sleep(deadline) => {}
            () = forced.cancelled() => {}
        }
        let remaining = self.running();
        let handles: Vec<AbortHandle> = lock(&self.running)
            .tasks
            .values()
            .filter_map(|(_, handle)| handle.clone())
            .collect();
        for handle in handles {
            handle.abort();
        }
        if !remaining.is_empty() {
            tracing::warn!(tasks = ?remaining, "aborted tasks that did not stop in time");
        }
        remaining
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        lock(&self.running).tasks.remove(&self.id);
    }
}

impl fmt::Debug for Tasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tasks").field(&self.running()).finish()
    }
}

fn lock(running: &Mutex<Running>) -> MutexGuard<'_, Running> {
    running.lock().unwrap_or_else(PoisonError::into_inner)
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<&'static str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("unknown panic payload")
}

#[cfg(test)]
mod tests;
