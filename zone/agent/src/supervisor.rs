//! Runs Envoy, drains it on a command and exits with its exit code.

use std::future::Future;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use torii_runtime::process::Child;

use super::admin::EnvoyAdmin;
use super::drain::{Drain, DrainStep};
use super::port_steering::PortSteering;
use super::worker::{self, next_command};
use super::{DataplaneError, LocalServices, XdsProxy};

const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(100);
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the open requests of an Envoy that has handed over, while its configuration is the current one.
const HAND_OVER_TIME: Duration = Duration::from_hours(1);

/// The components and timeouts involved in a graceful shutdown.
#[derive(Debug)]
pub(crate) struct ShutdownPlan {
    /// The xDS proxy to the zone.
    pub(crate) xds_proxy: XdsProxy,
    /// The sidecar's local services, if any.
    pub(crate) local_services: Option<LocalServices>,
    /// The Envoy admin API.
    pub(crate) admin: EnvoyAdmin,
    /// Envoy's ports, which a successor shares.
    pub(crate) ports: PortSteering,
    /// Whether the zone forgets the proxy when it stops.
    pub(crate) deregisters: bool,
    /// Maximum time to drain in-flight requests.
    pub(crate) drain_time: Duration,
    /// Minimum time to keep accepting connections.
    pub(crate) min_drain_time: Duration,
    /// Maximum time for Envoy to exit after draining.
    pub(crate) stop_timeout: Duration,
}

/// Runs Envoy until it exits. Returns its exit code, and whether it handed over to another one.
///
/// `serving` runs until a handover or a drain begins. `on_hand_over` is called before the listeners
/// close.
///
/// # Errors
/// Fails if Envoy cannot be started.
pub(crate) async fn supervise(
    command: Command,
    shutdown: &ShutdownPlan,
    commands: &mut mpsc::Receiver<worker::Command>,
    serving: impl Future<Output = !>,
    on_hand_over: impl FnOnce(),
) -> Result<(u8, bool), DataplaneError> {
    let mut envoy = Child::spawn(command).await.map_err(DataplaneError::Run)?;
    tracing::info!(pid = envoy.id(), "started Envoy");
    let stop_command = tokio::select! {
        status = envoy.wait() => {
            let status = status.map_err(DataplaneError::Run)?;
            tracing::warn!(%status, "Envoy exited");
            return Ok((exit_code(status), false));
        }
        command = shutdown.next_stop(commands) => command,
        never = serving => match never {},
    };
    let hands_over = stop_command == worker::Command::HandOver;
    if hands_over {
        on_hand_over();
    }
    let must_end = CancellationToken::new();
    let mut killed = std::pin::pin!(async {
        let mut command = stop_command;
        while command != worker::Command::Kill {
            if command == worker::Command::Drain {
                must_end.cancel();
            }
            command = shutdown.next_stop(commands).await;
        }
    });
    let status = tokio::select! {
        biased;
        () = &mut killed => {
            envoy.kill();
            envoy.wait().await.map_err(DataplaneError::Run)
        }
        status = envoy.wait() => status.map_err(DataplaneError::Run),
        () = shutdown.drain(hands_over, &must_end) => stop(&mut envoy, shutdown.stop_timeout, killed).await,
    };
    Ok((exit_code(status?), hands_over))
}

impl ShutdownPlan {
    /// Carries out commands until one ends the worker, and returns that one.
    async fn next_stop(&self, commands: &mut mpsc::Receiver<worker::Command>) -> worker::Command {
        loop {
            match next_command(commands).await {
                worker::Command::Pause => {
                    self.xds_proxy.set_paused(true);
                    self.ports.keep().await;
                    self.save().await;
                }
                worker::Command::Resume => {
                    self.xds_proxy.set_paused(false);
                    // The successor may have failed just after it took the ports over.
                    self.ports.keep().await;
                }
                worker::Command::ReopenLogs => match self.admin.reopen_logs().await {
                    Ok(()) => tracing::info!("reopened Envoy's logs"),
                    Err(error) => tracing::warn!(%error, "failed to reopen Envoy's logs"),
                },
                stop => return stop,
            }
        }
    }

