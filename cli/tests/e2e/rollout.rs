//! Safe delivery: route tests, plans and staged rollouts. `make test-rollout` runs these tests.

mod plan;
mod route_tests;
mod staged;

use std::path::Path;

use crate::binary;

/// The result of a command, whatever its exit code.
#[derive(Debug)]
struct Output {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Output {
    /// Asserts the exit code, and that the output has each of `parts`.
    #[track_caller]
    fn expect(&self, code: i32, parts: &[&str]) {
        let text = format!("{}{}", self.stdout, self.stderr);
        assert_eq!(self.code, code, "{text}");
        for part in parts {
            assert!(text.contains(part), "no {part:?} in:\n{text}");
        }
    }
}

/// Runs a command line in `dir`, with the context file `context`.
async fn torii(dir: &Path, context: &Path, line: &str) -> Output {
    let mut command = tokio::process::Command::new(binary());
    command.args(line.split_whitespace()).current_dir(dir);
    command.env("TORII_CONFIG", context).env("HOME", dir);
    let output = command.output().await.unwrap();
    Output {
        code: output.status.code().unwrap(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}
