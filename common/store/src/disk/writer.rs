//! Disk thread with group commit: it batches queued writes, syncs once, and then completes each of
//! them.
//!
//! No write completes before its sync. After the first failure nothing more is written, because the
//! disk state after a failed fsync is unknown.

use std::io;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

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
        let thread = std::thread::Builder::new()
            .name("store-disk".into())
            .spawn(move || runtime.block_on(run(disk, queue)))?;
        let task = Task::Thread(thread);
        Ok((Self { jobs }, DiskTask { task, disk: weak }))
    }

    /// Starts a task on the current runtime instead of a thread, for a simulated disk that never
    /// blocks.
    pub(crate) fn start_simulated(disk: Arc<dyn Disk>) -> (Self, DiskTask) {
        let (jobs, queue) = unbounded_channel();
        let weak = Arc::downgrade(&disk);
        let task = Task::Simulated(tokio::spawn(run(disk, queue)));
        (Self { jobs }, DiskTask { task, disk: weak })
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

async fn run(disk: Arc<dyn Disk>, mut queue: UnboundedReceiver<Job>) {
    let mut failed: Option<io::Error> = None;
    while let Some(group) = next_group(&mut queue).await {
        #[cfg(feature = "mutants")]
        let group = maybe_ack_before_sync(group);
        let result = match &failed {
            Some(error) => Err(clone_error(error)),
            None => commit(&*disk, &group.changes).await,
        };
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
