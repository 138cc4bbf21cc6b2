//! Signals by which somebody wants the process to end.

use std::io;
use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Time in which signals are one wish: `timeout` sends one to the process and one to its group.
const ONE_WISH: Duration = Duration::from_millis(500);

/// Wishes that the process ends: SIGTERM or SIGINT.
#[derive(Debug)]
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    /// Time of the last wish.
    heard: Option<Instant>,
}

impl StopSignals {
    /// Listens from now on: without it the signals would end the process at once.
    ///
    /// # Errors
    /// When the system does not let the process listen.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            heard: None,
        })
    }

    /// The next wish, by the signal's name. Cancel-safe.
    pub async fn next(&mut self) -> &'static str {
        loop {
            let name = tokio::select! {
                _ = self.terminate.recv() => "SIGTERM",
                _ = self.interrupt.recv() => "SIGINT",
            };
            if self.heard.is_none_or(|before| before.elapsed() >= ONE_WISH) {
                self.heard = Some(Instant::now());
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
    async fn signals_of_one_moment_are_one_wish() {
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
        assert!(started.elapsed() >= ONE_WISH);
    }
}
