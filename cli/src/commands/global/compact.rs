//! `torii global compact`.

use clap::Args;
use torii_resource::Revision;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
A global keeps a window of past revisions (`torii global run --help`: --history-…): `torii get … --revision N` reads them,
and zones that were away for a while get only what they missed. This command forgets the older ones now. Nothing that is
in effect is lost.

Examples:
  torii global compact --before 1200";

/// Forget how everything was before a revision
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Compact {
    /// The oldest revision that can still be read afterwards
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
            &format!("revisions before {} are forgotten", self.before),
            terminal,
        );
        Ok(Exit::Success)
    }
}
