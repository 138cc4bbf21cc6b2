//! Bounded pool for CPU-heavy work whose size a client controls, such as parsing a document.
//!
//! The work runs outside the async workers, which also serve `/healthy`, and uses at most half of
//! the CPUs (at least one).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use tokio::sync::Semaphore;

/// Inputs of at most this many bytes run inline, because switching threads would cost more.
pub const MAX_INLINE_BYTES: usize = 4 * 1024;
/// Maximum total size in bytes of the queued and running inputs in this process.
const MAX_QUEUED_BYTES: usize = 64 * 1024 * 1024;

/// The blocking pool's queue is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node is overloaded; try again in a few seconds")]
pub struct Overloaded;

/// One pool per process, because all work shares the same CPUs.
static POOL: LazyLock<Pool> = LazyLock::new(|| {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Pool::new((processors / 2).max(1), MAX_QUEUED_BYTES)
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
    permits: Arc<Semaphore>,
    queued_bytes: Arc<AtomicUsize>,
    max_bytes: usize,
}

impl Pool {
    fn new(permits: usize, max_bytes: usize) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(permits)),
            queued_bytes: Arc::default(),
            max_bytes,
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
        let reservation = self.reserve(size).ok_or(Overloaded)?;
        let permit = Arc::clone(&self.permits).acquire_owned().await;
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

    fn reserve(&self, size: usize) -> Option<Reservation> {
        let reservation = Reservation {
            queued_bytes: Arc::clone(&self.queued_bytes),
            size,
        };
        let before = self.queued_bytes.fetch_add(size, Ordering::Relaxed);
        // On overflow, dropping the reservation releases the bytes again.
        (before.saturating_add(size) <= self.max_bytes).then_some(reservation)
    }
}

/// Bytes counted against the queue limit until this is dropped.
struct Reservation {
    queued_bytes: Arc<AtomicUsize>,
    size: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.queued_bytes.fetch_sub(self.size, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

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
        assert_eq!(pool.queued_bytes.load(Ordering::Relaxed), 0);
    }
}
