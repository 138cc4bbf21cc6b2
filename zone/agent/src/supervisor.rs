//! Runs Envoy, drains it on a signal and exits with its exit code.

use std::future::Future;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use torii_runtime::StopSignals;

use torii_runtime::process::Child;

use super::admin::EnvoyAdmin;
use super::drain::{Drain, DrainStep};
use super::{DataplaneError, LocalServices, XdsProxy};

const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The components and timeouts involved in a graceful shutdown.
#[derive(Debug)]
pub(crate) struct ShutdownPlan {
    /// The xDS proxy to the zone.
    pub(crate) xds_proxy: XdsProxy,
    /// The sidecar's local services, if any.
    pub(crate) local_services: Option<LocalServices>,
    /// The Envoy admin API.
    pub(crate) admin: EnvoyAdmin,
    /// Maximum time to drain in-flight requests.
    pub(crate) drain_time: Duration,
    /// Minimum time to keep accepting connections.
    pub(crate) min_drain_time: Duration,
    /// Maximum time for Envoy to exit after draining.
    pub(crate) stop_timeout: Duration,
}

/// Runs Envoy until it exits and returns its exit code.
///
/// On the first signal, the proxy deregisters from its zone and drains. A second signal kills
/// Envoy.
///
/// # Errors
/// Fails if Envoy cannot be started.
pub(crate) async fn supervise(
    command: Command,
    shutdown: &ShutdownPlan,
    signals: &mut StopSignals,
) -> Result<u8, DataplaneError> {
    let mut envoy = Child::spawn(command).await.map_err(DataplaneError::Run)?;
    tracing::info!(pid = envoy.id(), "started Envoy");
    tokio::select! {
        status = envoy.wait() => {
            let status = status.map_err(DataplaneError::Run)?;
            tracing::warn!(%status, "Envoy exited");
            return Ok(exit_code(status));
        }
        name = signals.next() => {
            tracing::info!(signal = name, "draining Envoy; a second signal stops it immediately");
        }
    }
    tokio::select! {
        status = envoy.wait() => return status.map(exit_code).map_err(DataplaneError::Run),
        () = shutdown.drain() => {}
        name = signals.next() => {
            tracing::warn!(signal = name, "killing Envoy");
            envoy.kill();
            return envoy.wait().await.map(exit_code).map_err(DataplaneError::Run);
        }
    }
    let status = stop(&mut envoy, shutdown.stop_timeout, signals.next()).await?;
    Ok(exit_code(status))
}

impl ShutdownPlan {
    /// Returns when no requests are in flight or the drain times out.
    async fn drain(&self) {
        self.xds_proxy.shut_down();
        if let Some(local_services) = &self.local_services {
            local_services.withdraw();
        }
        if let Err(error) = self.admin.fail_health_check().await {
            tracing::warn!(%error, "failed to start draining Envoy; stopping it now");
            return;
        }
        let started = Instant::now();
        let mut drain = Drain::new(self.drain_time, self.min_drain_time);
        loop {
            let step = match self.admin.downstream_load().await {
                Ok(load) => drain.step(started.elapsed(), load),
                Err(error) => {
                    tracing::warn!(%error, "failed to read Envoy's active requests; stopping it now");
                    return;
                }
            };
            match step {
                DrainStep::Wait => {}
                DrainStep::CloseListeners => {
                    if let Err(error) = self.admin.close_listeners().await {
                        tracing::warn!(%error, "failed to close Envoy's listeners");
                    }
                }
                DrainStep::Stop { interrupted: 0 } => return,
                DrainStep::Stop {
                    interrupted: remaining,
                } => {
                    tracing::warn!(
                        remaining,
                        "--drain-time elapsed; interrupting in-flight requests"
                    );
                    return;
                }
            }
            // Envoy has no idle notification, so poll.
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    }
}

async fn stop(
    envoy: &mut Child,
    timeout: Duration,
    next_signal: impl Future<Output = &'static str>,
) -> Result<ExitStatus, DataplaneError> {
    envoy.terminate();
    tokio::select! {
        status = envoy.wait() => return status.map_err(DataplaneError::Run),
        () = tokio::time::sleep(timeout) => tracing::warn!("timed out waiting for Envoy to stop; killing it"),
        name = next_signal => tracing::warn!(signal = name, "killing Envoy"),
    }
    envoy.kill();
    envoy.wait().await.map_err(DataplaneError::Run)
}

/// Returns the exit code as a shell reports it: 128 plus the signal number if a signal terminated
/// the process.
fn exit_code(status: ExitStatus) -> u8 {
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
    async fn returns_child_exit_code() {
        let mut signals = StopSignals::listen().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let zone = "https://127.0.0.1:1".parse().unwrap();
        let (admin, socket) = (dir.path().join("admin.sock"), dir.path().join("zone.sock"));
        let admin = EnvoyAdmin::new(&admin);
        let shutdown = ShutdownPlan {
            xds_proxy: XdsProxy::open(
                &socket,
                &zone,
                crate::ZoneCredentials::with_ca(""),
                admin.clone(),
            )
            .unwrap(),
            local_services: None,
            admin,
            drain_time: Duration::from_secs(10),
            min_drain_time: Duration::ZERO,
            stop_timeout: Duration::from_secs(10),
        };
        for (script, code) in [("exit 5", 5), ("kill -9 $$", 137)] {
            let result = supervise(sh(script), &shutdown, &mut signals).await;
            assert_eq!(result.unwrap(), code, "{script}");
        }
    }

    #[tokio::test]
    async fn second_signal_skips_stop_timeout() {
        let mut child = Child::spawn(sh("trap '' TERM; exec sleep 600"))
            .await
            .unwrap();
        let next_signal = std::future::ready("SIGINT");
        let status = stop(&mut child, Duration::from_secs(600), next_signal)
            .await
            .unwrap();
        assert!(matches!(exit_code(status), 137 | 143), "{status}");
    }
}
