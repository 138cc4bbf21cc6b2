//! `torii uninstall`.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};

/// Remove what `torii install` set up
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = "Example:\n  torii uninstall transparent-proxy")]
pub(crate) struct Uninstall {
    #[command(subcommand)]
    command: UninstallSubcommand,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum UninstallSubcommand {
    /// Remove the traffic redirection rules (Linux, requires root)
    #[command(after_help = "Example:\n  torii uninstall transparent-proxy")]
    TransparentProxy,
}

impl Uninstall {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let UninstallSubcommand::TransparentProxy = self.command;
        let message = if torii_transparent_proxy::uninstall()? {
            "transparent proxy removed"
        } else {
            "no transparent proxy was installed"
        };
        error::note(message, terminal);
        Ok(Exit::Success)
    }
}
