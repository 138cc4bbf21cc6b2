//! Lays out `torii --help`, because clap cannot group subcommands.

use clap::Command;

/// The commands that get a line each, by heading.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Get started", &["run", "console", "demo"]),
    (
        "Configure",
        &[
            "apply",
            "get",
            "describe",
            "edit",
            "create",
            "delete",
            "undo",
            "api-resources",
        ],
    ),
    (
        "Check and roll out changes",
        &["diff", "test", "plan", "rollout"],
    ),
    (
        "Observe",
        &["status", "top", "failures", "explain", "inspect"],
    ),
];

/// The other commands, which share lines.
const OTHERS: [(&[&str], &str); 5] = [
    (
        &["login", "logout", "context", "auth"],
        "Choose a control plane, and see your permissions",
    ),
    (
        &["generate", "tokens", "audit"],
        "Issue and revoke tokens, and see who did what",
    ),
    (
        &["host", "global", "zone", "dp"],
        "Manage hosts, control planes and proxies",
    ),
    (
        &["migrate", "install", "uninstall"],
        "Move from Kuma, and prepare hosts for sidecars",
    ),
    (
        &["translate", "completions", "version"],
        "Print Envoy configuration, a shell script or the version",
    ),
];

/// Returns clap's help template for the top-level command.
pub(super) fn template(root: &Command) -> String {
    let mut lines = vec!["{about}\n\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{heading}:"));
        for name in names {
            if let Some(about) = root.find_subcommand(name).and_then(Command::get_about) {
                lines.push(format!("  {name:<13}  {about}"));
            }
        }
    }
    lines.push("\nMore commands:".to_owned());
    for (names, about) in OTHERS {
        lines.push(format!("  {:<31}  {about}", names.join(", ")));
    }
    lines.join("\n") + "{after-help}"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Torii, command};

    fn output(argument: &str) -> String {
        let line = vec!["torii".into(), argument.into()];
        Torii::parse_args(line).unwrap_err().to_string()
    }

    #[test]
    fn help_fits_one_screen_without_mesh_concepts() {
        for argument in ["--help", "-h", "help"] {
            let help = output(argument);
            assert!(help.contains("Get started:\n  run "), "{help}");
            assert!(help.lines().count() <= 45, "{help}");
            assert!(!help.to_lowercase().contains("mesh"), "{help}");
        }
    }

    #[test]
    fn help_lists_every_visible_command_once() {
        let mut listed = GROUPS.map(|(_, names)| names).concat();
        listed.extend(OTHERS.map(|(names, _)| names).concat());
        listed.sort_unstable();
        let root = command();
        let mut visible: Vec<_> = root
            .get_subcommands()
            .filter(|subcommand| !subcommand.is_hide_set())
            .map(Command::get_name)
            .collect();
        visible.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn unknown_command_error_has_nearest_name() {
        let error = output("aply");
        assert!(error.contains("'apply'"), "{error}");
    }
}
