//! Top-level command-line definition.

mod help;

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use torii_client::context::without_empty_variables;

use crate::commands::{
    api_resources, apply, audit, auth, completions, console, context, create, delete, demo,
    demo_app, describe, diff, dp, edit, exec_child, explain, generate, get, global, inspect,
    install, login, migrate, plan, rollout, run, status, test, tokens, top, translate, undo,
    uninstall, version, zone,
};

const EXAMPLES: &str = "\
Examples:
  torii run --from localhost:8443 --to localhost:3000
  torii apply -f httproute.yaml --wait
  torii get gateways,httproutes

`torii COMMAND --help` has the flags and examples of a command.";

/// Torii runs Envoy gateways, on one host or in many zones
#[derive(Debug, Parser)]
#[command(
    name = "torii",
    version,
    after_help = EXAMPLES,
    subcommand_required = true,
    arg_required_else_help = true
)]
pub(crate) struct Torii {
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Top-level commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Run(Box<run::Run>),
    Host(crate::commands::host::HostCommand),
    Apply(apply::Apply),
    Create(create::Create),
    Get(get::Get),
    Describe(describe::Describe),
    Edit(edit::Edit),
    Diff(diff::ShowDiff),
    Plan(plan::ShowPlan),
    Rollout(rollout::Rollout),
    Undo(undo::Undo),
    Delete(delete::Delete),
    Status(status::ShowStatus),
    Top(top::Top),
    Failures(crate::commands::failures::Failures),
    Console(console::OpenConsole),
    Explain(Box<explain::Explain>),
    ApiResources(api_resources::ApiResources),
    Audit(audit::Audit),
    Translate(translate::Translate),
    Test(test::RunTests),
    Inspect(inspect::Inspect),
    Migrate(Box<migrate::Migrate>),
    Generate(generate::Generate),
    Tokens(tokens::Tokens),
    Auth(auth::Auth),
    Global(global::Global),
    Zone(zone::ZoneCommand),
    Dp(dp::Dp),
    Install(install::Install),
    Uninstall(uninstall::Uninstall),
    Login(login::LogIn),
    Logout(login::LogOut),
    Context(context::ContextCommand),
    Demo(demo::Demo),
    Version(version::Version),
    Completions(completions::Completions),
    DemoApp(demo_app::DemoApp),
    ExecChild(exec_child::ExecChild),
}

/// Returns the definition of the command line, from which the CLI reference is generated.
pub fn command() -> clap::Command {
    let root = Torii::command();
    let template = help::template(&root);
    root.help_template(template)
}

impl Torii {
    /// Parses the command line and the environment variables that correspond to flags.
    pub(crate) fn parse_args(line: Vec<OsString>) -> Result<Self, clap::Error> {
        let mut command = without_empty_variables(command());
        let mut matches = command
            .try_get_matches_from_mut(line)
            .map_err(suggest_other_parent)?;
        let parsed = Self::from_arg_matches_mut(&mut matches);
        parsed.map_err(|error| error.format(&mut command))
    }
}

/// Suggests the full command if exactly one other parent has the unknown subcommand. Clap itself
/// compares the name only with its siblings.
fn suggest_other_parent(mut error: clap::Error) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand)
        && let [path] = paths_to(&Torii::command(), name).as_slice()
    {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::String(path.clone()),
        );
    }
    error
}

