//! `torii inspect`: shows generated configuration.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod proxy;

/// Show a proxy's generated configuration, or the live data of its Envoy
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = "Example:\n  torii inspect proxy default/edge-gateway-1")]
pub(crate) struct Inspect {
    #[command(subcommand)]
    command: InspectSubcommand,
}

#[derive(Debug, Subcommand)]
enum InspectSubcommand {
    Proxy(proxy::Proxy),
}

impl Inspect {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            InspectSubcommand::Proxy(proxy) => proxy.run(terminal).await,
        }
    }
}
