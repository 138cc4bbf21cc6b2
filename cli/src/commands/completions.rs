//! `torii completions`.

use clap::builder::PossibleValuesParser;
use clap::{Args, Command, CommandFactory as _};
use clap_complete::Shell;

use crate::args::Torii;
use crate::error::{Exit, Failure};
use crate::output::print;
use torii_client::context::{ConnectionFlags, ContextFile};

use super::kind_arg;

const EXAMPLES: &str = "\
Examples:
  source <(torii completions bash)            add to ~/.bashrc; also completes kinds and contexts
  torii completions zsh > \"${fpath[1]}/_torii\"";

/// Print a shell completion script
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, visible_alias = "completion")]
pub(crate) struct Completions {
    /// Shell to generate completions for
    #[arg(value_name = "SHELL", value_enum)]
    shell: Shell,
}

impl Completions {
    pub(crate) fn run(self) -> Result<Exit, Failure> {
        // A missing context file means that there are no contexts to complete.
        let file = ContextFile::load(&ConnectionFlags::from_env().path()).unwrap_or_default();
        // clap requires `'static` strings. Leaking them is harmless because the process exits soon.
        let contexts = file.contexts.into_keys().map(|name| &*name.leak());
        let contexts: Vec<&'static str> = contexts.collect();
        print(&generate_script(self.shell, &contexts))?;
        Ok(Exit::Success)
    }
}

fn generate_script(shell: Shell, contexts: &[&'static str]) -> String {
    let root = Torii::command();
    let visible = root
        .get_subcommands()
        .filter(|command| !command.is_hide_set());
    let mut command = Command::new("torii")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommands(visible.map(|command| with_possible_values(command.clone(), contexts)));
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "torii", &mut script);
    String::from_utf8_lossy(&script).into_owned()
}

/// Adds possible values for completion. The real parser does not list them because it also accepts
/// other spellings.
fn with_possible_values(command: Command, contexts: &[&'static str]) -> Command {
    let mut kinds = kind_arg::readable_plurals();
    if command.get_name() == "get" {
        kinds.extend(["all", "hostnames", "services"]);
    }
    command
        .mut_subcommands(|command| with_possible_values(command, contexts))
        .mut_args(|argument| match argument.get_id().as_str() {
            "kind" if argument.get_possible_values().is_empty() => {
                argument.value_parser(PossibleValuesParser::new(kinds.clone()))
            }
            "context" if !contexts.is_empty() => {
                argument.value_parser(PossibleValuesParser::new(contexts.to_vec()))
            }
            _ => argument,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn possible_values(words: &str) -> Vec<String> {
        let mut command = with_possible_values(Torii::command(), &["east-context"]);
        let mut words = words.split(' ').peekable();
        let mut word = words.next().unwrap();
        while words.peek().is_some() {
            command = command.find_subcommand(word).unwrap().clone();
            word = words.next().unwrap();
        }
        let mut arguments = command.get_arguments();
        let argument = arguments.find(|candidate| {
            candidate
                .get_value_names()
                .is_some_and(|names| names[0] == word)
        });
        let values = argument.unwrap().get_possible_values();
        values
            .iter()
            .map(|value| value.get_name().to_owned())
            .collect()
    }

    #[test]
    fn arguments_complete_to_their_possible_values() {
        assert!(possible_values("get KIND").contains(&"hostnames".to_owned()));
        for line in ["get KIND", "describe KIND", "audit KIND"] {
            assert!(
                possible_values(line).contains(&"meshgateways".to_owned()),
                "{line}"
            );
        }
        assert_eq!(
            possible_values("tokens rotate KIND"),
            ["user", "zone", "dataplane"]
        );
        for verb in ["use", "show", "rename", "delete"] {
            assert_eq!(
                possible_values(&format!("context {verb} NAME")),
                ["east-context"]
            );
        }
        assert!(possible_values("context add NAME").is_empty());
        assert!(
            possible_values("global init NAME").is_empty(),
            "a new context"
        );
    }

    #[test]
    fn script_includes_kinds_and_contexts_but_not_hidden_commands() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = generate_script(shell, &["east-context"]);
            for expected in ["meshgateways", "east-context", "apply"] {
                // The fish script completes only options.
                let skipped = shell == Shell::Fish && expected == "meshgateways";
                assert!(script.contains(expected) != skipped, "{shell}: {expected}");
            }
            assert!(!script.contains("exec-child"), "{shell}");
        }
    }
}
