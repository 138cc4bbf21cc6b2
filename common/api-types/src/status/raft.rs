//! The disks of the global nodes, the network between them, and whether it is too slow for their
//! settings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ProblemCode, ReportedProblem, Severity};

/// Whether a global node can write to its disk. A problem gives the details.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeDisk {
    /// The node does not respond.
    #[default]
    Unknown,
    /// Writes finish, and there is enough free space.
    Healthy,
    /// The node can write, but its free space is close to the reserve.
    Low,
    /// The node cannot write, because only the reserve is left.
    Full,
    /// The node cannot write, because a write does not finish.
    Stalled,
}

/// The Raft settings of the responding global node, and what it has measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftTiming {
    /// The `--heartbeat-interval` in milliseconds.
    pub heartbeat_interval_ms: u64,
    /// The `--election-timeout` in milliseconds.
    pub election_timeout_ms: u64,
    /// Round-trip time in milliseconds to each node that responds, by name.
    pub round_trip_ms: BTreeMap<String, u64>,
    /// How many milliseconds each node's clock is at least ahead of the responding node's, by name.
    /// Negative if it is behind.
    pub clock_offset_ms: BTreeMap<String, i64>,
    /// Median duration in milliseconds of the latest writes through this node, if there were any.
    pub commit_latency_ms: Option<u64>,
    /// Number of leaders that this node has seen elected since it started.
    pub elections: u64,
    /// Number of further voters that may fail before writes stop. A voter has failed if it is
    /// unreachable or cannot write.
    pub failure_tolerance: Option<usize>,
}

impl RaftTiming {
    /// Returns the failure tolerance as text, such as `1 more node may fail`.
    pub fn describe_failure_tolerance(&self) -> Option<String> {
        Some(match self.failure_tolerance? {
            0 => "no more nodes may fail".to_owned(),
            1 => "1 more node may fail".to_owned(),
            nodes => format!("{nodes} more nodes may fail"),
        })
    }

    /// Lists the nodes whose round-trip time leaves heartbeats less than a fifth of their interval
    /// to spare. A heartbeat that takes longer than the interval is lost, and reads depend on it.
    pub(super) fn problems(&self, local: &str) -> Vec<ReportedProblem> {
        let slowest = self.round_trip_ms.values().copied().max().unwrap_or(0);
        let heartbeat = slowest.div_ceil(50) * 100;
        let slow = self
            .round_trip_ms
            .iter()
            .filter(|(_, millis)| **millis * 5 > self.heartbeat_interval_ms * 4);
        let problems = slow.map(|(node, millis)| ReportedProblem {
            severity: Severity::Warning,
            code: ProblemCode::SlowNetwork, subject: format!("node {node}"),
            reason: format!(
                "the round-trip time from {local} is {millis} ms, too slow for the heartbeat interval of {} ms, so reads can fail and the leader can change: set --heartbeat-interval {heartbeat}ms --election-timeout {}ms on all nodes, or place them closer together",
                self.heartbeat_interval_ms,
                heartbeat * 4
            ),
            ..ReportedProblem::default()
        });
        problems.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Status;

    #[test]
    fn slow_peer_is_a_warning_with_settings_that_fit() {
        let status = Status {
            raft: Some(RaftTiming {
                heartbeat_interval_ms: 500,
                round_trip_ms: [("b".to_owned(), 400), ("c".to_owned(), 430)].into(),
                ..RaftTiming::default()
            }),
            ..Status::default()
        };
        let problems = status.collect_problems().problems;
        let [problem] = &problems[..] else {
            panic!("{problems:?}")
        };
        assert!(!problem.is_error() && problem.title() == "node c");
        let fix = "--heartbeat-interval 900ms --election-timeout 3600ms";
        assert!(problem.reason.contains(fix), "{problem}");
    }
}
