//! Bounded pool for CPU-heavy work whose size a client controls, such as parsing a document.
//!
//! The work runs outside the async workers, which also serve `/healthy`, and uses at most half of
//! the CPUs (at least two threads, because one is reserved for admins). Each [user](current_user) has
//! one thread and a share of the queue.

use std::sync::LazyLock;

use crate::shares::{FairSemaphore, ShareLimits, current_user};

/// Inputs of at most this many bytes run inline, because switching threads would cost more.
pub const MAX_INLINE_BYTES: usize = 4 * 1024;
/// Maximum total size in bytes of the queued and running inputs in this process.
const MAX_QUEUED_BYTES: usize = 64 * 1024 * 1024;

/// The blocking pool's queue is full, or the user's share of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node is overloaded, or busy with your other requests; try again in a few seconds")]
pub struct Overloaded;

/// One pool per process, because all work shares the same CPUs.
static POOL: LazyLock<Pool> = LazyLock::new(|| {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Pool::new((processors / 2).max(2), MAX_QUEUED_BYTES)
});

/// Runs CPU-heavy `work` on the blocking pool and returns its result.
///
/// `size` is the input length in bytes and counts against the queue limit; `work` must run in
/// O(`size`). Inputs of at most [`MAX_INLINE_BYTES`] bytes run inline.
///
/// # Cancel safety
/// Dropping the future does not stop work that has started. The work holds its permit until it
/// finishes.
///
/// # Errors
/// Returns [`Overloaded`] without waiting if the queue is full.
pub async fn run<T, F>(size: usize, work: F) -> Result<T, Overloaded>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    POOL.run(size, work).await
}

/// A concurrency limit with a queue that is bounded in bytes.
struct Pool {
    threads: FairSemaphore,
    queued_bytes: FairSemaphore,
}

impl Pool {
    fn new(threads: usize, max_bytes: usize) -> Self {
        Self {
            threads: FairSemaphore::new(ShareLimits {
                total: threads,
                all_users: (threads - 1).max(1),
                per_user: 1,
            }),
            queued_bytes: FairSemaphore::new(ShareLimits {
                total: max_bytes,
                all_users: max_bytes / 4 * 3,
                per_user: max_bytes / 4,
            }),
        }
    }

    async fn run<T, F>(&self, size: usize, work: F) -> Result<T, Overloaded>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        if size <= MAX_INLINE_BYTES {
            return Ok(work());
        }
        let reservation = self
            .queued_bytes
            .try_acquire(current_user(), size)
            .ok_or(Overloaded)?;
        let permit = self.threads.acquire(current_user(), 1).await;
        let task = tokio::task::spawn_blocking(move || {
            let _guards = (reservation, permit);
            work()
        });
        match task.await {
            Ok(value) => Ok(value),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down.
            Err(_) => Err(Overloaded),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, mpsc};
    use std::thread;

    use super::*;
    use crate::shares::on_behalf_of;

    #[tokio::test]
    async fn only_large_input_runs_on_blocking_thread() {
        let current = thread::current().id();
        let pool = Pool::new(1, 1024 * 1024);
        assert_eq!(
            pool.run(MAX_INLINE_BYTES, || thread::current().id()).await,
            Ok(current)
        );
        assert_ne!(
            pool.run(MAX_INLINE_BYTES + 1, || thread::current().id())
                .await,
            Ok(current)
        );
    }

    #[tokio::test]
    async fn queue_is_bounded_and_abandoned_work_holds_its_permit() {
        let size = MAX_INLINE_BYTES + 1;
        let pool = Arc::new(Pool::new(1, 2 * size));
        let (release, wait) = mpsc::channel::<()>();
        let (started, mut has_started) = tokio::sync::mpsc::unbounded_channel();
        let first = tokio::spawn({
            let pool = Arc::clone(&pool);
            async move {
                let work = move || {
                    started.send(()).unwrap();
                    wait.recv().unwrap();
                };
                pool.run(size, work).await
            }
        });
        has_started.recv().await.unwrap();
        first.abort();
        assert!(first.await.unwrap_err().is_cancelled());

        let mut second = Box::pin(pool.run(size, || 2));
        assert!(futures::poll!(&mut second).is_pending());
        assert_eq!(pool.run(size, || 3).await, Err(Overloaded));
        release.send(()).unwrap();
        assert_eq!(second.await, Ok(2));
        assert!(pool.queued_bytes.try_acquire(None, 2 * size).is_some());
    }

    #[tokio::test]
    async fn user_fills_only_one_share_of_queue_and_admins_keep_reserve() {
        let size = MAX_INLINE_BYTES + 1;
        let pool = Pool::new(1, 4 * size);
        let busy = pool.threads.acquire(None, 1).await;
        let users = [
            Some("ann"),
            Some("ann"),
            Some("bob"),
            Some("cy"),
            Some("di"),
            None,
        ];
        let requests =
            users.map(|user| on_behalf_of(user.map(str::to_owned), pool.run(size, || ())));
        let mut results = futures::future::join_all(requests);
        assert!(futures::poll!(&mut results).is_pending());
        drop(busy);
        let accepted: Vec<_> = results.await.iter().map(Result::is_ok).collect();
        assert_eq!(accepted, [true, false, true, true, false, true]);
    }
}
