//! `torii global compact`.

use clap::Args;
use torii_resource::Revision;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
The global control plane retains a window of past revisions (see the --history-* flags of `torii global run`). It uses
them for `torii get … --revision N` and for watches that fall behind. Zones do not need them. This command discards
older revisions immediately. It also discards the uploaded parts of an unfinished restore. Current resources are not
affected.

Example:
  torii global compact --before 1200";

/// Discard the history before a revision
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Compact {
    /// Oldest revision to keep
    #[arg(long, value_name = "REVISION")]
    before: u64,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Compact {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        client.compact(Revision(self.before)).await?;
        error::note(
            &format!("compacted revisions before {}", self.before),
            terminal,
        );
        Ok(Exit::Success)
    }
}
