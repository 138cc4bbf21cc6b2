//! `torii global keys`: what the store encrypts its data with.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Everything that a node writes to its disk is encrypted with a key from the file `store.keys` in the node's folder; all
nodes have the same. --rotate makes a new key, gives it to every node, and has all of them use it from then on. Every
node must be reachable for that. Old keys stay in the file, for what they have encrypted.

Examples:
  torii global keys                           numbers of the keys, the one in use first
  torii global keys --rotate";

/// Show or rotate the keys that the store encrypts with
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Keys {
    /// Make a new key and use it from now on
    #[arg(long)]
    rotate: bool,

    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Keys {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let keys = client.keys(self.rotate).await?;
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
