//! Earlier names of commands, flags, environment variables and configuration keys have the same
//! effect as the current ones, and do not appear in the help.

use std::process::Command;

use torii_zone::config::ZoneFlags;

use crate::binary;

/// The arguments before the name, the earlier name, the current name, and the arguments after it.
const ARGUMENTS: [(&str, &str, &str, &str); 22] = [
    ("", "exec-bound", "exec-child", "1 -- true"),
    ("audit", "--by", "--actor", "ann"),
    ("audit", "--last", "--limit", "3"),
    ("audit", "--contains", "--verify-hash", HASH),
    ("global", "authority", "ca", ""),
    ("global ca --rotate", "--cut-off", "--force", ""),
    ("global ca --rotate", "--informed", "--assume-trusted", "a"),
    ("global ca --rotate", "--patience", "--timeout", "5"),
    ("global ca", "--certificates", "--bundle", ""),
    ("global members", "transfer", "transfer-leader", "b"),
    ("zone run", "--host-tables", "--scoped-routes", ""),
    ("zone run", "--warming-seconds", "--warming-timeout", "5"),
    (
        "zone run",
        "--deregistration-seconds",
        "--deregistration-delay",
        "5",
    ),
    ("zone run", "--vip-range", "--vip-cidr", "10.240.0.0/16"),
    (DP_RUN, "--notice-time", "--min-drain-time", "5s"),
    (DP_RUN, "--stop-time", "--stop-timeout", "5s"),
    (DP_RUN, "--retry-time", "--retry-timeout", "5s"),
    (DP_RUN, "--also-at", "--extra-listen-address", "127.0.0.2"),
    (
        DP_RUN,
        "--dns-own-suffix",
        "--dns-authoritative-suffix",
        "mesh",
    ),
    (
        "install transparent-proxy",
        "--all-inbound-ports",
        "--no-default-exclusions",
        "",
    ),
    (
        "install transparent-proxy",
        "--vip-range",
        "--vip-cidr",
        "10.240.0.0/16",
    ),
    ("demo-app", "--say", "--message", "hi"),
];
const DP_RUN: &str = "dp run --ca-cert-file missing --dataplane-file missing";
const HASH: &str = "4bfb11c4f209b0812f6b69c99e218596c47d4349f13f10f3e621c832b601143c";

/// The command, the suffix of the earlier variable, and the current flag.
const VARIABLES: [(&str, &str, &str); 9] = [
    ("dp", "ALSO_AT", "extra-listen-address"),
    ("dp", "DNS_OWN_SUFFIX", "dns-authoritative-suffix"),
    ("dp", "NOTICE_TIME", "min-drain-time"),
    ("dp", "RETRY_TIME", "retry-timeout"),
    ("dp", "STOP_TIME", "stop-timeout"),
    ("zone", "DEREGISTRATION_SECONDS", "deregistration-delay"),
    ("zone", "HOST_TABLES", "scoped-routes"),
    ("zone", "VIP_RANGE", "vip-cidr"),
    ("zone", "WARMING_SECONDS", "warming-timeout"),
];

/// Runs `torii` with only the given environment and returns everything it prints.
fn torii(line: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(binary());
    command.args(line.split_whitespace()).env_clear();
    let output = command.envs(variables.iter().copied()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn has_word(text: &str, word: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_');
    words.any(|candidate| candidate == word)
}

#[test]
fn earlier_commands_and_flags_parse_like_current_ones() {
    for (before, earlier, current, after) in ARGUMENTS {
        let parse = |name| {
            let line = format!("torii {before} {name} {after}");
            let matches = torii_cli::command().try_get_matches_from(line.split_whitespace());
            matches.unwrap_or_else(|error| panic!("{line}: {error}"))
        };
        assert_eq!(parse(earlier), parse(current), "{earlier}");
        let help = torii(&format!("{before} --help"), &[]);
        assert!(has_word(&help, "Usage"), "{help}");
        // Command names such as `transfer` can also be ordinary words in a description.
        let is_listed = match earlier.starts_with("--") {
            true => has_word(&help, earlier),
            false => [format!("\n  {earlier} "), format!(": {earlier}]")]
                .iter()
                .any(|entry| help.contains(entry)),
        };
        assert!(!is_listed, "{earlier} is in:\n{help}");
    }
}

/// Uses invalid values, because the error shows which flag received them.
#[test]
fn earlier_variables_apply_unless_current_ones_are_set() {
    for (command, suffix, flag) in VARIABLES {
        let variable = |name| format!("TORII_{command}_{name}").to_uppercase();
        let (earlier, current) = (variable(suffix), variable(&flag.replace('-', "_")));
        let line = match command {
            "zone" => "zone run --name east --data-dir /dev/null",
            _ => DP_RUN,
        };
        for (current_value, expected) in [
            (None, "old.."),
            (Some(""), "old.."),
            (Some("new.."), "new.."),
        ] {
            let mut variables = vec![(earlier.as_str(), "old..")];
            variables.extend(current_value.map(|value| (current.as_str(), value)));
            let error = torii(line, &variables);
            assert!(
                has_word(&error, &format!("--{flag}")) && error.contains(expected),
                "{variables:?}: {error}"
            );
        }
        let help = torii(&format!("{command} run --help"), &[]);
        // The flag is obsolete under both of its names.
        let is_listed = flag != "scoped-routes";
        assert_eq!(has_word(&help, &current), is_listed, "{help}");
        assert!(!has_word(&help, &earlier), "{help}");
    }
}

#[test]
fn earlier_zone_configuration_keys_resolve_like_current_ones() {
    let dir = tempfile::tempdir().unwrap();
    let resolve = |setting: &str| {
        let path = dir.path().join("zone.yaml");
        std::fs::write(&path, format!("name: east\ndata-dir: data\n{setting}\n")).unwrap();
        let flags = ZoneFlags {
            config: Some(path),
            ..ZoneFlags::default()
        };
        format!("{:?}", flags.resolve().unwrap())
    };
    for (earlier, current) in [
        ("warming-seconds: 7", "warming-timeout: 7s"),
        ("deregistration-seconds: 60", "deregistration-delay: 1m"),
        ("host-tables: true", "scoped-routes: true"),
        ("vip-range: [10.240.0.0/16]", "vip-cidr: [10.240.0.0/16]"),
    ] {
        assert_eq!(resolve(earlier), resolve(current));
        assert_ne!(resolve(earlier), resolve(""), "{earlier} has no effect");
    }
}
