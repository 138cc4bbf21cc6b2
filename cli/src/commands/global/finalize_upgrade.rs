//! `torii global finalize-upgrade`.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, print};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
After an upgrade, the nodes keep writing the formats of the previous version, so that you can roll them back. This command
raises the cluster version, which enables the new formats. All nodes must be upgraded and running. It cannot be undone: to
return to the previous version afterward, restore a backup into a new cluster.

Example:
  torii global finalize-upgrade";

/// Raise the cluster version, which ends the option to roll back
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct FinalizeUpgrade {
    #[command(flatten)]
    connection: ConnectionFlags,
}

impl FinalizeUpgrade {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let version = client.finalize_upgrade().await?.cluster_version;
        print(&format!("the cluster is at version {version}"))?;
        Ok(Exit::Success)
    }
}
