//! Disk thread with group commit: it batches queued writes, syncs once, and then completes each of
//! them.
//!
//! No write completes before its sync. After the first failure nothing more is written, because the
//! disk state after a failed fsync is unknown.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{
    UnboundedReceiver, UnboundedSender, WeakUnboundedSender, unbounded_channel,
};

use crate::disk::{Disk, DiskWrite, MAX_WRITE_BYTES};
use crate::state::command::MAX_COMMAND_BYTES;
use crate::{metrics, sim::failpoint};

/// Size at which a group stops accepting jobs. Leaves enough headroom for the last job to be a
/// command of the maximum size.
const MAX_GROUP_BYTES: usize = (MAX_WRITE_BYTES - MAX_COMMAND_BYTES) / 2;

/// Callback invoked on the disk thread once the changes are durable or have failed.
pub(crate) type WriteCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

struct Job {
    changes: Vec<DiskWrite>,
    /// `None` if no caller is waiting.
    callback: Option<WriteCallback>,
}

/// Submits changes to the disk thread. The thread exits once the last handle is dropped and all
/// changes are written.
#[derive(Clone, Debug)]
pub(crate) struct DiskWriter {
    jobs: UnboundedSender<Job>,
    /// See [`WritePosition`].
    position: Arc<AtomicU64>,
}

/// Observes the disk thread without keeping it alive.
#[derive(Debug)]
pub(crate) struct WriteProgress {
    jobs: WeakUnboundedSender<Job>,
    position: Arc<AtomicU64>,
    failed_test: Arc<OnceLock<String>>,
}

/// Number of times that the disk thread has started or finished a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WritePosition(u64);

impl WritePosition {
    pub(crate) fn is_writing(self) -> bool {
        self.0 & 1 == 1
    }
}

impl WriteProgress {
    pub(crate) fn position(&self) -> WritePosition {
        WritePosition(self.position.load(Ordering::Relaxed))
    }

    /// Starts a write without changes, which reaches the disk like any other.
    pub(crate) fn test_disk(&self) {
        let failed_test = Arc::clone(&self.failed_test);
        let callback: WriteCallback = Box::new(move |result| {
            if let Err(error) = result {
                failed_test.get_or_init(|| format!("failed to write to the disk: {error}"));
            }
        });
        if let Some(jobs) = self.jobs.upgrade() {
            // The thread exits only when the store stops.
            let _ = jobs.send(Job {
                changes: Vec::new(),
                callback: Some(callback),
            });
        }
    }

    /// Checks that no [test](Self::test_disk) has failed.
    ///
    /// # Errors
    /// Returns the cause of the first failure.
    pub(crate) fn check_tests(&self) -> Result<(), String> {
        self.failed_test.get().cloned().map_or(Ok(()), Err)
    }
}

/// Thread or task that performs the disk writes.
#[derive(Debug)]
pub(crate) struct DiskTask {
    task: Task,
    disk: Weak<dyn Disk>,
}

#[derive(Debug)]
enum Task {
    /// A thread that may block.
    Thread(JoinHandle<()>),
    /// A task in simulated time.
    Simulated(tokio::task::JoinHandle<()>),
}

impl DiskTask {
    /// Makes writes fail instead of waiting on a full disk, which would block Raft's shutdown.
    pub(crate) fn begin_shutdown(&self) {
        if let Some(disk) = self.disk.upgrade() {
            disk.begin_shutdown();
        }
    }

    /// Waits for the thread or task to exit.
    pub(crate) async fn join(self) {
        match self.task {
            Task::Thread(thread) => drop(tokio::task::spawn_blocking(move || thread.join()).await),
            Task::Simulated(task) => drop(task.await),
        }
    }
}

impl DiskWriter {
    /// Starts the disk thread.
    ///
    /// # Errors
    /// Returns an error if the thread cannot be spawned.
    pub(crate) fn start(disk: Arc<dyn Disk>) -> io::Result<(Self, DiskTask)> {
        let (jobs, queue) = unbounded_channel();
        // No timer or I/O driver is needed, because the runtime only waits for jobs.
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let weak = Arc::downgrade(&disk);
        let position = Arc::<AtomicU64>::default();
        let writing = run(disk, queue, Arc::clone(&position));
        let thread = std::thread::Builder::new()
            .name("store-disk".into())
            .spawn(move || runtime.block_on(writing))?;
        let task = Task::Thread(thread);
        Ok((Self { jobs, position }, DiskTask { task, disk: weak }))
    }

