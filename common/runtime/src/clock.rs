//! Wall clock access. Decision logic takes the time as an argument instead of calling this.
//!
//! When the clock is stepped, a process cannot tell whether it was wrong before or is wrong now.
//! [`earliest`] and [`latest`] bound both cases, for decisions that must be safe in either.

use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;

/// A larger difference between the wall clock and the monotonic clock is a step.
pub const STEP_THRESHOLD: Duration = Duration::from_secs(5);
/// Time between two looks at the wall clock. A timer does not notice a step.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long a step must last before the time from before it is given up.
const STEP_PROBATION: Duration = Duration::from_secs(24 * 3600);

static STEADY: LazyLock<Mutex<SteadyClock>> =
    LazyLock::new(|| Mutex::new(SteadyClock::new(Reading::now())));

/// Returns the current system time.
pub fn now() -> Timestamp {
    // Every server reads the time as it starts, so later steps are noticed.
    LazyLock::force(&STEADY);
    Timestamp::now()
}

/// Like [`now`], but ignores a step forward for a day. Use it to delete what has expired.
pub fn earliest() -> Timestamp {
    let reading = Reading::now();
    reading.wall.min(steady_time(reading))
}

/// Like [`now`], but ignores a step back for a day. Use it to choose an expiry.
pub fn latest() -> Timestamp {
    let reading = Reading::now();
    reading.wall.max(steady_time(reading))
}

/// Waits until the clock is stepped in either direction, or the host resumes from suspension.
pub async fn wait_for_step() {
    let start = Reading::now();
    while start.agrees_with(Reading::now()) {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn steady_time(reading: Reading) -> Timestamp {
    STEADY
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .read(reading)
}

/// Both clocks at one moment.
#[derive(Clone, Copy)]
struct Reading {
    wall: Timestamp,
    monotonic: Instant,
}

impl Reading {
    fn now() -> Self {
        Self {
            wall: Timestamp::now(),
            monotonic: Instant::now(),
        }
    }

    /// Returns what the wall clock would show at `later` without a step.
    fn project(self, later: Self) -> Timestamp {
        self.wall
            .checked_add(later.monotonic.duration_since(self.monotonic))
            .unwrap_or(Timestamp::MAX)
    }

    fn agrees_with(self, later: Self) -> bool {
        self.project(later)
            .duration_since(later.wall)
            .unsigned_abs()
            <= STEP_THRESHOLD
    }
}

/// The wall clock without its recent steps.
struct SteadyClock {
    accepted: Reading,
    /// The first reading after the latest step, until that is accepted or undone.
    step: Option<Reading>,
}

impl SteadyClock {
    fn new(accepted: Reading) -> Self {
        Self {
            accepted,
            step: None,
        }
    }

    fn read(&mut self, reading: Reading) -> Timestamp {
        let step = self
            .step
            .filter(|step| step.agrees_with(reading))
            .unwrap_or(reading);
        if self.accepted.agrees_with(reading)
            || reading.monotonic.duration_since(step.monotonic) >= STEP_PROBATION
        {
            *self = Self::new(reading);
        } else {
            self.step = Some(step);
        }
        self.accepted.project(reading)
    }
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    #[test]
    fn step_in_either_direction_counts_only_after_lasting_one_day() {
        for step in [72, -72] {
            let start = Reading::now();
            let mut clock = SteadyClock::new(start);
            for (hour, offset, expected) in [
                (1, step, 0),
                (2, 0, 0),
                (30, step, 0),
                (53, step, 0),
                (54, step, step),
            ] {
                let elapsed = Duration::from_secs(hour * 3600);
                let time = clock.read(Reading {
                    wall: start.wall + elapsed + SignedDuration::from_hours(offset),
                    monotonic: start.monotonic + elapsed,
                });
                assert_eq!(
                    time.duration_since(start.wall + elapsed).as_hours(),
                    expected,
                    "hour {hour}"
                );
            }
        }
    }
}
