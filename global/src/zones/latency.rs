//! Measures how long a zone takes to store a revision. Used only for metrics.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use torii_resource::Revision;

/// Maximum number of tracked revisions. Older ones are dropped without being measured.
const MAX_TRACKED_REVISIONS: usize = 1024;

/// The time at which each revision arrived on this node's watch stream.
#[derive(Debug, Default)]
pub(super) struct SyncLatency(Mutex<VecDeque<(Revision, Instant)>>);

impl SyncLatency {
    /// Records the arrival of a revision.
    pub(super) fn record_arrival(&self, revision: Revision) {
        let mut arrivals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if arrivals.len() == MAX_TRACKED_REVISIONS {
            arrivals.pop_front();
        }
        arrivals.push_back((revision, Instant::now()));
    }

    /// Records that the zone has stored everything up to `revision`, and returns the latency of
    /// each of those revisions.
    pub(super) fn record_stored(&self, revision: Revision) -> Vec<Duration> {
        let mut arrivals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut latencies = Vec::new();
        while let Some((_, at)) = arrivals.pop_front_if(|(tracked, _)| *tracked <= revision) {
            latencies.push(at.elapsed());
        }
        latencies
    }
}
