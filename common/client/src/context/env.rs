//! Treats empty environment variables as unset.

use std::env;

use clap::builder::Resettable;

/// A command for which variables without a value are not there, as service managers and scripts leave them (`TORII_CONTEXT=`): no
/// file, address or context has an empty name.
pub fn without_empty_variables(command: clap::Command) -> clap::Command {
    command
        .mut_args(|argument| match has_empty_variable(&argument) {
            true => argument.env(Resettable::Reset),
            false => argument,
        })
        .mut_subcommands(without_empty_variables)
}

fn has_empty_variable(argument: &clap::Arg) -> bool {
    let value = argument.get_env().and_then(env::var_os);
    value.is_some_and(|value| value.is_empty())
}
