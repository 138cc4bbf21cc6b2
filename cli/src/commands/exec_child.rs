//! `torii exec-child`: a hidden command that executes a program so that it is terminated when its
//! parent exits. See `torii_runtime::process`.

use std::ffi::OsString;

use clap::Args;

use crate::error::Failure;
use torii_runtime::process::parent_death::exec_with_parent_death_signal;

/// Execute a program that is terminated when its parent exits
#[derive(Args, Debug)]
#[command(hide = true)]
pub(crate) struct ExecChild {
    /// Process ID of the parent
    parent: u32,

    /// Program to execute
    program: OsString,

    /// Arguments of the program
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl ExecChild {
    /// Returns only if `exec` fails.
    pub(crate) fn run(self) -> Failure {
        let error = exec_with_parent_death_signal(self.parent, &self.program, &self.arguments);
        Failure::Other(format!("failed to run {}: {error}", self.program.display()))
    }
}
