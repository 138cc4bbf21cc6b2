//! `torii zone`.

use clap::{Args, Subcommand};
use torii_cluster::ClusterKind;

use crate::commands::admin_token::ZoneAdminToken;
use crate::commands::ca;
use crate::commands::members::Members;
use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod accept_global;
mod drain;
mod run;

const MEMBERS_EXAMPLES: &str = "\
Examples:
  torii zone members --context east                               list the nodes
  torii zone members add b=10.1.0.2 --context east > b.token      issue a join token; then, on the new host:
  torii zone run --name east --join 10.1.0.1 --join-token-file b.token

The first node must run with --raft, and has the name of the zone. Run one node or three: two are less available than
one, because both are required. To replace a node that lost its disk, add its name again.";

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
    #[command(about = "List and change the nodes of a zone", after_help = MEMBERS_EXAMPLES)]
    Members(Box<Members>),
    #[command(about = "Show or rotate the CA of a zone", after_help = ca::ZONE_EXAMPLES)]
    Ca(ca::CaCommand),
    Drain(drain::Drain),
    Undrain(drain::Undrain),
    AcceptGlobal(accept_global::AcceptGlobal),
    AdminToken(ZoneAdminToken),
}

impl ZoneCommand {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            ZoneSubcommand::Run(run) => run.run().await,
            ZoneSubcommand::Members(command) => command.run(ClusterKind::Zone, terminal).await,
            ZoneSubcommand::Ca(command) => command.run(ClusterKind::Zone, terminal).await,
            ZoneSubcommand::Drain(command) => command.run(terminal).await,
            ZoneSubcommand::Undrain(command) => command.run(terminal).await,
            ZoneSubcommand::AcceptGlobal(command) => command.run(terminal).await,
            ZoneSubcommand::AdminToken(command) => command.run(terminal).await,
        }
    }
}
