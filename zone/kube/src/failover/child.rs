//! Runs the control plane as a child process.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

/// Time that the control plane gets to exit after SIGTERM. Shorter than the pod's termination grace
/// period.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// A running child process, killed on drop.
#[derive(Debug)]
pub(super) struct ChildProcess(Child);

impl ChildProcess {
    /// Starts a command with its arguments.
    ///
    /// # Errors
    /// Fails if `command` is empty or the process cannot be spawned.
    pub(super) fn start(command: &[String]) -> io::Result<Self> {
        let [program, arguments @ ..] = command else {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the control plane command is empty",
            ));
        };
        let mut command = Command::new(program);
        let child = command.args(arguments).kill_on_drop(true).spawn();
        let failed = |error| io::Error::other(format!("failed to start {program}: {error}"));
        child.map(Self).map_err(failed)
    }

    /// Waits for the process to exit. Cancel safe.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.0.wait().await
    }

    /// Stops the process gracefully and waits for it to exit, so that it does not overlap with the
    /// next one. Kills it after a timeout.
    pub(super) async fn stop(mut self) {
        let pid = self.0.id().and_then(|id| i32::try_from(id).ok());
        if let Some(pid) = pid.and_then(Pid::from_raw) {
            // An error means that the process has already exited.
            let _ = kill_process(pid, Signal::TERM);
        }
        if tokio::time::timeout(STOP_TIMEOUT, self.wait())
            .await
            .is_err()
        {
            tracing::warn!("control plane did not exit in time; killing it");
            // An error means that the process has already exited.
            let _ = self.0.kill().await;
        }
    }
}
