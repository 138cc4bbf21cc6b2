//! Tells a backend that hangs from clients that leave. Any client can abandon a long poll or a slow
//! request, so that is a failure only while the backend answers no client.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use torii_status_proto::traffic::v1::{FailureCause, Outcome};

use super::entry::{TrafficEntry, split_series};

/// A client that leaves sooner says nothing about the backend.
const MIN_WAIT_US: u64 = 2_000_000;
/// Number of abandoned requests without an answer between them from which a backend can count as hung.
const MIN_ABANDONED: u32 = 3;
/// The time that those requests must span.
const MIN_SILENCE: Duration = Duration::from_secs(10);
/// Number of clusters at which all are forgotten. Nothing else removes those that were deleted.
const MAX_CLUSTERS: usize = 10_000;

/// The requests that clients have abandoned since the last answer of each cluster.
#[derive(Debug, Default)]
pub(super) struct HangDetector {
    clusters: HashMap<String, Silence>,
}

#[derive(Debug)]
struct Silence {
    since: Instant,
    abandoned: u32,
}

impl HangDetector {
    /// Records a request, and makes it a timeout if its client gave up on a backend that hangs.
    pub(super) fn classify(&mut self, entry: &mut TrafficEntry<'_>, now: Instant) {
        if entry.is_answered && !self.clusters.is_empty() {
            self.clusters.remove(split_series(entry.series).1);
        }
        if entry.waited_us.is_none_or(|waited| waited < MIN_WAIT_US) {
            return;
        }
        let cluster = split_series(entry.series).1;
        if cluster.is_empty() {
            return;
        }
        if self.clusters.len() >= MAX_CLUSTERS {
            self.clusters.clear();
        }
        let silence = self.clusters.entry(cluster.to_owned()).or_insert(Silence {
            since: now,
            abandoned: 0,
        });
        silence.abandoned = silence.abandoned.saturating_add(1);
        if silence.abandoned >= MIN_ABANDONED && now.duration_since(silence.since) >= MIN_SILENCE {
            entry.outcome = Outcome::Failed;
            entry.cause = Some(FailureCause::Timeout);
            entry.duration_us = entry.waited_us;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_request_fails_only_while_its_backend_answers_nobody() {
        let abandoned = "0 -,1,3001 downstream_remote_disconnect 80 web poll";
        let impatient = "0 -,1,300 downstream_remote_disconnect 80 web poll";
        let mut detector = HangDetector::default();
        let start = Instant::now();
        for (second, fields, outcome) in [
            (0, abandoned, Outcome::Canceled),
            (1, abandoned, Outcome::Canceled),
            (2, abandoned, Outcome::Canceled),
            (3, "200 9 via_upstream 80 other home", Outcome::Success),
            (4, "200 9 cors_response 80 web home", Outcome::Success),
            (10, abandoned, Outcome::Failed),
            (11, impatient, Outcome::Canceled),
            (12, "200 9 via_upstream 443 web home", Outcome::Success),
            (13, abandoned, Outcome::Canceled),
            (50, abandoned, Outcome::Canceled),
            (51, abandoned, Outcome::Failed),
        ] {
            let line = fields.replace(' ', "\t") + "\n";
            let mut entry = TrafficEntry::parse(&line).unwrap();
            detector.classify(&mut entry, start + Duration::from_secs(second));
            assert_eq!(entry.outcome, outcome, "second {second}");
        }
    }
}
