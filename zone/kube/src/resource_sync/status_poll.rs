//! PURE: times at which the plane is asked who serves.

use std::time::Duration;

use tokio::time::Instant;

/// Intervals between two questions: the first while something is on its way, which doubles with every answer that says nothing new, and
/// the longest.
const SOON: Duration = Duration::from_secs(1);
const LATER: Duration = Duration::from_secs(10);

/// Time for proxies to take a change before the plane is asked who has it: most often there is only one thing to say then, and
/// the change does not share the processors with what is said about it.
const SETTLE: Duration = Duration::from_millis(100);

/// Pace of the questions: an answer is late by no more than what it tells has taken.
#[derive(Debug)]
pub(super) struct PollSchedule {
    asked: Instant,
    pause: Duration,
    /// Whether something is on its way.
    moving: bool,
}

impl PollSchedule {
    /// The first question is due at once.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            asked: now,
            pause: Duration::ZERO,
            moving: true,
        }
    }

    /// Returns the time of the next question.
    pub(super) fn due(&self) -> Instant {
        self.asked + if self.moving { self.pause } else { LATER }
    }

    /// Something was written, and proxies are to have it soon: the plane is asked then at the latest.
    pub(super) fn begin(&mut self, now: Instant) {
        let due = self.due().min(now + SETTLE);
        self.asked = due.checked_sub(SETTLE).unwrap_or(due);
        (self.moving, self.pause) = (true, due - self.asked);
    }

    /// The plane has answered. After news it is looked again what is on its way.
    pub(super) fn answered(&mut self, now: Instant, is_news: bool) {
        self.asked = now;
        if is_news {
            (self.moving, self.pause) = (false, SOON);
        } else {
            self.pause = (self.pause * 2).clamp(SOON, LATER);
        }
    }

    /// Something is on its way.
    pub(super) fn awaits(&mut self, something: bool) {
        self.moving |= something;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plane_is_asked_again_until_nothing_is_on_its_way() {
        let mut now = Instant::now();
        let mut asking = PollSchedule::new(now);
        assert_eq!(asking.due(), now);
        let pause = |now: &mut Instant, asking: &mut PollSchedule, is_news: bool, awaits: bool| {
            asking.answered(*now, is_news);
            asking.awaits(awaits);
            let pause = asking.due() - *now;
            *now += pause;
            pause.as_secs()
        };
        assert_eq!(pause(&mut now, &mut asking, true, true), 1);
        let unchanged = [(); 5].map(|()| pause(&mut now, &mut asking, false, false));
        assert_eq!(unchanged, [2, 4, 8, 10, 10]);
        asking.begin(now);
        assert!(asking.due() <= now);
        assert_eq!(pause(&mut now, &mut asking, false, false), 1);
        assert_eq!(pause(&mut now, &mut asking, true, false), 10);
        now -= LATER;
        asking.begin(now);
        // Whoever writes all the time does not put it off.
        asking.begin(now + SETTLE / 2);
        assert_eq!(asking.due(), now + SETTLE);
    }
}
