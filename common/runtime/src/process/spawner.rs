//! A dedicated thread that spawns all children.
//!
//! The parent-death signal fires when the parent *thread* exits. A child spawned on a runtime
//! worker would be killed when that worker stops, whereas this thread lives as long as the process.

use std::io;
use std::process::Command;
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};
use std::thread;

use tokio::process::Child;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

struct Job {
    command: Command,
    runtime: Handle,
    reply: oneshot::Sender<io::Result<Child>>,
}

// A global is fine here: the thread is stateless, and a second one would be harmless.
static JOBS: OnceLock<Option<Sender<Job>>> = OnceLock::new();

/// Spawns a command on the dedicated thread.
pub(super) async fn spawn(command: Command) -> io::Result<Child> {
    let thread_exited = || io::Error::other("the spawner thread has exited");
    let (reply, result) = oneshot::channel();
    let job = Job {
        command,
        runtime: Handle::current(),
        reply,
    };
    let jobs = JOBS.get_or_init(start).as_ref().ok_or_else(thread_exited)?;
    jobs.send(job).map_err(|_| thread_exited())?;
    result.await.map_err(|_| thread_exited())?
}

fn start() -> Option<Sender<Job>> {
    let (jobs, received) = channel::<Job>();
    let thread = thread::Builder::new().name("spawner".to_owned());
    let run = move || {
        while let Ok(job) = received.recv() {
            let _runtime = job.runtime.enter();
            let mut command = tokio::process::Command::from(job.command);
            let child = command.kill_on_drop(true).spawn();
            // If the caller is gone, dropping the child kills it.
            drop(job.reply.send(child));
        }
    };
    thread.spawn(run).ok().map(|_| jobs)
}
