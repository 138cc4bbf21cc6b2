//! Schedules polls of the control plane's propagation status.

use std::time::Duration;

use tokio::time::Instant;

/// Minimum and maximum poll intervals. While a change is propagating, the interval doubles after
/// each unchanged response.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Delay between a write and the next poll. Proxies usually ACK within it, so one status update is
/// enough, and the poll does not compete with the change for CPU.
const POLL_DELAY_AFTER_WRITE: Duration = Duration::from_millis(100);

/// Poll schedule with exponential backoff. A result is reported with a delay of at most the time
/// that it took to occur.
#[derive(Debug)]
pub(super) struct PollSchedule {
    last_poll: Instant,
    interval: Duration,
    /// Whether a change is still propagating.
    propagating: bool,
}

impl PollSchedule {
    /// Creates a schedule whose first poll is due immediately.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            last_poll: now,
            interval: Duration::ZERO,
            propagating: true,
        }
    }

    /// Returns the time of the next poll.
    pub(super) fn next_poll_at(&self) -> Instant {
        self.last_poll
            + if self.propagating {
                self.interval
            } else {
                MAX_POLL_INTERVAL
            }
    }

    /// Records a write, and moves the next poll to at most `POLL_DELAY_AFTER_WRITE` from now.
    pub(super) fn on_write(&mut self, now: Instant) {
        let due = self.next_poll_at().min(now + POLL_DELAY_AFTER_WRITE);
        self.last_poll = due.checked_sub(POLL_DELAY_AFTER_WRITE).unwrap_or(due);
        (self.propagating, self.interval) = (true, due - self.last_poll);
    }

    /// Records a poll response. If it changed, the caller must report pending changes again with
    /// `mark_pending`.
    pub(super) fn on_response(&mut self, now: Instant, changed: bool) {
        self.last_poll = now;
        if changed {
            (self.propagating, self.interval) = (false, MIN_POLL_INTERVAL);
        } else {
            self.interval = (self.interval * 2).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        }
    }

    /// Keeps polling at the short interval if `pending` is set.
    pub(super) fn mark_pending(&mut self, pending: bool) {
        self.propagating |= pending;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polling_backs_off_while_changes_are_pending() {
        let mut now = Instant::now();
        let mut schedule = PollSchedule::new(now);
        assert_eq!(schedule.next_poll_at(), now);
        let poll =
            |now: &mut Instant, schedule: &mut PollSchedule, changed: bool, pending: bool| {
                schedule.on_response(*now, changed);
                schedule.mark_pending(pending);
                let interval = schedule.next_poll_at() - *now;
                *now += interval;
                interval.as_secs()
            };
        assert_eq!(poll(&mut now, &mut schedule, true, true), 1);
        let unchanged = [(); 5].map(|()| poll(&mut now, &mut schedule, false, false));
        assert_eq!(unchanged, [2, 4, 8, 10, 10]);
        schedule.on_write(now);
        assert!(schedule.next_poll_at() <= now);
        assert_eq!(poll(&mut now, &mut schedule, false, false), 1);
        assert_eq!(poll(&mut now, &mut schedule, true, false), 10);
        now -= MAX_POLL_INTERVAL;
        schedule.on_write(now);
        // Continuous writes must not postpone the poll.
        schedule.on_write(now + POLL_DELAY_AFTER_WRITE / 2);
        assert_eq!(schedule.next_poll_at(), now + POLL_DELAY_AFTER_WRITE);
    }
}
