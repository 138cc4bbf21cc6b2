//! Treats empty environment variables as unset.

use std::env;

use clap::builder::Resettable;

/// Makes `command` ignore empty environment variables, which service managers and scripts often
/// leave (`TORII_CONTEXT=`). No file, address or context has an empty name.
pub fn without_empty_variables(command: clap::Command) -> clap::Command {
    command
        .mut_args(|argument| {
            if has_empty_variable(&argument) {
                argument.env(Resettable::Reset)
            } else {
                argument
            }
        })
        .mut_subcommands(without_empty_variables)
}

fn has_empty_variable(argument: &clap::Arg) -> bool {
    let value = argument.get_env().and_then(env::var_os);
    value.is_some_and(|value| value.is_empty())
}
