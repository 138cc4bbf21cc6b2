//! `torii undo`.

use clap::Args;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationArg;

use super::wait::{Baseline, EXIT_CODES, WaitGoal};
use super::{apply, connect, diff, wait};

const EXAMPLES: &str = "\
Examples:
  torii audit --since 2d                      which revision was it?
  torii undo 1207 --dry-run                   the lines that would change
  torii undo 1207 --wait                      put back everything that this revision changed
  torii undo 1207..1300                       everything that came after it, up to 1300

All of it is put back as one new change, or nothing: what somebody has changed again since is not overwritten. An undo can be
undone too.";

/// Undo what a revision has changed
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Undo {
    /// Revision, or all after one up to another, e.g. 12..20
    #[arg(value_name = "REVISION")]
    revision: String,

    /// Show what would change, but do nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    /// Return when every gateway serves the change, or after this time
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "30s")]
    wait: Option<DurationArg>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Undo {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let before = match self.wait {
            Some(_) => Baseline::ask(&client).await?,
            None => Baseline::default(),
        };
        let applied = client.undo(&self.revision, self.dry_run).await?;
        if self.dry_run {
            return diff::show(&applied, "it is undone already", terminal);
        }
        if applied.outcomes.is_empty() {
            error::note("it is undone already", terminal);
            return Ok(Exit::Success);
        }
        print(&apply::text(&applied, false))?;
        match self.wait {
            Some(span) => wait::wait(&client, applied.revision, before, span, terminal)
                .await
                .finish(WaitGoal::Serve, true),
            None => Ok(Exit::Success),
        }
    }
}
