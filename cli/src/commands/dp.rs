//! `torii dp`.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod reload;
mod run;

/// Run a data plane proxy
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(
    after_help = "Example:\n  torii dp run --cp-address https://10.0.0.5:5678 --ca-cert-file ca.crt \\\n    --dataplane-file gateway.yaml --dataplane-token-file gateway.token"
)]
pub(crate) struct Dp {
    #[command(subcommand)]
    command: DpSubcommand,
}

#[derive(Debug, Subcommand)]
enum DpSubcommand {
    Run(Box<run::Run>),
    Reload(reload::Reload),
}

impl Dp {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            DpSubcommand::Run(run) => run.run(terminal).await,
            DpSubcommand::Reload(reload) => reload.run().await,
        }
    }
}
