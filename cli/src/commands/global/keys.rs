//! `torii global keys`: the store's encryption keys.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Each node encrypts its data at rest with a key from `store.keys` in its directory. All nodes share the same keys.
--rotate generates a new key, distributes it and makes it the active key, which requires every node to be reachable.
Old keys are kept to decrypt existing data.

Examples:
  torii global keys                           list key IDs, starting with the active key
  torii global keys --rotate";

/// Show or rotate the store's encryption keys
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Keys {
    /// Generate a new key and make it the active key
    #[arg(long)]
    rotate: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Keys {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let keys = client.store_keys(self.rotate).await?;
        for warning in &keys.warnings {
            error::warn(warning, terminal);
        }
        match self.output {
            OutputFormat::Table => print(&(keys.keys.join("\n") + "\n"))?,
            format => print_document(&keys, format)?,
        }
        Ok(Exit::Success)
    }
}