    /// Saves the configuration, unless the disk hangs.
    async fn save(&self) {
        let _ = tokio::time::timeout(SAVE_TIMEOUT, self.xds_proxy.save()).await;
    }

    /// Returns when no requests are in flight or the drain times out. With `hands_over`, another
    /// Envoy accepts the new connections, and the drain time begins only with `must_end`.
    async fn drain(&self, hands_over: bool, must_end: &CancellationToken) {
        if hands_over {
            self.xds_proxy.hand_over();
        } else {
            self.xds_proxy.shut_down();
            if self.deregisters {
                self.xds_proxy.cache().record_deregistration();
            }
            if let Some(local_services) = &self.local_services {
                local_services.withdraw();
            }
            self.save().await;
        }
        if let Err(error) = self.admin.set_health_check(false).await {
            tracing::warn!(%error, "failed to start draining Envoy; stopping it now");
            return;
        }
        let started = Instant::now();
        let mut drain = if hands_over {
            self.close_listeners().await;
            Drain::with_closed_listeners(HAND_OVER_TIME.max(self.drain_time))
        } else {
            Drain::new(self.drain_time, self.min_drain_time)
        };
        loop {
            if must_end.is_cancelled() {
                drain.end_by(started.elapsed().saturating_add(self.drain_time));
            }
            let step = match self.admin.downstream_load().await {
                Ok(load) => drain.step(started.elapsed(), load),
                Err(error) => {
                    tracing::warn!(%error, "failed to read Envoy's active requests; stopping it now");
                    return;
                }
            };
            match step {
                DrainStep::Wait => {}
                DrainStep::CloseListeners => self.close_listeners().await,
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

    async fn close_listeners(&self) {
        if let Err(error) = self.admin.close_listeners().await {
            tracing::warn!(%error, "failed to close Envoy's listeners");
        }
    }
}

async fn stop(
    envoy: &mut Child,
    timeout: Duration,
    killed: impl Future<Output = ()>,
) -> Result<ExitStatus, DataplaneError> {
    envoy.terminate();
    tokio::select! {
        status = envoy.wait() => return status.map_err(DataplaneError::Run),
        () = tokio::time::sleep(timeout) => tracing::warn!("timed out waiting for Envoy to stop; killing it"),
        () = killed => {}
    }
    envoy.kill();
    envoy.wait().await.map_err(DataplaneError::Run)
}

/// Returns the exit code as a shell reports it: 128 plus the signal number if a signal terminated
/// the process.
pub(crate) fn exit_code(status: ExitStatus) -> u8 {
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
        let (_sender, mut commands) = mpsc::channel(1);
        let dir = tempfile::tempdir().unwrap();
        let zone = crate::ZoneAddresses::new(&["https://127.0.0.1:1".parse().unwrap()]).unwrap();
        let admin = dir.path().join("admin.sock");
        let socket = dir.path().join("zone.sock");
        let admin = EnvoyAdmin::new(&admin);
        let shutdown = ShutdownPlan {
            deregisters: false,
            xds_proxy: XdsProxy::open(
                &socket,
                &zone,
                crate::ZoneCredentials::with_ca(""),
                admin.clone(),
                0,
                crate::XdsCache::default(),
            )
            .unwrap(),
            local_services: None,
            ports: PortSteering {
                admin: admin.clone(),
                threads: 1,
            },
            admin,
            drain_time: Duration::from_secs(10),
            min_drain_time: Duration::ZERO,
            stop_timeout: Duration::from_secs(10),
        };
        for (script, code) in [("exit 5", 5), ("kill -9 $$", 137)] {
            let result = supervise(
                sh(script),
                &shutdown,
                &mut commands,
                std::future::pending(),
                || (),
            )
            .await;
            assert_eq!(result.unwrap().0, code, "{script}");
        }
    }

    #[tokio::test]
    async fn second_signal_skips_stop_timeout() {
        let mut child = Child::spawn(sh("trap '' TERM; exec sleep 600"))
            .await
            .unwrap();
        let status = stop(&mut child, Duration::from_secs(600), async {})
            .await
            .unwrap();
        assert!(matches!(exit_code(status), 137 | 143), "{status}");
    }
}
