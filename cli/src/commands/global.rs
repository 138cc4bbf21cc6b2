//! `torii global`.

use clap::{Args, Subcommand};
use torii_cluster::ClusterKind;

use crate::commands::admin_token::GlobalAdminToken;
use crate::commands::{ca, members};
use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod compact;
mod finalize_upgrade;
pub(super) mod init;
mod keys;
mod mesh_ca;
mod run;
pub(super) mod snapshot;

const EXAMPLES: &str = "\
`torii run` starts all parts as one service. These commands start them one by one.

Start a control plane with one global node and one zone (run each `run` command in its own terminal):
  torii global run
  torii generate zone-token --zone east > east.token
  torii zone run --name east --address 127.0.0.21 --token-file east.token

Start a proxy for the Dataplane in dataplane.yaml:
  torii generate dataplane-token --dataplane-file dataplane.yaml > dataplane.token
  torii dp run --cp-address https://127.0.0.21:5678 --ca-cert-file ~/.local/share/torii/zone-east/ca.crt \\
    --dataplane-file dataplane.yaml --dataplane-token-file dataplane.token";

/// Run and manage the global control plane
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Global {
    #[command(subcommand)]
    command: GlobalSubcommand,
}

#[derive(Debug, Subcommand)]
enum GlobalSubcommand {
    Init(init::Init),
    Members(Box<members::Members>),
    Run(Box<run::Run>),
    Snapshot(snapshot::Snapshot),
    Keys(keys::Keys),
    #[command(about = "Show or rotate the global control plane's CA", after_help = ca::GLOBAL_EXAMPLES)]
    Ca(ca::CaCommand),
    MeshCa(mesh_ca::MeshCaCommand),
    Compact(compact::Compact),
    FinalizeUpgrade(finalize_upgrade::FinalizeUpgrade),
    AdminToken(GlobalAdminToken),
}

impl Global {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            GlobalSubcommand::Init(init) => init.run(terminal).await,
            GlobalSubcommand::Members(members) => members.run(ClusterKind::Global, terminal).await,
            GlobalSubcommand::Run(run) => run.run().await,
            GlobalSubcommand::Snapshot(snapshot) => snapshot.run(terminal).await,
            GlobalSubcommand::Keys(keys) => keys.run(terminal).await,
            GlobalSubcommand::Ca(command) => command.run(ClusterKind::Global, terminal).await,
            GlobalSubcommand::MeshCa(command) => command.run(terminal).await,
            GlobalSubcommand::Compact(compact) => compact.run(terminal).await,
            GlobalSubcommand::FinalizeUpgrade(finalize) => finalize.run(terminal).await,
            GlobalSubcommand::AdminToken(token) => token.run(terminal).await,
        }
    }
}
