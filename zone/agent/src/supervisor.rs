//! Envoy runs; signals go to it; its end is ours.

use std::future::Future;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use torii_runtime::StopSignals;

use torii_runtime::process::Child;

use super::admin::Admin;
use super::drain::{Drain, DrainStep};
use super::{DataplaneError, LocalServices, XdsProxy};

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Parts of a proxy that take part in its shutdown, with the time limits.
#[derive(Debug)]
pub(crate) struct ShutdownPlan {
    /// The proxy's way to its zone.
    pub(crate) uplink: XdsProxy,
    /// Services for the applications beside it, if it has any.
    pub(crate) beside: Option<LocalServices>,
    /// Envoy's admin interface.
    pub(crate) admin: Admin,
    /// Longest time that open requests may go on.
    pub(crate) drain_time: Duration,
    /// Least time for which new connections are taken.
    pub(crate) notice_time: Duration,
    /// Longest time that Envoy may take to end when nothing is open any more.
    pub(crate) stop_time: Duration,
}

/// Runs Envoy to its end. On a signal it leaves its zone, answers what it was asked, and ends; on a second signal it ends
/// at once. Returns the code to exit with: Envoy's own.
///
/// # Errors
/// When Envoy cannot be started.
pub(crate) async fn supervise(
    command: Command,
    departure: &ShutdownPlan,
    signals: &mut StopSignals,
) -> Result<u8, DataplaneError> {
    let mut envoy = Child::spawn(command).await.map_err(DataplaneError::Run)?;
    tracing::info!(pid = envoy.id(), "Envoy is started");
    tokio::select! {
        status = envoy.wait() => {
            let status = status.map_err(DataplaneError::Run)?;
            tracing::warn!(%status, "Envoy has ended by itself");
            return Ok(code(status));
        }
        name = signals.next() => {
            tracing::info!(signal = name, "Envoy takes leave: open requests go on; a second signal ends it at once");
        }
    }
    tokio::select! {
        status = envoy.wait() => return status.map(code).map_err(DataplaneError::Run),
        () = departure.drain() => {}
        name = signals.next() => {
            tracing::warn!(signal = name, "killing Envoy");
            envoy.kill();
            return envoy.wait().await.map(code).map_err(DataplaneError::Run);
        }
    }
    let status = stop(&mut envoy, departure.stop_time, signals.next()).await?;
    Ok(code(status))
}

impl ShutdownPlan {
    /// Returns when nothing is open any more, or the time is over.
    async fn drain(&self) {
        self.uplink.leave();
        if let Some(beside) = &self.beside {
            beside.leave();
        }
        if let Err(error) = self.admin.fail_health_check().await {
            tracing::warn!(%error, "Envoy cannot be asked to drain: it ends at once");
            return;
        }
        let started = Instant::now();
        let mut drain = Drain::new(self.drain_time, self.notice_time);
        loop {
            let step = match self.admin.load().await {
                Ok(load) => drain.step(started.elapsed(), load),
                Err(error) => {
                    tracing::warn!(%error, "Envoy does not tell what is open: it ends at once");
                    return;
                }
            };
            match step {
                DrainStep::Wait => {}
                DrainStep::CloseListeners => {
                    if let Err(error) = self.admin.close_listeners().await {
                        tracing::warn!(%error, "Envoy's listeners do not close");
                    }
                }
                DrainStep::End { cut: 0 } => return,
                DrainStep::End { cut } => {
                    tracing::warn!(cut, "--drain-time is over: what is open is cut");
                    return;
                }
            }
            // Envoy tells nobody by itself when it is idle.
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

async fn stop(
    envoy: &mut Child,
    deadline: Duration,
    again: impl Future<Output = &'static str>,
) -> Result<ExitStatus, DataplaneError> {
    envoy.terminate();
    tokio::select! {
        status = envoy.wait() => return status.map_err(DataplaneError::Run),
        () = tokio::time::sleep(deadline) => tracing::warn!("Envoy does not stop: killing it"),
        name = again => tracing::warn!(signal = name, "killing Envoy"),
    }
    envoy.kill();
    envoy.wait().await.map_err(DataplaneError::Run)
}

/// Exit code as a shell reports it: 128 and the number of the signal that ended it.
fn code(status: ExitStatus) -> u8 {
    let code = status
        .code()
        .or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sh(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.arg("-c").arg(script);
        command
    }

    #[tokio::test]
    async fn the_exit_code_is_the_childs() {
        let mut signals = StopSignals::listen().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let zone = "https://127.0.0.1:1".parse().unwrap();
        let (admin, socket) = (
            folder.path().join("admin.sock"),
            folder.path().join("zone.sock"),
        );
        let admin = Admin::at(&admin);
        let departure = ShutdownPlan {
            uplink: XdsProxy::open(&socket, &zone, "", None, None, admin.clone()).unwrap(),
            beside: None,
            admin,
            drain_time: Duration::from_secs(10),
            notice_time: Duration::ZERO,
            stop_time: Duration::from_secs(10),
        };
        for (script, code) in [("exit 5", 5), ("kill -9 $$", 137)] {
            let ended = supervise(sh(script), &departure, &mut signals).await;
            assert_eq!(ended.unwrap(), code, "{script}");
        }
    }

    #[tokio::test]
    async fn a_second_signal_does_not_wait_for_the_deadline() {
        let mut child = Child::spawn(sh("trap '' TERM; exec sleep 600"))
            .await
            .unwrap();
        let again = std::future::ready("SIGINT");
        let status = stop(&mut child, Duration::from_secs(600), again)
            .await
            .unwrap();
        assert!(matches!(code(status), 137 | 143), "{status}");
    }
}
