//! What a node has measured about its cluster: round-trip times, commit latency and elections.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::cluster::members::Node;
use crate::config::RaftTimeouts;
use crate::metrics;

/// Number of pings of which the fastest is a peer's round-trip time. The others may include a new
/// connection, a retransmission or a busy host.
const PINGS: usize = 4;
/// Number of writes of which the median is the commit latency.
const COMMITS: usize = 15;

/// One node's measurements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterTiming {
    /// The node's settings.
    pub timeouts: RaftTimeouts,
    /// Round-trip time to each peer, by node ID. Lacks peers that have not answered recent pings.
    pub round_trips: BTreeMap<u64, Duration>,
    /// How many milliseconds the clock of each responding peer is at least ahead, by node ID.
    pub clock_offsets_ms: BTreeMap<u64, i64>,
    /// Torii version of each responding peer, by node ID.
    pub versions: BTreeMap<u64, String>,
    /// Median duration of the latest writes through this node, if there were any.
    pub commit_latency: Option<Duration>,
    /// Number of leaders that this node has seen elected since it started, including the first.
    pub elections: u64,
}

/// Collects the measurements and exports them as metrics.
#[derive(Debug, Default)]
pub(crate) struct TimingRecorder(Mutex<Samples>);

#[derive(Debug, Default)]
struct Samples {
    pings: BTreeMap<u64, VecDeque<Duration>>,
    clock_offsets_ms: BTreeMap<u64, i64>,
    versions: BTreeMap<u64, String>,
    commits: VecDeque<Duration>,
    elections: u64,
    /// Term and ID of the latest leader.
    leader: Option<(u64, u64)>,
}

impl TimingRecorder {
    /// Records a ping. `None` means that it failed.
    pub(crate) fn record_round_trip(&self, node: &Node, round_trip: Option<Duration>) {
        let mut samples = self.lock();
        let pings = samples.pings.entry(node.id).or_default();
        match round_trip {
            Some(round_trip) => push(pings, round_trip, PINGS),
            None => pings.clear(),
        }
        metrics::set_round_trip(&node.name, fastest(pings));
    }

    /// Records the Torii version of a peer. `None` means that it is unknown.
    pub(crate) fn record_version(&self, id: u64, version: Option<String>) {
        let mut samples = self.lock();
        match version {
            Some(version) => samples.versions.insert(id, version),
            None => samples.versions.remove(&id),
        };
    }

    /// Records the offset of a peer's clock. `None` means that it is unknown.
    pub(crate) fn record_clock_offset(&self, id: u64, offset_ms: Option<i64>) {
        let mut samples = self.lock();
        match offset_ms {
            Some(offset) => samples.clock_offsets_ms.insert(id, offset),
            None => samples.clock_offsets_ms.remove(&id),
        };
    }

    /// Drops the measurements of nodes that have left.
    pub(crate) fn retain_members(&self, members: &[Node]) {
        let is_member = |id: &u64| members.iter().any(|node| node.id == *id);
        self.lock().versions.retain(|id, _| is_member(id));
        self.lock().pings.retain(|id, _| is_member(id));
        self.lock().clock_offsets_ms.retain(|id, _| is_member(id));
    }

    /// Records the duration of a write.
    pub(crate) fn record_commit(&self, duration: Duration) {
        metrics::record_commit(duration);
        push(&mut self.lock().commits, duration, COMMITS);
    }

    /// Records that `leader` leads `term`. Counts each leadership once.
    pub(crate) fn record_leader(&self, term: u64, leader: u64) {
        let mut samples = self.lock();
        if samples.leader.replace((term, leader)) != Some((term, leader)) {
            samples.elections += 1;
            metrics::record_election();
        }
    }

    /// Returns the current measurements.
    pub(crate) fn timing(&self, timeouts: RaftTimeouts) -> ClusterTiming {
        let samples = self.lock();
        let mut commits = Vec::from(samples.commits.clone());
        commits.sort_unstable();
        let pings = samples.pings.iter();
        let round_trips = pings.filter_map(|(id, pings)| Some((*id, fastest(pings)?)));
        ClusterTiming {
            timeouts,
            clock_offsets_ms: samples.clock_offsets_ms.clone(),
            versions: samples.versions.clone(),
            round_trips: round_trips.collect(),
            commit_latency: commits.get(commits.len() / 2).copied(),
            elections: samples.elections,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn push(samples: &mut VecDeque<Duration>, sample: Duration, limit: usize) {
    if samples.len() == limit {
        samples.pop_front();
    }
    samples.push_back(sample);
}

fn fastest(pings: &VecDeque<Duration>) -> Option<Duration> {
    if pings.len() != PINGS {
        return None;
    }
    pings.iter().min().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip_ignores_slow_pings_and_ends_with_a_failure() {
        let recorder = TimingRecorder::default();
        let node = Node {
            id: 7,
            name: "b".into(),
            address: String::new(),
            voter: true,
        };
        let round_trip = |millis: Option<u64>| {
            recorder.record_round_trip(&node, millis.map(Duration::from_millis));
            let timing = recorder.timing(RaftTimeouts::default());
            timing.round_trips.get(&7).map(Duration::as_millis)
        };
        let measured = [900, 80, 81, 700, 82, 83].map(|millis| round_trip(Some(millis)));
        assert_eq!(measured, [None, None, None, Some(80), Some(80), Some(81)]);
        assert_eq!(round_trip(None), None);
    }

    #[test]
    fn each_leadership_counts_as_one_election() {
        let recorder = TimingRecorder::default();
        for (term, leader) in [(1, 7), (1, 7), (2, 7), (2, 8)] {
            recorder.record_leader(term, leader);
        }
        assert_eq!(recorder.timing(RaftTimeouts::default()).elections, 3);
    }
}
