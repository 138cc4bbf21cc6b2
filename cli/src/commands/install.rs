//! `torii install`: what a machine needs beside the program.

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod transparent_proxy;

/// Prepare this machine for a data plane proxy
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
pub(crate) struct Install {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    TransparentProxy(Box<transparent_proxy::TransparentProxy>),
}

impl Install {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.what {
            What::TransparentProxy(proxy) => proxy.run(terminal),
        }
    }
}
