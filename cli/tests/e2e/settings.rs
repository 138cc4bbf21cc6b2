//! Rules that hold for all settings: flag over variable over file, and one duration grammar. The
//! tests find the settings in the definition of the command line, so they cover new ones too.

use std::{env, fs, process};

use clap::{Arg, Command, FromArgMatches as _, value_parser};
use torii_agent::AgentFlags;
use torii_global::config::GlobalFlags;
use torii_zone::config::ZoneFlags;

/// Returns the settings of `torii SERVER run` in their `Debug` form. `file` is added to the
/// configuration file, which the agent does not have.
fn resolve(server: &str, flag: Option<&str>, file: &str) -> Result<String, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.yaml");
    fs::write(&path, format!("data-dir: data\n{file}\n")).unwrap();
    let required = match server {
        "global" => vec!["--config", path.to_str().unwrap()],
        "zone" => vec!["--config", path.to_str().unwrap(), "--name", "east"],
        _ => vec!["--ca-cert-file", "ca.crt", "--dataplane-file", "dp.yaml"],
    };
    let line = ["run"].into_iter().chain(required).chain(flag);
    let matches = run_command(server)
        .try_get_matches_from(line)
        .map_err(|error| error.to_string())?;
    match server {
        "global" => match GlobalFlags::from_arg_matches(&matches).unwrap().resolve() {
            Ok(config) => Ok(format!("{config:?}")),
            Err(error) => Err(error.to_string()),
        },
        "zone" => match ZoneFlags::from_arg_matches(&matches).unwrap().resolve() {
            Ok(config) => Ok(format!("{config:?}")),
            Err(error) => Err(error.to_string()),
        },
        _ => Ok(format!(
            "{:?}",
            AgentFlags::from_arg_matches(&matches).unwrap()
        )),
    }
}

fn run_command(server: &str) -> Command {
    let torii = torii_cli::command();
    let parent = torii.find_subcommand(server).unwrap();
    parent.find_subcommand("run").unwrap().clone()
}

/// Returns the boolean settings of the control planes and the agent, each with its command.
fn switches() -> Vec<(&'static str, Arg)> {
    let mut switches = Vec::new();
    for server in ["global", "zone", "dp"] {
        for argument in run_command(server).get_arguments() {
            // Actions, which must not happen at every start.
            if ["force_new_cluster", "validate"].contains(&argument.get_id().as_str()) {
                continue;
            }
            if argument.get_value_parser().type_id() == value_parser!(bool).type_id() {
                switches.push((server, argument.clone()));
            }
        }
    }
    assert!(switches.len() >= 5, "{switches:?}");
    switches
}

/// Checks every combination of flag and file, given the value that the variables have.
fn check_switches(variable: Option<bool>) {
    for (server, switch) in switches() {
        let long = switch.get_long().unwrap();
        let field = switch.get_id();
        let default = ["traffic-counters", "traffic-samples"].contains(&long);
        for (suffix, flag) in [
            (None, None),
            (Some(""), Some(true)),
            (Some("=true"), Some(true)),
            (Some("=false"), Some(false)),
        ] {
            for file in [None, Some(true), Some(false)] {
                let file = file.filter(|_| server != "dp");
                let argument = suffix.map(|suffix| format!("--{long}{suffix}"));
                let line = file.map(|value| format!("{long}: {value}"));
                let config = resolve(server, argument.as_deref(), &line.unwrap_or_default())
                    .unwrap()
                    .replace("Some(", "")
                    .replace("RaftConfig { enabled: ", "");
                assert_eq!(
                    config.contains(&format!(" {field}: true")),
                    flag.or(variable).or(file).unwrap_or(default),
                    "{server} {long}: flag {flag:?}, variable {variable:?}, file {file:?}"
                );
            }
        }
    }
}

/// A test cannot change its own environment, so this one runs itself again with the variables set.
#[test]
fn switches_follow_flag_then_variable_then_file() {
    const MARKER: &str = "TORII_TEST_SWITCH_VALUE";
    if let Ok(value) = env::var(MARKER) {
        return check_switches(value.parse().ok());
    }
    for value in ["unset", "true", "false"] {
        let mut test = process::Command::new(env::current_exe().unwrap());
        test.args([
            "--exact",
            "settings::switches_follow_flag_then_variable_then_file",
        ]);
        for (_, switch) in switches() {
            match value {
                "unset" => test.env_remove(switch.get_env().unwrap()),
                _ => test.env(switch.get_env().unwrap(), value),
            };
        }
        let output = test.env(MARKER, value).output().unwrap();
        let output = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.contains("ok. 1 passed"), "{output}");
    }
}

