//! Records when the global control plane last made a complete backup, and which backups fail.
//!
//! Both are replicated metadata, so every node reports them, also after a restart.

use bytes::Bytes;
use jiff::Timestamp;
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_store::{Error, Proposal, Store, View};

/// Gauge with the time of the last backup.
pub const METRIC: &str = "torii_last_backup_timestamp_seconds";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Time at which any node last sent a complete backup or saved a scheduled one, in seconds since the Unix epoch. 0 if there has been none.";

const METADATA_KEY: &str = "last-backup";
pub(super) const RECOVERY_FAILURE_KEY: &str = "recovery-failure";

/// Stores the time of a backup. A failure is only logged, because a backup must also work without a
/// quorum or disk space.
pub(super) async fn record(store: Store, time: Timestamp) {
    let proposal = Proposal {
        metadata: [time_entry(time)].into(),
        ..Proposal::default()
    };
    if let Err(error) = store.propose(proposal).await {
        tracing::warn!(%error, "failed to record the time of a backup");
    }
}

/// Stores the time of a backup that the schedule of `node` has `saved`, and replaces or clears that
/// schedule's `failure`. Writes nothing if neither changes.
///
/// # Errors
/// See [`Store::propose`].
pub async fn record_schedule(
    store: &Store,
    node: &str,
    saved: Option<Timestamp>,
    failure: Option<&str>,
) -> Result<(), Error> {
    let mut proposal = Proposal::default();
    proposal.metadata.extend(saved.map(time_entry));
    let key = failure_key(node);
    let failure = failure.map(|text| Bytes::from(text.to_owned()));
    if store.view().metadata_value(&key) != failure.as_ref() {
        proposal.metadata.insert(key, failure);
    }
    if proposal.metadata.is_empty() {
        return Ok(());
    }
    store.propose(proposal).await.map(drop)
}

fn time_entry(time: Timestamp) -> (String, Option<Bytes>) {
    let seconds = Bytes::from(time.as_second().to_string());
    (METADATA_KEY.to_owned(), Some(seconds))
}

fn failure_key(node: &str) -> String {
    format!("backup-failure/{node}")
}

/// Returns the time of the last backup, if there has been one.
pub fn time(view: &View) -> Option<Timestamp> {
    let seconds = std::str::from_utf8(view.metadata_value(METADATA_KEY)?).ok()?;
    Timestamp::from_second(seconds.parse().ok()?).ok()
}

/// Returns a warning if the schedule of `node` fails.
pub fn schedule_problem(view: &View, node: &str) -> Option<ReportedProblem> {
    let failure = String::from_utf8_lossy(view.metadata_value(&failure_key(node))?);
    let reason = format!("scheduled backups fail: {failure}");
    Some(ReportedProblem {
        subject: format!("node {node}"),
        ..ReportedProblem::warning(ProblemCode::BackupFailed, reason)
    })
}

/// Returns a warning if `torii-kube` cannot save the control plane's state.
pub fn recovery_problem(view: &View) -> Option<ReportedProblem> {
    let failure = String::from_utf8_lossy(view.metadata_value(RECOVERY_FAILURE_KEY)?);
    let reason = format!("recent changes are only on the volumes: {failure}");
    Some(ReportedProblem {
        subject: "control plane".to_owned(),
        ..ReportedProblem::warning(ProblemCode::BackupFailed, reason)
    })
}

/// Sets [`METRIC`].
pub fn record_metric(view: &View) {
    metrics::gauge!(METRIC).set(time(view).map_or(0, Timestamp::as_second) as f64);
}
