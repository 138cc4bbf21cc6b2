//! Normalizes common command-line variants to the form that the parser accepts.

use std::ffi::{OsStr, OsString};

use torii_resource::duration::DurationArg;

use crate::commands::kind_arg;

/// Connection flags that may precede the subcommand, as in other tools. Each takes a value.
const CONNECTION_FLAGS: [&str; 6] = [
    "--address",
    "--ca-file",
    "--config-file",
    "--context",
    "--token",
    "--token-file",
];

/// Rewrites `torii --context east status` as `torii status --context east`, `--wait 30s` as
/// `--wait=30s`, and kubectl's `explain KIND` as `api-resources KIND`.
pub(crate) fn normalize(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments = arguments.into_iter();
    let mut normalized: Vec<OsString> = arguments.next().into_iter().collect();
    let mut moved = Vec::new();
    let mut rest = arguments.peekable();
    while let Some(flag) = rest.next_if(|argument| is_connection_flag(argument)) {
        let has_value = flag.as_encoded_bytes().contains(&b'=');
        moved.push(flag);
        if !has_value {
            moved.extend(rest.next());
        }
    }
    let mut rest: Vec<OsString> = rest.collect();
    if let [command, subject] = &mut rest[..]
        && command == "explain"
        && subject.to_str().is_some_and(starts_with_kind)
    {
        *command = "api-resources".into();
        // The command is offline.
        moved.clear();
    }
    // Arguments after `--` belong to another program.
    let end = rest.iter().position(|argument| argument == "--");
    let (own_args, passthrough) = rest.split_at(end.unwrap_or(rest.len()));
    normalized.extend(join_wait_duration(own_args));
    normalized.append(&mut moved);
    normalized.extend(passthrough.iter().cloned());
    normalized
}

fn starts_with_kind(path: &str) -> bool {
    kind_arg::find(path.split_once('.').map_or(path, |(kind, _)| kind)).is_ok()
}

fn is_connection_flag(argument: &OsStr) -> bool {
    let text = argument.to_string_lossy();
    let name = text.split_once('=').map_or(&*text, |(name, _)| name);
    CONNECTION_FLAGS.contains(&name)
}

fn join_wait_duration(arguments: &[OsString]) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::with_capacity(arguments.len());
    for argument in arguments {
        // A number without a unit can be a resource name, as in `delete mesh --wait 404`.
        let duration = argument
            .to_str()
            .filter(|text| text.ends_with(char::is_alphabetic))
            .filter(|text| text.parse::<DurationArg>().is_ok());
        match (joined.last_mut(), duration) {
            (Some(wait), Some(duration)) if wait == "--wait" => {
                wait.push("=");
                wait.push(duration);
            }
            _ => joined.push(argument.clone()),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalize_moves_connection_flags_and_joins_wait() {
        let cases = [
            ("torii --context east status", "torii status --context east"),
            (
                "torii --context=east --token-file t get zones -o json",
                "torii get zones -o json --context=east --token-file t",
            ),
            (
                "torii --address https://a demo-app -- --context x",
                "torii demo-app --address https://a -- --context x",
            ),
            (
                "torii explain meshgateway.conf",
                "torii api-resources meshgateway.conf",
            ),
            (
                "torii explain http://mesh.com",
                "torii explain http://mesh.com",
            ),
            ("torii apply -f a --wait 30s", "torii apply -f a --wait=30s"),
            ("torii apply a --wait 1.5m", "torii apply a --wait=1.5m"),
            (
                "torii delete mesh --wait 404",
                "torii delete mesh --wait 404",
            ),
            ("torii apply --wait -f a", "torii apply --wait -f a"),
            ("torii apply --wait a.yaml", "torii apply --wait a.yaml"),
            ("torii status --context east", "torii status --context east"),
            ("torii --context", "torii --context"),
            ("torii --version", "torii --version"),
            ("torii", "torii"),
        ];
        for (typed, expected) in cases {
            let normalized = normalize(typed.split(' ').map(OsString::from));
            let expected: Vec<OsString> = expected.split(' ').map(OsString::from).collect();
            assert_eq!(normalized, expected, "{typed}");
        }
    }
}
