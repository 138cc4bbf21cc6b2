//! Decides whether the clock of a node, zone or proxy is off.

use std::time::Duration;

use torii_api_types::status::{ProblemCode, ReportedProblem, Status};

/// The sizes of a skew, in milliseconds. Tokens tolerate the smallest. The others have a margin, so
/// that a round error such as a wrong time zone does not alternate between two.
const SIZES: [(u64, &str); 4] = [
    (86_405_000, "a day"),
    (3_605_000, "an hour"),
    (65_000, "a minute"),
    (5_000, "5 s"),
];
/// How long one-way measurements must show a skew. Messages that were held up arrive faster.
const CONFIRMATION_TIME: Duration = Duration::from_secs(3);

/// A difference of more than 5 s between two clocks. It is coarse, so that the text of its problem
/// stays the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClockSkew {
    is_ahead: bool,
    size: &'static str,
}

impl ClockSkew {
    /// Evaluates a clock that is `offset_ms` milliseconds ahead of another, or behind if that is negative.
    pub fn from_offset(offset_ms: i64) -> Option<Self> {
        let (_, size) = SIZES
            .into_iter()
            .find(|(limit, _)| offset_ms.unsigned_abs() > *limit)?;
        Some(Self {
            is_ahead: offset_ms > 0,
            size,
        })
    }

    /// Returns the reason of the problem. `reference` names the owner of the other clock.
    pub fn reason(self, reference: &str) -> String {
        let direction = if self.is_ahead { "ahead of" } else { "behind" };
        format!(
            "its clock is more than {} {direction} that of {reference}, so valid tokens and certificates can be rejected. Synchronize the clocks of these hosts",
            self.size
        )
    }
}

/// Evaluates a clock by the times in another host's heartbeats, whose delay is unknown.
#[derive(Debug, Default)]
pub struct SkewDetector {
    skewed_since: Option<Duration>,
}

impl SkewDetector {
    /// Records an offset at the monotonic time `elapsed`, and returns the skew if it has lasted.
    pub fn record(&mut self, elapsed: Duration, offset_ms: i64) -> Option<ClockSkew> {
        let Some(skew) = ClockSkew::from_offset(offset_ms) else {
            self.skewed_since = None;
            return None;
        };
        let since = *self.skewed_since.get_or_insert(elapsed);
        (elapsed >= since + CONFIRMATION_TIME).then_some(skew)
    }
}

/// Names the Raft nodes whose clocks differ from the median. Of two nodes, it names the peer.
pub(crate) fn node_problems(status: &Status) -> Vec<ReportedProblem> {
    let Some(raft) = &status.raft else {
        return Vec::new();
    };
    let problem = |node: &str, reason: String| ReportedProblem {
        subject: format!("node {node}"),
        ..ReportedProblem::warning(ProblemCode::ClockSkew, reason)
    };
    let mut offsets: Vec<i64> = raft.clock_offset_ms.values().copied().collect();
    offsets.sort_unstable();
    let median = if offsets.len() > 2 {
        offsets[offsets.len() / 2]
    } else {
        0
    };
    let mut problems = Vec::new();
    for (node, offset) in &raft.clock_offset_ms {
        if let Some(skew) = ClockSkew::from_offset(offset.saturating_sub(median)) {
            problems.push(problem(node, skew.reason("the other nodes")));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::RaftTiming;

    use super::*;

    #[test]
    fn node_that_disagrees_with_others_is_named() {
        let problems = |b: i64, c: i64| {
            let raft = RaftTiming {
                clock_offset_ms: [("a", 0), ("b", b), ("c", c)]
                    .map(|(name, offset)| (name.to_owned(), offset))
                    .into(),
                ..RaftTiming::default()
            };
            let status = Status {
                raft: Some(raft),
                ..Status::default()
            };
            node_problems(&status)
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
        };
        assert!(problems(5_000, -5_000).is_empty());
        for (found, expected) in [
            (
                problems(0, 6_000),
                "node c: its clock is more than 5 s ahead",
            ),
            (
                problems(7_200_000, 7_200_100),
                "node a: its clock is more than an hour behind",
            ),
        ] {
            assert!(
                found.len() == 1 && found[0].starts_with(expected),
                "{found:?}"
            );
        }
    }

    #[test]
    fn delayed_heartbeats_are_no_skew_but_lasting_offset_is() {
        let mut detector = SkewDetector::default();
        let mut is_skewed = |second, offset| {
            detector
                .record(Duration::from_secs(second), offset)
                .is_some()
        };
        for delay in (0..20).rev() {
            assert!(!is_skewed(20, delay * 1000));
        }
        assert!(!is_skewed(30, -9_000));
        assert!(is_skewed(33, -9_000));
        assert!(!is_skewed(34, 0));
    }
}
