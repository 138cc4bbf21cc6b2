//! The control plane as a process below this one.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

/// Time that the control plane may take to end: less than a pod has for it.
const PATIENCE: Duration = Duration::from_secs(20);

/// Running process, which is killed when this is dropped.
#[derive(Debug)]
pub(super) struct ChildProcess(Child);

impl ChildProcess {
    /// Starts a command with its arguments.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub(super) fn start(command: &[String]) -> io::Result<Self> {
        let [program, arguments @ ..] = command else {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "no command"));
        };
        let mut command = Command::new(program);
        let child = command.args(arguments).kill_on_drop(true).spawn();
        let failed = |error| io::Error::other(format!("{program} cannot be started: {error}"));
        child.map(Self).map_err(failed)
    }

    /// Returns when it has ended. Cancel-safe.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.0.wait().await
    }

    /// Has it end in good order, so that nothing of it is left when the next one begins.
    pub(super) async fn stop(mut self) {
        let pid = self.0.id().and_then(|id| i32::try_from(id).ok());
        if let Some(pid) = pid.and_then(Pid::from_raw) {
            // An error means that it has just ended.
            let _ = kill_process(pid, Signal::TERM);
        }
        if tokio::time::timeout(PATIENCE, self.wait()).await.is_err() {
            tracing::warn!("the control plane does not end: it is killed");
            // An error means the same again.
            let _ = self.0.kill().await;
        }
    }
}
