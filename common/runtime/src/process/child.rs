//! A running child process.

use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::spawner;

/// A child in its own process group, so that signals sent to the parent's group do not reach it.
/// Dropping it kills the group.
#[derive(Debug)]
pub struct Child {
    child: tokio::process::Child,
    pid: Option<Pid>,
}

impl Child {
    /// Spawns a command.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub async fn spawn(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        let child = spawner::spawn(command).await?;
        let pid = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(Pid::from_raw);
        Ok(Self { child, pid })
    }

    /// Returns the process ID, or `None` once the child has been reaped.
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits for the child to exit. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the exit status is unavailable.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Returns the exit status, or `None` if the child is still running.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Sends SIGTERM to the child.
    pub fn terminate(&self) {
        self.signal(Signal::TERM, kill_process);
    }

    /// Sends SIGKILL to the child's group and to the groups of its children.
    pub fn kill(&self) {
        self.signal(Signal::KILL, signal_all);
    }

    /// Pauses (SIGSTOP) or resumes (SIGCONT) the processes that [`kill`](Self::kill) targets.
    pub fn set_frozen(&self, frozen: bool) {
        let signal = if frozen { Signal::STOP } else { Signal::CONT };
        self.signal(signal, signal_all);
    }

    /// Sends SIGTERM and kills the child if it has not exited after `timeout`.
    ///
    /// # Errors
    /// Fails if the exit status is unavailable.
    pub async fn stop(&mut self, timeout: Duration) -> io::Result<ExitStatus> {
        self.terminate();
        if let Ok(status) = tokio::time::timeout(timeout, self.wait()).await {
            return status;
        }
        self.kill();
        self.wait().await
    }

    fn signal(&self, signal: Signal, send: impl Fn(Pid, Signal) -> rustix::io::Result<()>) {
        // Once the child is reaped, `id` returns `None` and another process may reuse its PID.
        if let Some(pid) = self.pid
            && self.child.id().is_some()
        {
            // An error means that the child has just exited.
            let _ = send(pid, signal);
        }
    }
}

/// Signals a process's group and the groups led by its children.
fn signal_all(process: Pid, signal: Signal) -> rustix::io::Result<()> {
    // List the children first, because they are reparented when their parent dies.
    let children = children(process);
    let sent = kill_process_group(process, signal);
    for child in children {
        // This fails for a child that leads no group, which was signaled with its parent.
        let _ = kill_process_group(child, signal);
    }
    sent
}

/// Returns the children of `parent` according to `/proc`.
fn children(parent: Pid) -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes =
        entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    processes
        .filter(|process| parent_of(*process) == Some(parent))
        .collect()
}

fn parent_of(process: Pid) -> Option<Pid> {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.as_raw_nonzero())).ok()?;
    // The state and the parent PID follow the command name, which can contain any character.
    let (_, fields) = stat.rsplit_once(')')?;
    Pid::from_raw(fields.split_whitespace().nth(1)?.parse().ok()?)
}

impl Drop for Child {
    fn drop(&mut self) {
        if self.exit_status().is_some() {
            return;
        }
        self.kill();
        // A killed process releases its ports only once it has exited.
        let deadline = Instant::now() + Duration::from_secs(5);
        while self.exit_status().is_none() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use torii_testing::eventually;

    use super::*;

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.arg("-c").arg(script);
        command
    }

    #[tokio::test]
    async fn child_ignoring_sigterm_is_killed_after_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let ready = dir.path().join("ready");
        let script = format!(
            "trap '' TERM; touch {}; while :; do sleep 1; done",
            ready.display()
        );
        let mut child = Child::spawn(sh(&script)).await.unwrap();
        eventually("the trap is set", async || ready.exists()).await;
        let status = child.stop(Duration::from_millis(50)).await.unwrap();
        assert_eq!(status.signal(), Some(9));
    }

    #[tokio::test]
    async fn graceful_stop_returns_child_exit_code() {
        let dir = tempfile::tempdir().unwrap();
        let ready = dir.path().join("ready");
        let script = format!(
            "trap 'exit 7' TERM; touch {}; while :; do sleep 0.05; done",
            ready.display()
        );
        let mut child = Child::spawn(sh(&script)).await.unwrap();
        eventually("the trap is set", async || ready.exists()).await;
        assert_eq!(
            child.stop(Duration::from_secs(20)).await.unwrap().code(),
            Some(7)
        );
        assert!(child.id().is_none());
    }

    #[tokio::test]
    async fn drop_kills_grandchildren() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid");
        let script = format!(
            "sleep 600 & echo $! > {0}.new; mv {0}.new {0}; wait",
            file.display()
        );
        let child = Child::spawn(sh(&script)).await.unwrap();
        eventually("the grandchild starts", async || file.exists()).await;
        let pid: i32 = fs::read_to_string(&file).unwrap().trim().parse().unwrap();
        drop(child);
        let has_exited = || {
            let state = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            state.is_empty() || state.contains(") Z ")
        };
        eventually("the grandchild exits", async || has_exited()).await;
    }
}
