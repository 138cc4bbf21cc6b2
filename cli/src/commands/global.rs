//! `torii global`.

use clap::{Args, Subcommand};

use crate::commands::admin_token::GlobalAdminToken;
use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod accept_kuma_zone;
mod ca;
mod compact;
mod init;
mod join;
mod keys;
mod members;
mod run;
mod snapshot;

/// Run and look after the nodes of the global control plane
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Global {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    Init(init::Init),
    Members(Box<members::Members>),
    Run(Box<run::Run>),
    Snapshot(snapshot::Snapshot),
    Keys(keys::Keys),
    #[command(alias = "authority")]
    Authority(ca::CaCommand),
    Compact(compact::Compact),
    AcceptKumaZone(accept_kuma_zone::AcceptKumaZone),
    AdminToken(GlobalAdminToken),
}

impl Global {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.what {
            What::Init(init) => init.run(terminal).await,
            What::Members(members) => members.run(terminal).await,
            What::Run(run) => run.run().await,
            What::Snapshot(snapshot) => snapshot.run(terminal).await,
            What::Keys(keys) => keys.run(terminal).await,
            What::Authority(authority) => authority.run(terminal).await,
            What::Compact(compact) => compact.run(terminal).await,
            What::AcceptKumaZone(accept) => accept.run(terminal).await,
            What::AdminToken(token) => token.run(terminal).await,
        }
    }
}
