//! Graceful shutdown in phases: stop accepting, drain, force.

use std::fmt;
use std::io;
use std::sync::{Arc, OnceLock};

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::StopSignals;

/// Why the process is shutting down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShutdownReason {
    /// Shutdown was requested by the named signal or caller.
    Requested(String),
    /// An essential task failed.
    Failed {
        /// The task's name.
        task: String,
        /// Error message of the task.
        error: String,
    },
}

impl ShutdownReason {
    /// Returns whether the process should exit with a failure status.
    pub fn is_failure(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }
}

impl fmt::Display for ShutdownReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requested(source) => write!(f, "requested by {source}"),
            Self::Failed { task, error } => write!(f, "{error} (task {task})"),
        }
    }
}

/// Shared shutdown signal. After [`stop`](Self::stop), servers stop accepting and drain, and tasks
/// finish. After [`force`](Self::force), on a deadline or a second signal, remaining work is
/// dropped.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    stopping: CancellationToken,
    forced: CancellationToken,
    reason: Arc<OnceLock<ShutdownReason>>,
}

impl Shutdown {
    /// Creates the signal in the running state.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the signal of a part of the process. It stops with this one, or on its own.
    #[must_use]
    pub fn child(&self) -> Self {
        Self {
            stopping: self.stopping.child_token(),
            forced: self.forced.child_token(),
            reason: Arc::default(),
        }
    }

    /// Begins a graceful shutdown. Only the first reason is kept.
    pub fn stop(&self, reason: ShutdownReason) {
        if self.reason.set(reason).is_ok()
            && let Some(reason) = self.reason.get()
        {
            tracing::info!(%reason, "stopping");
        }
        self.stopping.cancel();
    }

    /// Shuts down immediately, abandoning unfinished work.
    pub fn force(&self) {
        self.stopping.cancel();
        self.forced.cancel();
    }

    /// Returns a token that is canceled when the process should stop accepting and drain.
    pub fn token(&self) -> CancellationToken {
        self.stopping.clone()
    }

    /// Returns a token that is canceled when shutdown is forced.
    pub fn forced(&self) -> CancellationToken {
        self.forced.clone()
    }

    /// Returns whether shutdown has begun.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_cancelled()
    }

    /// Returns the reason, once shutdown has begun.
    pub fn reason(&self) -> Option<ShutdownReason> {
        self.reason.get().cloned()
    }

    /// Waits until shutdown begins and returns the reason. Cancel safe.
    pub async fn stopping(&self) -> ShutdownReason {
        self.stopping.cancelled().await;
        self.reason()
            .unwrap_or_else(|| ShutdownReason::Requested("force".to_owned()))
    }

    /// Spawns a task that begins shutdown on the first SIGINT or SIGTERM and forces it on the
    /// second. SIGHUP and SIGUSR1, which log rotation may send, are only logged.
    ///
    /// # Errors
    /// Fails if the signal handlers cannot be installed.
    pub fn listen_for_signals(&self) -> io::Result<()> {
        let mut signals = StopSignals::listen()?;
        for (name, kind) in [
            ("SIGHUP", SignalKind::hangup()),
            ("SIGUSR1", SignalKind::user_defined1()),
        ] {
            let mut ignored = signal(kind)?;
            tokio::spawn(async move {
                while ignored.recv().await.is_some() {
                    tracing::info!(
                        signal = name,
                        "ignoring the signal; restart the process to change its settings"
                    );
                }
            });
        }
        let shutdown = self.clone();
        tokio::spawn(async move {
            loop {
                let name = tokio::select! {
                    name = signals.next() => name,
                    () = shutdown.forced.cancelled() => return,
                };
                if shutdown.is_stopping() {
                    tracing::warn!(signal = name, "received second signal; forcing shutdown");
                    shutdown.force();
                } else {
                    shutdown.stop(ShutdownReason::Requested(name.to_owned()));
                }
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn first_reason_is_kept_and_force_implies_stop() {
        let shutdown = Shutdown::new();
        assert!(!shutdown.is_stopping());
        shutdown.stop(ShutdownReason::Requested("a test".to_owned()));
        shutdown.stop(ShutdownReason::Failed {
            task: "late".to_owned(),
            error: "too late".to_owned(),
        });
        assert_eq!(
            shutdown.stopping().await,
            ShutdownReason::Requested("a test".to_owned())
        );
        assert!(!shutdown.forced().is_cancelled());
        let other = Shutdown::new();
        other.force();
        assert!(other.is_stopping());
        assert!(!other.stopping().await.is_failure());
    }
}