    /// Starts a task on the current runtime instead of a thread, for a simulated disk that never
    /// blocks.
    pub(crate) fn start_simulated(disk: Arc<dyn Disk>) -> (Self, DiskTask) {
        let (jobs, queue) = unbounded_channel();
        let weak = Arc::downgrade(&disk);
        let position = Arc::<AtomicU64>::default();
        let task = Task::Simulated(tokio::spawn(run(disk, queue, Arc::clone(&position))));
        (Self { jobs, position }, DiskTask { task, disk: weak })
    }

    /// Returns an observer of the disk thread.
    pub(crate) fn progress(&self) -> WriteProgress {
        WriteProgress {
            jobs: self.jobs.downgrade(),
            position: Arc::clone(&self.position),
            failed_test: Arc::default(),
        }
    }

    /// Writes `changes` and calls `callback` once they are durable. Writes are applied in call
    /// order.
    pub(crate) fn write(&self, changes: Vec<DiskWrite>, callback: WriteCallback) {
        let job = Job {
            changes,
            callback: Some(callback),
        };
        if let Err(unsent) = self.jobs.send(job)
            && let Some(callback) = unsent.0.callback
        {
            callback(Err(stopped_error()));
        }
    }

    /// Writes `changes` without waiting for the result.
    pub(crate) fn write_detached(&self, changes: Vec<DiskWrite>) {
        // If the thread has exited, it has already reported its failure to all waiters.
        let _ = self.jobs.send(Job {
            changes,
            callback: None,
        });
    }
}

async fn run(disk: Arc<dyn Disk>, mut queue: UnboundedReceiver<Job>, position: Arc<AtomicU64>) {
    let mut failed: Option<io::Error> = None;
    while let Some(group) = next_group(&mut queue).await {
        #[cfg(feature = "mutants")]
        let group = maybe_ack_before_sync(group);
        position.fetch_add(1, Ordering::Relaxed);
        let result = match &failed {
            Some(error) => Err(clone_error(error)),
            None => commit(&*disk, &group.changes).await,
        };
        position.fetch_add(1, Ordering::Relaxed);
        if let (Err(error), None) = (&result, &failed) {
            tracing::error!(%error, "disk write failed; stopping the store");
            failed = Some(clone_error(error));
        }
        failpoint::kill_if_enabled("after-log-sync");
        for callback in group.callbacks {
            callback(match &result {
                Ok(()) => Ok(()),
                Err(error) => Err(clone_error(error)),
            });
        }
    }
    if failed.is_none()
        && let Err(error) = disk.sync()
    {
        tracing::warn!(%error, "final sync of the store failed");
    }
}

/// Changes that share one write and sync.
#[derive(Default)]
struct Group {
    changes: Vec<DiskWrite>,
    bytes: usize,
    callbacks: Vec<WriteCallback>,
}

impl Group {
    fn add(&mut self, job: Job) {
        self.bytes += job.changes.iter().map(DiskWrite::max_size).sum::<usize>();
        self.changes.extend(job.changes);
        self.callbacks.extend(job.callback);
    }
}

/// Waits for a job and adds any other queued jobs, in order. Returns `None` once the queue is
/// closed.
async fn next_group(queue: &mut UnboundedReceiver<Job>) -> Option<Group> {
    let mut group = Group::default();
    group.add(queue.recv().await?);
    while group.bytes < MAX_GROUP_BYTES
        && let Ok(job) = queue.try_recv()
    {
        group.add(job);
    }
    Some(group)
}

/// Mutant: completes the writes before they reach the disk.
#[cfg(feature = "mutants")]
fn maybe_ack_before_sync(mut group: Group) -> Group {
    if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::AcknowledgeBeforeSync) {
        for callback in std::mem::replace(&mut group.callbacks, vec![Box::new(drop)]) {
            callback(Ok(()));
        }
    }
    group
}

/// Writes and syncs, even if no caller is waiting. Only the last write may be incomplete after a
/// power loss, because the disk treats anything else as corruption.
async fn commit(disk: &dyn Disk, changes: &[DiskWrite]) -> io::Result<()> {
    let start = Instant::now();
    disk.write(changes)?;
    let delay = disk.sync_delay();
    if delay > Duration::ZERO {
        tokio::time::sleep(delay).await;
    }
    failpoint::kill_if_enabled("before-log-sync");
    disk.sync()?;
    metrics::record_fsync(start.elapsed());
    Ok(())
}

fn clone_error(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

fn stopped_error() -> io::Error {
    io::Error::other("the disk thread has stopped")
}

#[cfg(test)]
mod tests;
