//! Disk thread: gathers what waits, writes it, syncs once, completes each with its result (group commit).
//!
//! Nothing is completed before the sync. After the first failure nothing is written any more: what a failed fsync left
//! on the disk is unknown.

use std::io;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::disk::{Disk, DiskWrite, LARGEST};
use crate::state::command::MAX_COMMAND;
use crate::{metrics, sim::failpoint};

/// Bytes of changes after which no more come along. With the largest command as the last of them, a disk can still take
/// them.
const MUCH: usize = (LARGEST - MAX_COMMAND) / 2;

/// Called on the disk thread once the changes are durable, or never will be.
pub(crate) type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

struct Job {
    changes: Vec<DiskWrite>,
    /// `None`: nobody waits.
    done: Option<Done>,
}

/// Hands changes to the disk thread. The thread ends when the last handle is gone and everything is written.
#[derive(Clone, Debug)]
pub(crate) struct DiskWriter {
    jobs: UnboundedSender<Job>,
}

/// Thread or task that runs the disk.
#[derive(Debug)]
pub(crate) struct DiskTask {
    task: Task,
    disk: Weak<dyn Disk>,
}

#[derive(Debug)]
enum Task {
    /// A thread that may block.
    Thread(JoinHandle<()>),
    /// A task in the time of a simulation.
    Simulated(tokio::task::JoinHandle<()>),
}

impl DiskTask {
    /// Lets no write wait for a full disk any more, which would keep Raft from ending.
    pub(crate) fn hurry(&self) {
        if let Some(disk) = self.disk.upgrade() {
            disk.hurry();
        }
    }

    /// Waits for its end.
    pub(crate) async fn ended(self) {
        match self.task {
            Task::Thread(thread) => drop(tokio::task::spawn_blocking(move || thread.join()).await),
            Task::Simulated(task) => drop(task.await),
        }
    }
}

impl DiskWriter {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub(crate) fn start(disk: Arc<dyn Disk>) -> io::Result<(Self, DiskTask)> {
        let (jobs, queue) = unbounded_channel();
        // Without clock and I/O: it only waits for jobs.
        let runtime = tokio::runtime::Builder::new_current_thread().build()?;
        let weak = Arc::downgrade(&disk);
        let thread = std::thread::Builder::new()
            .name("store-disk".into())
            .spawn(move || runtime.block_on(run(disk, queue)))?;
        let task = Task::Thread(thread);
        Ok((Self { jobs }, DiskTask { task, disk: weak }))
    }

    /// Starts a task of the present runtime instead: the disk is a simulated one, which never blocks.
    pub(crate) fn start_simulated(disk: Arc<dyn Disk>) -> (Self, DiskTask) {
        let (jobs, queue) = unbounded_channel();
        let weak = Arc::downgrade(&disk);
        let task = Task::Simulated(tokio::spawn(run(disk, queue)));
        (Self { jobs }, DiskTask { task, disk: weak })
    }

    /// Writes changes and calls back when they are durable. Order is that of the calls.
    pub(crate) fn write(&self, changes: Vec<DiskWrite>, done: Done) {
        let job = Job {
            changes,
            done: Some(done),
        };
        if let Err(refused) = self.jobs.send(job)
            && let Some(done) = refused.0.done
        {
            done(Err(stopped()));
        }
    }

    /// The same for changes that nobody waits for.
    pub(crate) fn write_lazily(&self, changes: Vec<DiskWrite>) {
        // A thread that is gone has told everyone who waited.
        let _ = self.jobs.send(Job {
            changes,
            done: None,
        });
    }
}

async fn run(disk: Arc<dyn Disk>, mut queue: UnboundedReceiver<Job>) {
    let mut failed: Option<io::Error> = None;
    while let Some(group) = gather(&mut queue).await {
        #[cfg(feature = "mutants")]
        let group = too_early(group);
        let result = match &failed {
            Some(error) => Err(copy(error)),
            None => commit(&*disk, &group.changes).await,
        };
        if let (Err(error), None) = (&result, &failed) {
            tracing::error!(%error, "the disk failed; the store stops");
            failed = Some(copy(error));
        }
        failpoint::reach("after-log-sync");
        for done in group.waiting {
            done(match &result {
                Ok(()) => Ok(()),
                Err(error) => Err(copy(error)),
            });
        }
    }
    if failed.is_none()
        && let Err(error) = disk.sync()
    {
        tracing::warn!(%error, "the last sync of the store failed");
    }
}

/// Changes that are written in one go.
#[derive(Default)]
struct Group {
    changes: Vec<DiskWrite>,
    bytes: usize,
    waiting: Vec<Done>,
}

impl Group {
    fn add(&mut self, job: Job) {
        self.bytes += job.changes.iter().map(DiskWrite::bytes).sum::<usize>();
        self.changes.extend(job.changes);
        self.waiting.extend(job.done);
    }
}

/// Gathers what waits, in order. `None` when there will never be more.
async fn gather(queue: &mut UnboundedReceiver<Job>) -> Option<Group> {
    let mut group = Group::default();
    group.add(queue.recv().await?);
    while group.bytes < MUCH
        && let Ok(job) = queue.try_recv()
    {
        group.add(job);
    }
    Some(group)
}

/// The bug: everybody is told before anything is written.
#[cfg(feature = "mutants")]
fn too_early(mut group: Group) -> Group {
    if crate::sim::mutants::is(crate::sim::mutants::Mutant::AcknowledgeBeforeSync) {
        for done in std::mem::replace(&mut group.waiting, vec![Box::new(drop)]) {
            done(Ok(()));
        }
    }
    group
}

/// Writes and syncs, also what nobody waits for: after a power loss only the last write may be incomplete. A disk takes
/// anything else for damage.
async fn commit(disk: &dyn Disk, changes: &[DiskWrite]) -> io::Result<()> {
    let start = Instant::now();
    disk.write(changes)?;
    let delay = disk.delay();
    if delay > Duration::ZERO {
        tokio::time::sleep(delay).await;
    }
    failpoint::reach("before-log-sync");
    disk.sync()?;
    metrics::synced(start.elapsed());
    Ok(())
}

fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

fn stopped() -> io::Error {
    io::Error::other("the disk thread has stopped")
}

#[cfg(test)]
mod tests;
