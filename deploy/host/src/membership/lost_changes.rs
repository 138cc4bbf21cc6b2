//! Reports the changes that former members have accepted while they could not reach the recovered store.

use std::fmt::Write as _;
use std::fs;

use torii_global::backup::recovery::changes_since;
use torii_resource::audit::AuditRecord;
use torii_resource::registry;
use torii_runtime::clock;

use super::Membership;
use crate::data_dir::{FORMER_DIR, GLOBAL_DIR, LOST_CHANGES_FILE};
use crate::host::Topic;
use crate::{HostError, Level};

impl Membership<'_> {
    /// Lists what a node that was set aside has recorded since the recovery that began `epoch`, and keeps its data.
    ///
    /// The data keeps its name until the list is written, so a full disk or a crash only delays that.
    pub(super) async fn list_lost_changes(&self, epoch: u64) -> Result<(), HostError> {
        let dir = &self.host.dir;
        let former = dir.file(FORMER_DIR);
        if !former.exists() {
            return Ok(());
        }
        let time = clock::now().strftime("%Y%m%dT%H%M%SZ");
        let path = dir.file(&format!("{GLOBAL_DIR}-before-{time}"));
        let lines = match Box::pin(changes_since(&former, epoch)).await {
            Ok(records) => describe(&records),
            Err(error) => format!("unknown: failed to read {}: {error}\n", path.display()),
        };
        if !lines.is_empty() {
            let earlier = dir.read(LOST_CHANGES_FILE).unwrap_or_default();
            dir.write(LOST_CHANGES_FILE, earlier + &lines)?;
        }
        if let Err(source) = fs::rename(former, &path) {
            return Err(HostError::Write { path, source });
        }
        let warning = format!(
            "the store does not have this host's node as a member, so it joins again. Its earlier data is in {}",
            path.display()
        );
        (self.host.log)(Level::Warning, &warning);
        Ok(())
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
