//! `torii global accept-kuma-zone`.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
A zone of Kuma's needs private keys that one of Torii's does without. So once a zone was Torii's, nobody gets them by saying that
it is Kuma's: he would only need the zone's token. `torii status` shows when that was tried. When the zone really is to be Kuma's
again, or to run an earlier build of Torii, this command says so; it counts until a zone of Torii's comes by the name.

Examples:
  torii global accept-kuma-zone east";

/// Let a zone that was Torii's be Kuma's from now on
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
            "zone {} may be Kuma's: if it comes as such, it gets private keys",
            self.zone
        );
        error::note(&note, terminal);
        Ok(Exit::Success)
    }
}
