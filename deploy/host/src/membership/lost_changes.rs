//! Reports the changes that former members have accepted while they could not reach the recovered store.

use std::fmt::Write as _;
use std::path::Path;

use torii_global::backup::recovery::changes_since;
use torii_resource::audit::AuditRecord;
use torii_resource::registry;

use super::Membership;
use crate::HostError;
use crate::data_dir::LOST_CHANGES_FILE;
use crate::host::Topic;

impl Membership<'_> {
    /// Lists what the node's earlier data in `dir` has recorded since the recovery that began `epoch`.
    pub(super) async fn list_lost_changes(&self, dir: &Path, epoch: u64) -> Result<(), HostError> {
        let lines = match Box::pin(changes_since(dir, epoch)).await {
            Ok(records) => describe(&records),
            Err(error) => format!("unknown: failed to read {}: {error}\n", dir.display()),
        };
        if lines.is_empty() {
            return Ok(());
        }
        let earlier = self.host.dir.read(LOST_CHANGES_FILE).unwrap_or_default();
        self.host.dir.write(LOST_CHANGES_FILE, earlier + &lines)
    }

    pub(super) fn report_lost_changes(&self) {
        let path = self.host.dir.file(LOST_CHANGES_FILE);
        let problem = path.exists().then(|| {
            format!(
                "the former store has accepted changes after the recovery, and they are lost. Repeat those in {}, and delete that file",
                path.display()
            )
        });
        self.host.set_problem(Topic::LostChanges, problem);
    }
}

/// Returns a line for each change that a user can repeat. Control planes and zones repeat theirs by themselves.
fn describe(records: &[AuditRecord]) -> String {
    let mut lines = String::new();
    for record in records.iter().filter(|record| !record.by.is_empty()) {
        for change in &record.changes {
            if registry::is_user_kind(&change.key.kind) {
                let AuditRecord { time, by, .. } = record;
                let outcome = change.outcome.as_str();
                // Writing to a string cannot fail.
                let _ = writeln!(lines, "{time:.0} {} {outcome} by {by}", change.key);
            }
        }
    }
    lines
}
