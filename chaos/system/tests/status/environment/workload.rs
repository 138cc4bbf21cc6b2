//! Repeats a real request or write, and tracks whether most attempts fail.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// An outage begins when most of this many attempts have failed, and ends when half as many have
/// succeeded in a row.
const WINDOW: usize = 10;

/// What clients experience.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    NeverFailed,
    FailingSince(Instant),
    RecoveredAt(Instant),
}

impl Health {
    pub(super) fn is_failing(self) -> bool {
        matches!(self, Self::FailingSince(_))
    }

    /// Returns the health of a whole that needs both parts.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::FailingSince(a), Self::FailingSince(b)) => Self::FailingSince(a.min(b)),
            (Self::RecoveredAt(a), Self::RecoveredAt(b)) => Self::RecoveredAt(a.max(b)),
            (Self::FailingSince(_), _) | (_, Self::NeverFailed) => self,
            _ => other,
        }
    }
}

#[derive(Default)]
struct History {
    health: Health,
    /// When the latest attempts ended and whether they succeeded, newest first.
    attempts: VecDeque<(Instant, bool)>,
}

impl History {
    fn record(&mut self, now: Instant, succeeded: bool) {
        self.attempts.push_front((now, succeeded));
        self.attempts.truncate(WINDOW);
        if self.health.is_failing() {
            let mut successes = self.attempts.iter().take_while(|(_, succeeded)| *succeeded);
            if let Some((first, _)) = successes.nth(WINDOW / 2 - 1) {
                self.health = Health::RecoveredAt(*first);
            }
        } else {
            let mut failures = self.attempts.iter().filter(|(_, succeeded)| !succeeded);
            if let Some((first, _)) = failures.nth(WINDOW / 2) {
                self.health = Health::FailingSince(*first);
            }
        }
    }
}

/// Runs until it is dropped. The default one makes no attempts.
#[derive(Default)]
pub(super) struct Workload {
    history: Arc<Mutex<History>>,
    task: JoinSet<()>,
}

impl Workload {
    /// Calls `attempt` with 0, 1, 2 and so on, without waiting for earlier attempts.
    pub(super) fn start<F>(period: Duration, attempt: impl Fn(u64) -> F + Send + 'static) -> Self
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let mut workload = Self::default();
        let history = workload.history.clone();
        workload.task.spawn(async move {
            let (mut ticks, mut running) = (tokio::time::interval(period), JoinSet::new());
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for number in 0.. {
                ticks.tick().await;
                let (result, history) = (attempt(number), history.clone());
                running.spawn(async move {
                    let succeeded = result.await;
                    history.lock().unwrap().record(Instant::now(), succeeded);
                });
                while running.try_join_next().is_some() {}
            }
        });
        workload
    }

    pub(super) fn health(&self) -> Health {
        self.history.lock().unwrap().health
    }
}

#[test]
fn outage_lasts_from_first_failure_to_first_lasting_success() {
    let start = Instant::now();
    let at = |second| start + Duration::from_secs(second);
    for (attempts, expected) in [
        ("..xxxxx......", Health::NeverFailed),
        ("..xxxx.xxxx....", Health::FailingSince(at(2))),
        ("..xxxx.xxxx.......", Health::RecoveredAt(at(11))),
    ] {
        let mut history = History::default();
        for (second, attempt) in (0..).zip(attempts.chars()) {
            history.record(at(second), attempt == '.');
        }
        assert_eq!(history.health, expected, "{attempts}");
    }
}