/// Returns the visible commands called `name` below `parent`, such as `torii global snapshot`.
fn paths_to(parent: &clap::Command, name: &str) -> Vec<String> {
    let prefix = parent.get_name();
    let mut paths = Vec::new();
    for child in parent
        .get_subcommands()
        .filter(|child| !child.is_hide_set())
    {
        if child.get_name() == name {
            paths.push(format!("{prefix} {name}"));
        }
        for path in paths_to(child, name) {
            paths.push(format!("{prefix} {path}"));
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::argv::normalize;

    fn parse(line: &str) -> Result<Torii, clap::Error> {
        Torii::parse_args(normalize(line.split_whitespace().map(Into::into)))
    }

    #[test]
    fn command_definition_is_consistent() {
        Torii::command().debug_assert();
    }

    #[test]
    fn wait_accepts_duration_with_or_without_equals_sign() {
        let wait = |line: &str| match parse(line).unwrap().command {
            Command::Apply(apply) => apply.submit.wait.timeout().map(|span| span.to_string()),
            other => panic!("{other:?}"),
        };
        assert_eq!(wait("torii apply -f a.yaml"), None);
        assert_eq!(wait("torii apply -f a.yaml --wait"), Some("30s".to_owned()));
        assert_eq!(wait("torii apply --wait -f a.yaml"), Some("30s".to_owned()));
        assert_eq!(
            wait("torii apply -f a.yaml --wait=2m"),
            Some("2m".to_owned())
        );
        assert_eq!(wait("torii apply a.yaml --wait 2m"), Some("2m".to_owned()));
        assert!(parse("torii apply -f a.yaml --wait=soon").is_err());
    }

    #[test]
    fn invalid_command_lines_exit_with_code_2() {
        for line in [
            "torii apply",
            "torii apply a.yaml --expect refused",
            "torii apply a.yaml --rollout --expect refused,late",
            "torii apply a.yaml --rollout --dry-run",
            "torii undo 12 --emergency=",
            "torii delete",
            "torii delete -f a.yaml meshgateway edge",
            "torii get",
            "torii get meshgateway edge -A",
            "torii generate zone-token",
            "torii generate zone-token --zone EAST_1",
            "torii generate user-token",
            "torii dp run --dataplane-var novalue",
            "torii translate -f a.yaml",
            "torii translate --proxy default/a",
            "torii translate -f a.yaml --proxy a/b/c",
            "torii translate -f a.yaml --proxy default/a --zone _",
            "torii explain",
            "torii explain a.com",
            "torii explain http://a.com -H x",
            "torii install",
            "torii install transparent-proxy --exclude-inbound-ports 0",
            "torii install transparent-proxy --exclude-outbound-ports-for-uids tcp:80:bob",
            "torii install transparent-proxy --vip-cidr 10.0.0.0",
            "torii uninstall",
            "torii fly",
        ] {
            let error = parse(line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line}");
        }
    }

    #[test]
    fn unknown_subcommand_names_nearest_command() {
        for (line, expected) in [
            ("torii global adopt-zone", "'torii migrate adopt-zone'"),
            ("torii snapshot save", "'torii global snapshot'"),
            ("torii stauts", "'status'"),
        ] {
            let message = parse(line).unwrap_err().to_string();
            assert!(message.contains(expected), "{line}: {message}");
        }
    }

    #[test]
    fn diff_takes_either_files_or_revision() {
        for line in ["torii diff a.yaml", "torii diff --revision 12..20"] {
            assert!(parse(line).is_ok(), "{line}");
        }
        for line in ["torii diff", "torii diff a.yaml --revision 12"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn explain_from_accepts_files_with_zone() {
        let line = "torii explain http://b.mesh --from a -f a.yaml --zone east";
        assert!(parse(line).is_ok());
    }

    #[test]
    fn delete_accepts_files_or_name() {
        for line in ["torii delete -f a.yaml", "torii delete zone/east"] {
            assert!(parse(line).is_ok(), "{line}");
        }
    }

    #[test]
    fn help_and_version_exit_with_code_0() {
        for (line, kind) in [
            ("torii --help", ErrorKind::DisplayHelp),
            ("torii help", ErrorKind::DisplayHelp),
            ("torii help apply", ErrorKind::DisplayHelp),
            ("torii apply --help", ErrorKind::DisplayHelp),
            ("torii --version", ErrorKind::DisplayVersion),
        ] {
            let error = parse(line).unwrap_err();
            assert_eq!((error.kind(), error.exit_code()), (kind, 0), "{line}");
        }
    }

    #[test]
    fn every_command_and_argument_has_help() {
        fn check(command: &clap::Command) {
            for sub in command.get_subcommands() {
                assert!(sub.get_about().is_some(), "{} has no help", sub.get_name());
                check(sub);
            }
            for argument in command.get_arguments() {
                let id = argument.get_id();
                assert!(
                    argument.get_help().is_some(),
                    "{}: {id} has no help",
                    command.get_name()
                );
            }
        }
        check(&Torii::command());
    }

    /// Returns the words of an example, up to its description or a shell operator.
    fn example_words(line: &str) -> Vec<&str> {
        let command = line.split("  ").next().unwrap();
        let parts = command.split('\'').enumerate();
        let words = parts.flat_map(|(index, part)| match index % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        words
            .take_while(|word| ![">", "|", "&", "&&"].contains(word))
            .collect()
    }

    #[test]
    fn every_example_in_help_is_valid_command_line() {
        let mut commands = vec![Torii::command()];
        let mut invalid = Vec::new();
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let help = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            let lines: Vec<_> = help.lines().map(str::trim).collect();
            let text = lines.join("\n").replace("\\\n", "");
            let examples = text.lines().filter(|line| line.starts_with("torii "));
            // An ellipsis stands for omitted arguments.
            for line in examples.filter(|line| !line.contains('…')) {
                let words = example_words(line).into_iter().map(Into::into);
                if let Err(error) = Torii::parse_args(normalize(words)) {
                    invalid.push(format!("{line}: {error}"));
                }
            }
        }
        assert!(invalid.is_empty(), "{invalid:#?}");
    }
}
