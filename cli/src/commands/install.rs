//! `torii install`: host setup for a data plane proxy.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod transparent_proxy;

/// Prepare this host for a data plane proxy
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = "Example:\n  torii install transparent-proxy --dry-run")]
pub(crate) struct Install {
    #[command(subcommand)]
    command: InstallSubcommand,
}

#[derive(Debug, Subcommand)]
enum InstallSubcommand {
    TransparentProxy(Box<transparent_proxy::TransparentProxy>),
}

impl Install {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            InstallSubcommand::TransparentProxy(proxy) => proxy.run(terminal),
        }
    }
}