#[test]
fn list_flag_replaces_or_clears_list_in_file() {
    for (server, key, in_file, in_flag) in [
        ("global", "san", "a.test", "b.test"),
        ("global", "kds-unauthenticated-zone", "east", "west"),
        ("global", "tenant-networks", "10.1.0.0/16", "10.2.0.0/16"),
        ("zone", "tenant-networks", "10.1.0.0/16", "10.2.0.0/16"),
        ("zone", "san", "a.test", "b.test"),
        ("zone", "global-address", "grpcs://a:1", "grpcs://b:1"),
        ("zone", "vip-cidr", "10.240.0.0/16", "10.241.0.0/16"),
    ] {
        let resolve = |flag: Option<&str>, file: &str| resolve(server, flag, file).unwrap();
        let flag = format!("--{key}={in_flag}");
        let file = format!("{key}: ['{in_file}']");
        assert_ne!(resolve(None, &file), resolve(None, ""), "{key}");
        assert_eq!(resolve(Some(&flag), &file), resolve(Some(&flag), ""));
        assert_eq!(
            resolve(Some(&format!("--{key}=")), &file),
            resolve(None, "")
        );
    }
}

#[test]
fn join_needs_token_file_from_any_source() {
    let dir = tempfile::tempdir().unwrap();
    for (file, flags, expected) in [
        ("token-file: missing", "--join=a", "failed to read missing"),
        ("join: a", "--token-file=missing", "failed to read missing"),
        ("join: a", "", "--join requires --token-file"),
    ] {
        fs::write(dir.path().join("global.yaml"), file).unwrap();
        // The data directory cannot be created, so the node exits even if it ignores `join`.
        let line = format!("global run --config global.yaml --data-dir /dev/null/data {flags}");
        let mut torii = process::Command::new(crate::binary());
        torii.args(line.split_whitespace()).env_clear();
        let output = torii.current_dir(dir.path()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains(expected), "{file} {flags}: {error}");
    }
}

/// Returns the flags of `command` and its subcommands that take a duration.
fn duration_flags(command: &Command) -> Vec<Arg> {
    let is_duration = |flag: &&Arg| {
        flag.get_value_names()
            .is_some_and(|names| names[0] == "DURATION")
    };
    let flags = command.get_arguments().filter(is_duration).cloned();
    flags
        .chain(command.get_subcommands().flat_map(duration_flags))
        .collect()
}

#[test]
fn all_duration_flags_share_one_grammar() {
    let flags = duration_flags(&torii_cli::command());
    assert!(flags.len() >= 18, "found only {} flags", flags.len());
    for flag in flags {
        let value = Arg::new("value").value_parser(flag.get_value_parser().clone());
        let accepts = |text| {
            let command = Command::new("torii").arg(value.clone());
            command.try_get_matches_from(["torii", "--", text]).is_ok()
        };
        for text in ["1.5h", "1h30m", "30d", "250ms", "10us"] {
            assert!(accepts(text), "{:?} rejects {text}", flag.get_long());
        }
        let is_lifetime = flag.get_long() == Some("valid-for");
        for text in ["45", "0"] {
            assert_eq!(accepts(text), !is_lifetime, "{:?} {text}", flag.get_long());
        }
        for text in ["-1s", "1.5", "soon"] {
            assert!(!accepts(text), "{:?} accepts {text}", flag.get_long());
        }
    }
}

#[test]
fn duration_keys_in_files_share_grammar_of_flags() {
    for server in ["global", "zone"] {
        for flag in duration_flags(&run_command(server)) {
            let key = flag.get_long().unwrap();
            let required = match key {
                "backup-interval" => "backup-dir: backups\nbackup-key-file: backup.key\n",
                _ => "",
            };
            let expected = resolve(server, Some(&format!("--{key}=36h")), required);
            // The Raft timeouts cannot be that long. Their error shows the parsed value.
            if let Err(error) = &expected {
                assert!(error.contains("129600s"), "{key}: {error}");
            }
            for text in ["1.5d", "35h60m", "129600"] {
                let from_file = resolve(server, None, &format!("{required}{key}: {text}"));
                assert_eq!(from_file, expected, "{key}: {text}");
            }
        }
    }
}
