//! `torii completions`.

use clap::builder::PossibleValuesParser;
use clap::{ArgMatches, Args, Command, CommandFactory as _, FromArgMatches as _};
use clap_complete::Shell;
use torii_resource::gateway_api::original_name;

use crate::args::Torii;
use crate::argv::normalize;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, print};
use torii_client::context::{ConnectionFlags, ContextFile};

use super::get::target::GetTarget;
use super::kind_list::{self, LIST_TIMEOUT};
use super::resource_arg::ScopeArgs;
use super::{connect, kind_arg};

/// Stands for the word that is being completed.
const CURRENT_WORD: &str = "<current>";

/// What `torii get` takes in place of a kind.
const GET_WORDS: [&str; 3] = ["all", "hostnames", "services"];

/// The arguments that take the names of resources.
const NAME_ARGUMENTS: &[&str] = &["name", "more"];

/// Extends clap's script for Bash, which offers the same words at every position. `COMP_WORDS` is not
/// used because it splits a URL at its colons.
const BASH_NAMES: &str = r#"
_torii_with_names() {
    local line=${COMP_LINE:0:COMP_POINT} words names
    read -ra words <<<"${line% *}"
    if [[ ${#words[@]} -gt 1 && ${line##* } != -* ]] && names=$("${words[0]}" completions bash FLAGS-- "${words[@]:1}" 2>/dev/null); then
        # Not compgen, which would expand text from the control plane.
        local name
        COMPREPLY=()
        while read -r name; do
            if [[ -n $name && $name == "$2"* ]]; then COMPREPLY+=("$name"); fi
        done <<<"$names"
        compopt +o default +o bashdefault 2>/dev/null
        return 0
    fi
    _torii "$@"
}
complete -F _torii_with_names -o bashdefault -o default torii"#;

const EXAMPLES: &str = "\
Examples:
  source <(torii completions bash)            add to ~/.bashrc; also completes kinds, names and contexts
  torii completions zsh > \"${fpath[1]}/_torii\"";

/// Print a shell completion script
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, visible_alias = "completion")]
pub(crate) struct Completions {
    /// Shell to generate completions for
    #[arg(value_name = "SHELL", value_enum)]
    shell: Shell,

    /// Complete all kinds. By default, Bash completes those of `torii api-resources`, and other shells those for Gateways
    #[arg(long)]
    all: bool,

    /// Print the kinds or resource names that can follow these arguments; exit with 1 if neither belongs there
    #[arg(last = true, hide = true, value_name = "WORD")]
    words: Vec<String>,
}

impl Completions {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if !self.words.is_empty() {
            if !self.all
                && let Some((command, matches)) = command_that_expects(&["kind"], &self.words)
            {
                print(&list_kinds(&command, &matches, terminal).await.join("\n"))?;
                return Ok(Exit::Success);
            }
            let Some((_, matches)) = command_that_expects(NAME_ARGUMENTS, &self.words) else {
                return Ok(Exit::Error);
            };
            // An error message would garble the command line.
            let names = tokio::time::timeout(LIST_TIMEOUT, list_names(&matches, terminal)).await;
            print(&names.ok().flatten().unwrap_or_default().join("\n"))?;
            return Ok(Exit::Success);
        }
        // A missing context file means that there are no contexts to complete.
        let file = ContextFile::load(&ConnectionFlags::from_env().path()).unwrap_or_default();
        // clap requires `'static` strings. Leaking them is harmless because the process exits soon.
        let contexts: Vec<&'static str> = file
            .contexts
            .into_keys()
            .map(|name| &*name.leak())
            .collect();
        print(&generate_script(self.shell, &contexts, self.all))?;
        Ok(Exit::Success)
    }
}

/// Returns the command in `words` and its arguments, if the next word is one of the arguments `ids`.
fn command_that_expects(ids: &[&str], words: &[String]) -> Option<(String, ArgMatches)> {
    let words = words.iter().map(String::as_str);
    let line = ["torii"].into_iter().chain(words).chain([CURRENT_WORD]);
    let root = Torii::command().try_get_matches_from(normalize(line.map(Into::into)));
    let (command, matches) = root.ok()?.remove_subcommand()?;
    let is_current = ids.iter().any(|id| {
        let values = matches.try_get_many::<String>(id).ok().flatten();
        values.is_some_and(|mut values| values.any(|value| value == CURRENT_WORD))
    });
    let takes_name = ["get", "describe", "edit", "delete", "audit"].contains(&command.as_str());
    (takes_name && is_current).then_some((command, matches))
}

