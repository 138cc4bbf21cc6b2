//! Renders clap commands as Markdown. `zone/kube/tests/reference.rs` also uses this file.
//!
//! Reads the definitions instead of the `--help` output, which includes the current values of
//! environment variables.

use clap::{Arg, Command};

use crate::reference_page::{code, escape, table};

/// Column titles for [`rows`].
pub const COLUMNS: [&str; 4] = ["Argument", "Variable", "Default", "Description"];

/// Renders a section for `command` and for each visible command below it.
///
/// A command that has all of the `shared` rows gets `shared_note` in their place.
pub fn sections(command: &Command, shared: &[[String; 4]], shared_note: &str) -> String {
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
    let level = "#".repeat(name.split(' ').count().max(2));
    let mut blocks = vec![format!("{level} {name}")];
    let about = command.get_long_about().or_else(|| command.get_about());
    blocks.extend(about.map(|about| sentence(&about.to_string())));
    blocks.push(format!("```text\n{}\n```", command.clone().render_usage()));

    let subcommands: Vec<_> = command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set() && subcommand.get_name() != "help")
        .collect();
    if !subcommands.is_empty() {
        let links = subcommands.iter().map(|subcommand| {
            let name = subcommand.get_bin_name().unwrap();
            let link = format!("[`{name}`](#{})", name.replace(' ', "-"));
            [link, sentence(&subcommand.get_about().unwrap().to_string())]
        });
        blocks.push(table(["Command", "Description"], links));
    }

    let mut rows = rows(command);
    let has_shared = !shared.is_empty() && shared.iter().all(|row| rows.contains(row));
    rows.retain(|row| !(has_shared && shared.contains(row)));
    blocks.extend((!rows.is_empty()).then(|| table(COLUMNS, rows)));
    blocks.extend(has_shared.then(|| shared_note.to_owned()));

    let examples = command
        .get_after_long_help()
        .or_else(|| command.get_after_help());
    blocks.extend(examples.map(|examples| format!("```text\n{examples}\n```")));
    for subcommand in subcommands {
        blocks.push(sections(subcommand, shared, shared_note));
    }
    blocks.join("\n\n")
}

/// Returns a table row for each of the [`arguments`].
pub fn rows(command: &Command) -> Vec<[String; 4]> {
    arguments(command).map(row).collect()
}

/// Returns the visible arguments of a built command, except `--help`.
pub fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let arguments = command.get_arguments();
    arguments.filter(|argument| !argument.is_hide_set() && argument.get_id() != "help")
}

/// Returns the syntax, environment variable, default and description of an argument.
pub fn row(argument: &Arg) -> [String; 4] {
    let short = argument.get_short().map(|short| format!("-{short}"));
    let syntax = code(short.into_iter().chain([argument.to_string()]));
    let variable = code(argument.get_env().map(|name| name.to_string_lossy()));

    let help = argument
        .get_long_help()
        .or_else(|| argument.get_help())
        .unwrap()
        .to_string();
    // A default that is applied after parsing is stated at the end of the help text.
    let stated = help
        .strip_suffix(']')
        .and_then(|help| help.rsplit_once(" [default: "));
    let (help, default) = match stated {
        Some((help, default)) => (help, escape(default)),
        None if argument.is_required_set() => (&*help, "required".to_owned()),
        None if !argument.get_action().takes_values() => (&*help, String::new()),
        None => {
            let defaults = argument.get_default_values().iter();
            (&*help, code(defaults.map(|value| value.to_string_lossy())))
        }
    };

    let mut description = sentence(help);
    let mut values = argument.get_possible_values();
    values.retain(|value| !value.is_hide_set());
    if argument.get_action().takes_values() && !values.is_empty() {
        let values = code(values.iter().map(|value| value.get_name()));
        description.push_str(&format!(" Values: {values}."));
    }
    [syntax, variable, default, description]
}

/// Converts help text to Markdown. Restores the final period, which clap removes, unless the text
/// ends with an example command.
fn sentence(help: &str) -> String {
    match help.split_once("\n\nExample: ") {
        Some((help, example)) => format!("{}\n\nExample: `{example}`", sentence(help)),
        None => format!("{}.", escape(help.trim_end_matches('.'))),
    }
}
