//! `torii undo`.

use clap::Args;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;

use super::rollout::flags::EmergencyArg;
use super::unprotected_arg::UnprotectedArg;
use super::wait::{EXIT_CODES, WaitArgs};
use super::{apply, connect, diff};

const EXAMPLES: &str = "\
Examples:
  torii audit --since 2d                      find the revision
  torii undo 1207 --dry-run                   preview the changes
  torii undo 1207 --wait                      revert everything that this revision changed
  torii undo 1207..1300                       revert the revisions after 1207, up to and including 1300

The changes are reverted atomically in a new revision, which can itself be undone. If any affected resource has changed
again since, nothing is reverted.";

/// Revert the changes made in a revision
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Undo {
    /// Revision, or a range that excludes its start, e.g. 12..20
    #[arg(value_name = "REVISION")]
    revision: String,

    /// Show the changes without applying them
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    #[command(flatten)]
    wait: WaitArgs,

    #[command(flatten)]
    emergency: EmergencyArg,

    #[command(flatten)]
    unprotected: UnprotectedArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Undo {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?
            .with_confirmations(self.unprotected.confirmations())
            .with_emergency(self.emergency.reason);
        let wait = self.wait.prepare(&client).await;
        let applied = client.undo(&self.revision, self.dry_run).await?;
        for warning in &applied.warnings {
            error::warn(warning, terminal);
        }
        if self.dry_run {
            diff::print_diff(&applied, "nothing to undo", terminal)?;
            return Ok(Exit::Success);
        }
        if applied.outcomes.is_empty() {
            error::note("nothing to undo", terminal);
            return Ok(Exit::Success);
        }
        print(&apply::render(&applied, false))?;
        match wait {
            Some(wait) => wait
                .for_batch(&client, &applied, terminal)
                .await
                .finish(true),
            None => Ok(Exit::Success),
        }
    }
}
