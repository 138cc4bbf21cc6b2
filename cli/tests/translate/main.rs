//! Tests of `torii translate` that run the binary with files, standard input and standard output.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod cases;
mod differences;
mod edge_policies;
mod envoy;
mod golden;
mod invalid_input;
mod ir;
mod output;

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

/// A gateway with its routes and backends. One backend has no endpoints.
const RESOURCES: &str = include_str!("resources.yaml");
const PROXY: &str = "default/edge-1";

/// Runs the command with `input` on standard input.
fn translate(arguments: &[&str], input: &str) -> Output {
    let mut child = Command::new(env!("CARGO_BIN_EXE_torii"))
        .arg("translate")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // The command may exit without reading its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    child.wait_with_output().unwrap()
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Runs the command, asserts that it succeeds, and returns its standard output.
fn translate_ok(arguments: &[&str], input: &str) -> String {
    let output = translate(arguments, input);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{arguments:?}: {}",
        stderr(&output)
    );
    stdout(&output)
}

/// Like [`translate_ok`], but parses the output as JSON.
fn json(arguments: &[&str], input: &str) -> Value {
    serde_json::from_str(&translate_ok(&[arguments, &["-o", "json"]].concat(), input)).unwrap()
}
