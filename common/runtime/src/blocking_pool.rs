//! Work whose length a caller chooses, such as reading a document: away from the workers, which also answer `/healthy`,
//! and never more of it at a time than leaves them a processor.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use tokio::sync::Semaphore;

/// Input up to this length, in bytes, is worked on where it arrives: a change of threads would cost more.
pub const SMALL: usize = 4 * 1024;
/// Most bytes of input that wait for their turn or are worked on, in the whole process.
const MAX_BYTES: usize = 64 * 1024 * 1024;

/// Refusal of work: there is more to read than this process can read soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node has too much to read at the moment: try again in some seconds")]
pub struct Overloaded;

/// The process has one set of processors, so it has one of these.
static PROCESS: LazyLock<Bench> = LazyLock::new(|| {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Bench::new((processors / 2).max(1), MAX_BYTES)
});

/// Does `work` on an input of `size` bytes, which must cost in proportion to them. Once begun it goes on when the caller
/// gives up, and keeps its place until it ends.
///
/// # Errors
/// [`Overloaded`], at once, when too much is waiting already.
pub async fn run<T, F>(size: usize, work: F) -> Result<T, Overloaded>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    PROCESS.run(size, work).await
}

/// Places to work at, and what may wait for one.
struct Bench {
    places: Arc<Semaphore>,
    bytes: Arc<AtomicUsize>,
    max_bytes: usize,
}

impl Bench {
    fn new(places: usize, max_bytes: usize) -> Self {
        Self {
            places: Arc::new(Semaphore::new(places)),
            bytes: Arc::default(),
            max_bytes,
        }
    }

    async fn run<T, F>(&self, size: usize, work: F) -> Result<T, Overloaded>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        if size <= SMALL {
            return Ok(work());
        }
        let load = self.take(size).ok_or(Overloaded)?;
        let place = Arc::clone(&self.places).acquire_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let _held = (load, place);
            work()
        });
        match done.await {
            Ok(value) => Ok(value),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The process is stopping.
            Err(_) => Err(Overloaded),
        }
    }

    fn take(&self, size: usize) -> Option<Load> {
        let load = Load {
            bytes: Arc::clone(&self.bytes),
            size,
        };
        let before = self.bytes.fetch_add(size, Ordering::Relaxed);
        // Dropped, the load gives back what it took.
        (before.saturating_add(size) <= self.max_bytes).then_some(load)
    }
}

/// Bytes that wait or are worked on, until it is dropped.
struct Load {
    bytes: Arc<AtomicUsize>,
    size: usize,
}

impl Drop for Load {
    fn drop(&mut self) {
        self.bytes.fetch_sub(self.size, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    #[tokio::test]
    async fn large_input_is_worked_on_away_from_the_workers_and_small_input_is_not() {
        let here = thread::current().id();
        let bench = Bench::new(1, 1024 * 1024);
        assert_eq!(bench.run(SMALL, || thread::current().id()).await, Ok(here));
        assert_ne!(
            bench.run(SMALL + 1, || thread::current().id()).await,
            Ok(here)
        );
    }

    #[tokio::test]
    async fn what_waits_is_bounded_and_an_abandoned_work_keeps_its_place_until_it_ends() {
        let size = SMALL + 1;
        let bench = Arc::new(Bench::new(1, 2 * size));
        let (go, wait) = mpsc::channel::<()>();
        let (begun, mut has_begun) = tokio::sync::mpsc::unbounded_channel();
        let first = tokio::spawn({
            let bench = Arc::clone(&bench);
            async move {
                let work = move || {
                    begun.send(()).unwrap();
                    wait.recv().unwrap();
                };
                bench.run(size, work).await
            }
        });
        has_begun.recv().await.unwrap();
        first.abort();
        assert!(first.await.unwrap_err().is_cancelled());

        let mut second = Box::pin(bench.run(size, || 2));
        assert!(futures::poll!(&mut second).is_pending());
        assert_eq!(bench.run(size, || 3).await, Err(Overloaded));
        go.send(()).unwrap();
        assert_eq!(second.await, Ok(2));
        assert_eq!(bench.bytes.load(Ordering::Relaxed), 0);
    }
}
