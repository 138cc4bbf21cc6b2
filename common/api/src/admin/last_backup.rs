//! Records when the global control plane last served a complete backup.
//!
//! The time is replicated metadata, so every node exports it, also after a restart.

use bytes::Bytes;
use jiff::Timestamp;
use torii_store::{Proposal, Store, View};

/// Gauge with the time of the last backup.
pub const METRIC: &str = "torii_last_backup_timestamp_seconds";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Time at which any node last sent a complete backup, in seconds since the Unix epoch. 0 if there has been none.";

const METADATA_KEY: &str = "last-backup";

/// Stores the time of a backup. A failure is only logged, because a backup must also work without a
/// quorum or disk space.
pub(super) async fn record(store: Store, time: Timestamp) {
    let seconds = Bytes::from(time.as_second().to_string());
    let proposal = Proposal {
        metadata: [(METADATA_KEY.to_owned(), Some(seconds))].into(),
        ..Proposal::default()
    };
    if let Err(error) = store.propose(proposal).await {
        tracing::warn!(%error, "failed to record the time of a backup");
    }
}

/// Sets [`METRIC`].
pub fn record_metric(view: &View) {
    let seconds = view.metadata_value(METADATA_KEY);
    let seconds = seconds.and_then(|seconds| std::str::from_utf8(seconds).ok()?.parse().ok());
    metrics::gauge!(METRIC).set(seconds.unwrap_or(0.0_f64));
}
