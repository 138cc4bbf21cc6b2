//! `torii zone`.

use clap::{Args, Subcommand};

use crate::commands::admin_token::ZoneAdminToken;
use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod accept_global;
mod drain;
mod run;

/// Run and manage a zone control plane
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(
    after_help = "Example:\n  torii zone run --name east --address 127.0.0.21 --token-file east.token"
)]
pub(crate) struct ZoneCommand {
    #[command(subcommand)]
    command: ZoneSubcommand,
}

#[derive(Debug, Subcommand)]
enum ZoneSubcommand {
    Run(Box<run::Run>),
    Drain(drain::Drain),
    Undrain(drain::Undrain),
    AcceptGlobal(accept_global::AcceptGlobal),
    AdminToken(ZoneAdminToken),
}

impl ZoneCommand {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            ZoneSubcommand::Run(run) => run.run().await,
            ZoneSubcommand::Drain(command) => command.run(terminal).await,
            ZoneSubcommand::Undrain(command) => command.run(terminal).await,
            ZoneSubcommand::AcceptGlobal(command) => command.run(terminal).await,
            ZoneSubcommand::AdminToken(command) => command.run(terminal).await,
        }
    }
}
