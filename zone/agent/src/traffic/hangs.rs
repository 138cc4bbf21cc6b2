//! Tells a backend that hangs from clients that leave. Any client can abandon a long poll or a slow
//! request, so that is a failure only if the client has waited longer than the route's answers take.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use torii_status_proto::traffic::v1::{FailureCause, Outcome};

use super::entry::{TrafficEntry, split_series};

/// A client that leaves sooner says nothing about the backend.
const MIN_WAIT_US: u64 = 2_000_000;
/// Number of abandoned requests from which they count.
const MIN_ABANDONED: u32 = 3;
/// How long a slow answer or an abandoned request is remembered.
const MEMORY: Duration = Duration::from_secs(120);
/// Number of series at which all are forgotten. Nothing else removes those that were deleted.
const MAX_SERIES: usize = 10_000;

/// The slow requests of each [series](TrafficEntry::series) that has had any.
#[derive(Debug, Default)]
pub(super) struct HangDetector {
    series: HashMap<String, SlowRequests>,
}

#[derive(Debug, Default)]
struct SlowRequests {
    /// The duration of the slowest recent answer in microseconds, and when it came.
    slowest: Option<(u64, Instant)>,
    /// The number of abandoned requests, and when the last one ended.
    abandoned: Option<(u32, Instant)>,
}

fn recent<T: Default>(value: Option<(T, Instant)>, now: Instant) -> T {
    match value {
        Some((value, time)) if now.duration_since(time) < MEMORY => value,
        _ => T::default(),
    }
}

impl HangDetector {
    /// Records a request, and makes it a failure if its client gave up on a backend that hangs.
    pub(super) fn classify(&mut self, entry: &mut TrafficEntry<'_>, now: Instant) {
        let time = if entry.is_answered {
            entry.duration_us
        } else {
            entry.waited_us
        };
        let Some(time) = time.filter(|time| *time >= MIN_WAIT_US) else {
            return;
        };
        if split_series(entry.series).1.is_empty() {
            return;
        }
        if self.series.len() >= MAX_SERIES {
            self.series.clear();
        }
        let slow = self.series.entry(entry.series.to_owned()).or_default();
        if time < recent(slow.slowest, now) {
            return;
        }
        if entry.is_answered {
            slow.slowest = Some((time, now));
            return;
        }
        let abandoned = recent(slow.abandoned, now).saturating_add(1);
        slow.abandoned = Some((abandoned, now));
        if abandoned >= MIN_ABANDONED {
            entry.outcome = Outcome::Failed;
            entry.cause = Some(FailureCause::Unanswered);
            entry.duration_us = entry.waited_us;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_request_fails_only_if_it_waited_longer_than_answers_take() {
        let abandoned = "0 -,1,3001 downstream_remote_disconnect 80 web poll";
        let impatient = "0 -,1,300 downstream_remote_disconnect 80 web poll";
        let mut detector = HangDetector::default();
        let start = Instant::now();
        for (second, fields, outcome) in [
            (0, abandoned, Outcome::Canceled),
            (1, abandoned, Outcome::Canceled),
            (2, "200 9 via_upstream 80 web poll", Outcome::Success),
            (
                3,
                "200 30000000 via_upstream 80 web report",
                Outcome::Success,
            ),
            (4, abandoned, Outcome::Failed),
            (5, impatient, Outcome::Canceled),
            (6, "200 30000000 via_upstream 80 web poll", Outcome::Success),
            (7, abandoned, Outcome::Canceled),
            (130, abandoned, Outcome::Canceled),
            (131, abandoned, Outcome::Canceled),
            (132, abandoned, Outcome::Failed),
        ] {
            let line = fields.replace(' ', "\t") + "\n";
            let mut entry = TrafficEntry::parse(&line).unwrap();
            detector.classify(&mut entry, start + Duration::from_secs(second));
            assert_eq!(entry.outcome, outcome, "second {second}");
        }
    }
}
