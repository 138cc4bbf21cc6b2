//! `torii dp reload`.

use clap::Args;

use crate::error::{Exit, Failure};

const EXAMPLES: &str = "\
Example:
  torii dp reload --pid 4242

The running `torii dp run` starts the installed binaries of Torii and Envoy with its own flags and environment. They read
the Dataplane, token and CA files again, and listen on the same ports. When they are ready, the old Envoy stops accepting
connections. Its open requests get an hour, or --drain-time from the next change of the configuration. If the new ones
do not get ready, the old one keeps serving, and this command exits with 1.

`systemctl reload torii-dp@NAME` runs this command. SIGHUP also reloads, but reports the result only in the log.";

/// Replace the agent and Envoy of a running gateway without refusing connections
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Reload {
    /// Process ID of `torii dp run`
    #[arg(long, value_name = "PID")]
    pid: u32,
}

impl Reload {
    pub(super) async fn run(self) -> Result<Exit, Failure> {
        torii_agent::request_reload(self.pid, None).await?;
        Ok(Exit::Code(0))
    }
}