async fn list_kinds(command: &str, matches: &ArgMatches, terminal: Terminal) -> Vec<String> {
    let flags = ConnectionFlags::from_arg_matches(matches).unwrap_or_default();
    let used = kind_list::in_use(&flags, terminal)
        .await
        .unwrap_or_default();
    let mut words: Vec<_> = kind_list::listed(false, &used)
        .into_iter()
        .map(kind_arg::plural)
        .collect();
    if command == "get" {
        words.extend(GET_WORDS.map(str::to_owned));
    }
    words
}

async fn list_names(matches: &ArgMatches, terminal: Terminal) -> Option<Vec<String>> {
    let kind = kind_arg::find(matches.get_one::<String>("kind")?).ok()?;
    let scope = ScopeArgs::from_arg_matches(matches).ok()?;
    let client = connect(&ConnectionFlags::from_arg_matches(matches).ok()?, terminal).ok()?;
    let target = GetTarget::Kinds(vec![kind]);
    let (_, resources) = target
        .list(&client, &scope, false, None)
        .await
        .ok()?
        .pop()?;
    let suffix = scope.namespace.map(|namespace| format!(".{namespace}"));
    let names = resources.iter().filter_map(|resource| {
        let name = original_name(kind.name, resource["name"].as_str()?);
        let short = suffix
            .as_deref()
            .and_then(|suffix| name.strip_suffix(suffix));
        Some(short.unwrap_or(name).to_owned())
    });
    Some(names.collect())
}

fn generate_script(shell: Shell, contexts: &[&'static str], all: bool) -> String {
    let kinds: Vec<&'static str> = kind_list::listed(all, &[])
        .into_iter()
        .map(|kind| &*kind_arg::plural(kind).leak())
        .collect();
    let root = Torii::command();
    let visible = root
        .get_subcommands()
        .filter(|command| !command.is_hide_set());
    let mut command = Command::new("torii")
        .version(env!("CARGO_PKG_VERSION"))
        .subcommands(
            visible.map(|command| with_possible_values(command.clone(), contexts, &kinds)),
        );
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "torii", &mut script);
    if shell == Shell::Bash {
        let flags = if all { "--all " } else { "" };
        script.extend(BASH_NAMES.replace("FLAGS", flags).as_bytes());
    }
    String::from_utf8_lossy(&script).into_owned()
}

/// Adds possible values for completion. The real parser does not list them because it also accepts
/// other spellings.
fn with_possible_values(
    command: Command,
    contexts: &[&'static str],
    plurals: &[&'static str],
) -> Command {
    let mut kinds = plurals.to_vec();
    if command.get_name() == "get" {
        kinds.extend(GET_WORDS);
    }
    command
        .mut_subcommands(|command| with_possible_values(command, contexts, plurals))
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
        let mut command =
            with_possible_values(Torii::command(), &["east-context"], &["meshgateways"]);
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
    fn name_is_expected_only_after_kind() {
        for (line, expected) in [
            ("get httproute", true),
            ("--context east describe -m shop dataplane", true),
            ("edit gateway -n sales", true),
            ("delete zones a b", true),
            ("audit mesh", true),
            ("get", false),
            ("get httproute -n", false),
            ("get httproute shop", false),
            ("context use", false),
        ] {
            let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
            let found = command_that_expects(NAME_ARGUMENTS, &words);
            assert_eq!(found.is_some(), expected, "{line}");
        }
    }

    #[test]
    fn script_includes_kinds_and_contexts_but_not_hidden_commands() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = generate_script(shell, &["east-context"], true);
            for expected in ["meshgateways", "east-context", "apply"] {
                // The fish script completes only options.
                let skipped = shell == Shell::Fish && expected == "meshgateways";
                assert!(script.contains(expected) != skipped, "{shell}: {expected}");
            }
            assert!(
                !generate_script(shell, &[], false).contains("meshtimeouts"),
                "{shell}"
            );
            assert!(!script.contains("exec-child"), "{shell}");
        }
    }
}
