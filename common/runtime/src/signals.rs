//! Receives termination signals.

use std::io;
use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Signals within this window count as one, because `timeout` signals both the process and its
/// group.
const DEBOUNCE_WINDOW: Duration = Duration::from_millis(500);

/// Debounced stream of SIGTERM and SIGINT.
#[derive(Debug)]
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    /// When the last signal was returned.
    last_signal: Option<Instant>,
}

impl StopSignals {
    /// Installs the signal handlers, which replace the default of terminating immediately.
    ///
    /// # Errors
    /// Fails if the handlers cannot be installed.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            last_signal: None,
        })
    }

    /// Waits for the next signal and returns its name. Cancel safe.
    pub async fn next(&mut self) -> &'static str {
        loop {
            let name = tokio::select! {
                _ = self.terminate.recv() => "SIGTERM",
                _ = self.interrupt.recv() => "SIGINT",
            };
            if self
                .last_signal
                .is_none_or(|before| before.elapsed() >= DEBOUNCE_WINDOW)
            {
                self.last_signal = Some(Instant::now());
                return name;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, id};

    use super::*;

    #[tokio::test]
    async fn signals_within_window_count_once() {
        let mut signals = StopSignals::listen().unwrap();
        let started = Instant::now();
        let stop = || Command::new("kill").arg(id().to_string()).status().unwrap();
        assert!(stop().success());
        assert_eq!(signals.next().await, "SIGTERM");
        loop {
            assert!(stop().success());
            let second = tokio::time::timeout(Duration::from_millis(10), signals.next());
            if second.await.is_ok() {
                break;
            }
        }
        assert!(started.elapsed() >= DEBOUNCE_WINDOW);
    }
}
