//! `torii migrate accept-kuma-zone`.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Kuma zones need private keys that Torii zones do not. To keep a stolen zone token from exposing those keys, a zone that
has connected as Torii cannot later connect as Kuma. `torii status` reports such attempts. Run this command to move a zone
back to Kuma or to an earlier Torii build. The approval lasts until a Torii zone connects with that name again.

Example:
  torii migrate accept-kuma-zone east";

/// Allow a former Torii zone to connect as a Kuma zone
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AcceptKumaZone {
    /// Name of the zone
    #[arg(value_name = "ZONE")]
    zone: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl AcceptKumaZone {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        client.accept_kuma_zone(&self.zone).await?;
        let note = format!(
            "zone {} can now connect as a Kuma zone and will then receive private keys",
            self.zone
        );
        error::note(&note, terminal);
        Ok(Exit::Success)
    }
}
