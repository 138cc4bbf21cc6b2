//! `torii zone accept-global`.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};
use torii_client::ClientError;
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
A zone remembers which global control plane it syncs from and the latest revision it received. It rejects a different
or rolled-back global control plane and keeps serving its cached configuration, so that data loss there cannot wipe the
zone. `torii status` shows when this happens and why. Run this command if the new global control plane is the right one.

Example:
  torii zone accept-global --context east";

/// Make a zone sync from a global control plane that it has rejected
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AcceptGlobal {
    #[command(flatten)]
    connection: ConnectionFlags,
}

impl AcceptGlobal {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        match client.accept_global().await {
            // Only zones have this endpoint.
            Err(ClientError::Rejected(problem)) if problem.status == 404 => {
                return Err(Failure::Usage(
                    "this is not a zone control plane; select the zone's context with --context"
                        .to_owned(),
                ));
            }
            outcome => outcome?,
        }
        error::note(
            "the zone now syncs from the global control plane that it is connected to",
            terminal,
        );
        Ok(Exit::Success)
    }
}
