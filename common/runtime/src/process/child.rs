//! A running child.

use std::fs;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::spawner;

/// A running child in a process group of its own: only we send it signals, whoever sends some to our group. Dropping it kills it, and the
/// group.
#[derive(Debug)]
pub struct Child {
    child: tokio::process::Child,
    pid: Option<Pid>,
}

impl Child {
    /// Starts a command.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub async fn spawn(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        let child = spawner::spawn(command).await?;
        let pid = child
            .id()
            .and_then(|id| i32::try_from(id).ok())
            .and_then(Pid::from_raw);
        Ok(Self { child, pid })
    }

    /// Process id; `None` once its end was waited for.
    pub fn id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits for its end. Cancel-safe.
    ///
    /// # Errors
    /// When the system cannot tell.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Exit status, or `None` while it runs.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Asks it to stop (SIGTERM).
    pub fn terminate(&self) {
        self.signal(Signal::TERM, kill_process);
    }

    /// Kills it, its group, and the groups of its own children (SIGKILL).
    pub fn kill(&self) {
        self.signal(Signal::KILL, signal_all);
    }

    /// Stands all that [`kill`](Self::kill) ends still (SIGSTOP), or lets it go on (SIGCONT).
    pub fn freeze(&self, frozen: bool) {
        let signal = if frozen { Signal::STOP } else { Signal::CONT };
        self.signal(signal, signal_all);
    }

    /// Asks it to stop, and kills it after `deadline`.
    ///
    /// # Errors
    /// When the system cannot tell how it ended.
    pub async fn stop(&mut self, deadline: Duration) -> io::Result<ExitStatus> {
        self.terminate();
        if let Ok(status) = tokio::time::timeout(deadline, self.wait()).await {
            return status;
        }
        self.kill();
        self.wait().await
    }

    fn signal(&self, signal: Signal, send: impl Fn(Pid, Signal) -> rustix::io::Result<()>) {
        // A process that was waited for has given its id back: another may have it. `id` knows.
        let Some(pid) = self.pid.filter(|_| self.child.id().is_some()) else {
            return;
        };
        // An error means that it has just ended.
        let _ = send(pid, signal);
    }
}

/// Sends a signal to a process's group, and to the groups that its children lead.
fn signal_all(process: Pid, signal: Signal) -> rustix::io::Result<()> {
    // First: whoever loses his parent gets another one.
    let children = children(process);
    let sent = kill_process_group(process, signal);
    for child in children {
        // One that leads no group was in the first one.
        let _ = kill_process_group(child, signal);
    }
    sent
}

/// Processes that this one has started, as far as the system tells.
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
    // Behind the program's name, which may have anything in it: state, parent.
    let (_, fields) = stat.rsplit_once(')')?;
    Pid::from_raw(fields.split_whitespace().nth(1)?.parse().ok()?)
}

impl Drop for Child {
    fn drop(&mut self) {
        if self.ended().is_some() {
            return;
        }
        self.kill();
        // A killed process gives its ports back when it is gone, not when it is killed.
        let deadline = Instant::now() + Duration::from_secs(5);
        while self.ended().is_none() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.arg("-c").arg(script);
        command
    }

    #[tokio::test]
    async fn a_child_that_ignores_sigterm_is_killed_after_the_deadline() {
        let folder = tempfile::tempdir().unwrap();
        let ready = folder.path().join("ready");
        let script = format!(
            "trap '' TERM; touch {}; while :; do sleep 1; done",
            ready.display()
        );
        let mut child = Child::spawn(sh(&script)).await.unwrap();
        while !ready.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let status = child.stop(Duration::from_millis(50)).await.unwrap();
        assert_eq!(status.signal(), Some(9));
    }

    #[tokio::test]
    async fn a_child_that_obeys_keeps_its_own_exit_code() {
        let folder = tempfile::tempdir().unwrap();
        let ready = folder.path().join("ready");
        let script = format!(
            "trap 'exit 7' TERM; touch {}; while :; do sleep 0.05; done",
            ready.display()
        );
        let mut child = Child::spawn(sh(&script)).await.unwrap();
        while !ready.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(
            child.stop(Duration::from_secs(20)).await.unwrap().code(),
            Some(7)
        );
        assert!(child.id().is_none());
    }

    #[tokio::test]
    async fn dropping_a_group_takes_the_grandchildren_along() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let script = format!(
            "sleep 600 & echo $! > {0}.new; mv {0}.new {0}; wait",
            file.display()
        );
        let child = Child::spawn(sh(&script)).await.unwrap();
        while !file.exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let pid: i32 = fs::read_to_string(&file).unwrap().trim().parse().unwrap();
        drop(child);
        let gone = || {
            let state = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            state.is_empty() || state.contains(") Z ")
        };
        let deadline = Instant::now() + Duration::from_secs(20);
        while !gone() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert!(gone());
    }
}
