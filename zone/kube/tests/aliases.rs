//! Earlier names of commands, flags and environment variables have the same effect as the current
//! ones, and do not appear in the help.

#![expect(clippy::unwrap_used, reason = "tests and their helpers may panic")]

use std::process::Command;

/// The command, the earlier flag, the current flag, and the earlier variable.
const RENAMED: [(&str, &str, &str, &str); 5] = [
    (
        "run",
        "--plane-context",
        "--control-plane-context",
        "TORII_KUBE_PLANE_CONTEXT",
    ),
    (
        "run",
        "--proxy-address",
        "--xds-address",
        "TORII_KUBE_PROXY_ADDRESS",
    ),
    ("run", "--stands-by", "--standby", "TORII_KUBE_STANDS_BY"),
    ("run", "--vip-range", "--vip-cidr", "TORII_ZONE_VIP_RANGE"),
    (
        "failover",
        "--first",
        "--initial-leader",
        "TORII_KUBE_FIRST",
    ),
];

/// Returns the help of a command, on one line, as printed with only the given environment.
fn help(command: &str, variables: &[(&str, &str)]) -> String {
    let mut torii_kube = Command::new(env!("CARGO_BIN_EXE_torii-kube"));
    torii_kube.args(command.split_whitespace()).arg("-h");
    torii_kube.env_clear().envs(variables.iter().copied());
    let output = torii_kube.output().unwrap();
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn earlier_commands_and_flags_parse_like_current_ones() {
    let parse = |line: &str| {
        let arguments = ["torii-kube"].into_iter().chain(line.split(' '));
        let matches = torii_kube::command().try_get_matches_from(arguments);
        matches.unwrap()
    };
    assert_eq!(
        parse("run --plane-context a --proxy-address https://b --stands-by --vip-range c"),
        parse("run --control-plane-context a --xds-address https://b --standby --vip-cidr c"),
    );
    let rest = "--identity a --app b --data-dir c --diagnostics-address 127.0.0.1:1 -- torii";
    assert_eq!(
        parse(&format!("lead --first a {rest}")),
        parse(&format!("failover --initial-leader a {rest}")),
    );
}

#[test]
fn earlier_names_are_hidden() {
    assert!(!help("", &[]).contains(" lead"));
    for (command, flag, _, variable) in RENAMED {
        let help = help(command, &[]);
        assert!(!help.contains(flag) && !help.contains(variable), "{help}");
    }
}

/// The help shows the variable that each flag reads, with its value.
#[test]
fn earlier_variables_set_current_flags() {
    for (command, _, flag, variable) in RENAMED {
        let help = help(command, &[(variable, "value")]);
        let (before, _) = help.split_once(&format!("{variable}=value]")).unwrap();
        let entry = before.rsplit("[env: ").nth(1).unwrap();
        let mut words = entry.split([' ', '[']);
        assert!(words.any(|word| word == flag), "{variable}: {entry}");
    }
}

#[test]
fn empty_variable_counts_as_unset() {
    let help = help("run", &[("TORII_KUBE_STANDBY", "")]);
    assert!(!help.contains("TORII_KUBE_STANDBY"), "{help}");
}

#[test]
fn standby_flag_can_turn_switch_off() {
    for (flag, expected) in [("--standby", true), ("--standby=false", false)] {
        let line = ["torii-kube", "run", "--control-plane-context=a", flag];
        let matches = torii_kube::command().try_get_matches_from(line).unwrap();
        let run = matches.subcommand_matches("run").unwrap();
        assert_eq!(run.get_one::<bool>("standby"), Some(&expected));
    }
}
