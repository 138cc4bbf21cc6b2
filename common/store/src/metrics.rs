//! Names and recording functions of the store's metrics.

use std::time::Duration;

use torii_core::Revision;

use crate::disk::monitor::DiskState;

/// Histogram: seconds from proposing a write to applying it on the proposing node.
pub const COMMIT_DURATION_SECONDS: &str = "torii_store_commit_duration_seconds";
/// Histogram: seconds for one log write and fsync on the disk thread.
pub const FSYNC_DURATION_SECONDS: &str = "torii_store_fsync_duration_seconds";
/// Gauge: latest revision applied on this node.
pub const APPLIED_REVISION: &str = "torii_store_applied_revision";
/// Gauge: number of open watches.
pub const WATCHERS: &str = "torii_store_watchers";
/// Gauge, on the leader: number of nodes that failed the last consistency check.
pub const INCONSISTENT_NODES: &str = "torii_store_inconsistent_nodes";
/// Gauge: 1 while the node rejects writes because its disk is full.
pub const DISK_FULL: &str = "torii_store_disk_full";
/// Gauge: free bytes in the data directory's file system.
pub const DISK_FREE_BYTES: &str = "torii_store_disk_free_bytes";
/// Gauge: age in seconds of the log write in progress, or 0.
pub const PENDING_WRITE_SECONDS: &str = "torii_store_pending_write_seconds";
/// Counter: responses in which a follower was missing entries that it had acknowledged.
pub const FOLLOWER_LOG_REVERSIONS: &str = "torii_store_follower_log_reversions_total";
/// Gauge, by `peer`: round-trip time to another node in seconds, or NaN while it does not respond.
pub const PEER_ROUND_TRIP_SECONDS: &str = "torii_store_peer_round_trip_seconds";
/// Gauge: the configured heartbeat interval in seconds.
pub const HEARTBEAT_INTERVAL_SECONDS: &str = "torii_store_heartbeat_interval_seconds";
/// Counter: leaders that this node has seen elected.
pub const ELECTIONS: &str = "torii_store_elections_total";
/// Counter: linearizable reads that no leader confirmed in time.
pub const READ_FAILURES: &str = "torii_store_read_failures_total";

/// Registers the metric descriptions. Call once, after installing the recorder.
pub fn describe() {
    metrics::describe_histogram!(
        COMMIT_DURATION_SECONDS,
        "Time from proposing a write to applying it on the proposing node."
    );
    metrics::describe_histogram!(
        FSYNC_DURATION_SECONDS,
        "Time to write and fsync the Raft log."
    );
    metrics::describe_gauge!(APPLIED_REVISION, "Latest revision applied on this node.");
    metrics::describe_gauge!(WATCHERS, "Number of open watches on the store.");
    metrics::describe_gauge!(
        INCONSISTENT_NODES,
        "Number of nodes that failed the last consistency check. Reported by the leader."
    );
    metrics::describe_gauge!(
        DISK_FULL,
        "1 while the node rejects writes because its disk is full, otherwise 0."
    );
    metrics::describe_gauge!(
        DISK_FREE_BYTES,
        "Free space in the file system of the data directory."
    );
    metrics::describe_gauge!(
        PENDING_WRITE_SECONDS,
        "Age of the oldest unfinished write to the Raft log, or 0. From 10 s, the node rejects writes."
    );
    metrics::describe_counter!(
        FOLLOWER_LOG_REVERSIONS,
        "Number of responses in which a follower was missing log entries that it had acknowledged."
    );
    metrics::describe_gauge!(
        PEER_ROUND_TRIP_SECONDS,
        "Round-trip time to another node, or NaN while it does not respond."
    );
    metrics::describe_gauge!(
        HEARTBEAT_INTERVAL_SECONDS,
        "Configured Raft heartbeat interval, which must exceed the round-trip time."
    );
    metrics::describe_counter!(
        ELECTIONS,
        "Number of leaders that this node has seen elected."
    );
    metrics::describe_counter!(
        READ_FAILURES,
        "Number of linearizable reads that no leader confirmed in time."
    );
}

pub(crate) fn set_round_trip(peer: &str, round_trip: Option<Duration>) {
    let seconds = round_trip.map_or(f64::NAN, |round_trip| round_trip.as_secs_f64());
    metrics::gauge!(PEER_ROUND_TRIP_SECONDS, "peer" => peer.to_owned()).set(seconds);
}

pub(crate) fn set_heartbeat_interval(interval: Duration) {
    metrics::gauge!(HEARTBEAT_INTERVAL_SECONDS).set(interval.as_secs_f64());
}

pub(crate) fn record_election() {
    metrics::counter!(ELECTIONS).increment(1);
}

pub(crate) fn record_read_failure() {
    metrics::counter!(READ_FAILURES).increment(1);
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
pub(crate) fn set_inconsistent_nodes(nodes: usize) {
    metrics::gauge!(INCONSISTENT_NODES).set(nodes as f64);
}

#[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
pub(crate) fn set_disk(state: DiskState, free_bytes: Option<u64>, write_seconds: u64) {
    let is_full = matches!(state, DiskState::Full { .. });
    metrics::gauge!(DISK_FULL).set(f64::from(u8::from(is_full)));
    metrics::gauge!(DISK_FREE_BYTES).set(free_bytes.map_or(f64::NAN, |bytes| bytes as f64));
    metrics::gauge!(PENDING_WRITE_SECONDS).set(write_seconds as f64);
}

pub(crate) fn record_log_reversion() {
    metrics::counter!(FOLLOWER_LOG_REVERSIONS).increment(1);
}

pub(crate) fn record_commit(duration: Duration) {
    metrics::histogram!(COMMIT_DURATION_SECONDS).record(duration.as_secs_f64());
}

pub(crate) fn record_fsync(duration: Duration) {
    metrics::histogram!(FSYNC_DURATION_SECONDS).record(duration.as_secs_f64());
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a gauge is a float; revisions stay far below 2^53"
)]
pub(crate) fn set_applied_revision(revision: Revision) {
    metrics::gauge!(APPLIED_REVISION).set(revision.0 as f64);
}

pub(crate) fn add_watchers(delta: f64) {
    metrics::gauge!(WATCHERS).increment(delta);
}
