//! `torii uninstall`.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};

/// Take back what `torii install` has done
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Uninstall {
    #[command(subcommand)]
    what: What,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum What {
    /// Let traffic go its own way again (Linux, as root)
    TransparentProxy,
}

impl Uninstall {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let What::TransparentProxy = self.what;
        let done = match torii_transparent_proxy::uninstall()? {
            true => "this machine's traffic goes its own way",
            false => "there was no transparent proxy on this machine",
        };
        error::note(done, terminal);
        Ok(Exit::Success)
    }
}
