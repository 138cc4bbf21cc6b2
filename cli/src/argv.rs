//! The command line as hands type it, brought into the one form that the parser takes. PURE.

use std::ffi::{OsStr, OsString};

use torii_runtime::duration::DurationArg;

/// Flags of the connection that people put in front of the command, as other tools have them there. Each takes a value.
const CONNECTION: [&str; 6] = [
    "--address",
    "--ca-file",
    "--config-file",
    "--context",
    "--token",
    "--token-file",
];

/// `torii --context east status` as `torii status --context east`, and `--wait 30s` as `--wait=30s`.
pub(crate) fn arranged(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments = arguments.into_iter();
    let mut arranged: Vec<OsString> = arguments.next().into_iter().collect();
    let mut moved = Vec::new();
    let mut rest = arguments.peekable();
    while let Some(flag) = rest.next_if(|argument| is_connection(argument)) {
        let whole = flag.as_encoded_bytes().contains(&b'=');
        moved.push(flag);
        if !whole {
            moved.extend(rest.next());
        }
    }
    let rest: Vec<OsString> = rest.collect();
    // What follows `--` belongs to another program.
    let end = rest.iter().position(|argument| argument == "--");
    let (ours, others) = rest.split_at(end.unwrap_or(rest.len()));
    arranged.extend(with_times(ours));
    arranged.append(&mut moved);
    arranged.extend(others.iter().cloned());
    arranged
}

fn is_connection(argument: &OsStr) -> bool {
    let text = argument.to_string_lossy();
    let name = text.split_once('=').map_or(&*text, |(name, _)| name);
    CONNECTION.contains(&name)
}

fn with_times(arguments: &[OsString]) -> Vec<OsString> {
    let mut joined: Vec<OsString> = Vec::with_capacity(arguments.len());
    for argument in arguments {
        let time = argument
            .to_str()
            .filter(|text| text.parse::<DurationArg>().is_ok());
        match (joined.last_mut(), time) {
            (Some(wait), Some(time)) if wait == "--wait" => {
                wait.push("=");
                wait.push(time);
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
    fn habits_of_other_tools_become_the_one_form() {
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
            ("torii apply -f a --wait 30s", "torii apply -f a --wait=30s"),
            ("torii apply --wait -f a", "torii apply --wait -f a"),
            ("torii apply --wait a.yaml", "torii apply --wait a.yaml"),
            ("torii status --context east", "torii status --context east"),
            ("torii --context", "torii --context"),
            ("torii --version", "torii --version"),
            ("torii", "torii"),
        ];
        for (typed, expected) in cases {
            let arranged = arranged(typed.split(' ').map(OsString::from));
            let expected: Vec<OsString> = expected.split(' ').map(OsString::from).collect();
            assert_eq!(arranged, expected, "{typed}");
        }
    }
}
