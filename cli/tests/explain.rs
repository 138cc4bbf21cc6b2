//! Tests of `torii explain -f` that run the binary.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

use std::process::{Command, Output};

use serde_json::Value;

const RESOURCES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/translate/resources.yaml"
);

fn explain(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_torii"))
        .args(["explain", "-f", RESOURCES])
        .args(arguments)
        .output()
        .unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn explain_traces_request_from_listener_to_backends() {
    let output = explain(&[
        "http://any.com//x/../api?q=1",
        "-H",
        "X-User: jo",
        "--gateway",
        "edge",
    ]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    insta::assert_snapshot!(text(&output.stdout));
}

#[test]
fn json_and_yaml_output_are_equivalent() {
    let output = explain(&["http://any.com/", "-X", "POST", "-o", "json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["request"]["method"], "POST");
    assert_eq!(json["outcome"]["kind"], "forwarded");
    assert_eq!(
        json["route"]["chosen"]["route"],
        "MeshGatewayRoute default/all"
    );
    let output = explain(&["http://any.com/", "-X", "POST", "-o", "yaml"]);
    let yaml: Value = serde_saphyr::from_str(&text(&output.stdout)).unwrap();
    assert_eq!(yaml, json);
}

#[test]
fn offline_explain_ignores_context_and_empty_variables() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_torii"));
    command.args(["explain", "-f", RESOURCES, "http://any.com/"]);
    let variables = [("TORII_CONTEXT", "east"), ("TORII_CA_FILE", "")];
    let output = command.envs(variables).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
}

#[test]
fn exit_code_reports_whether_route_matches() {
    for (arguments, code) in [
        (&["http://any.com:8080/"][..], 0),
        (&["http://any.com/a%2Fb"], 3),
        (&["http://any.com:1/"], 3),
        (&["https://any.com/"], 3),
        (&["http://any.com/", "--proxy", "default/missing"], 1),
        (&["http://any.com/", "--mesh", "other"], 1),
        (&["http://any.com/", "--context", "east"], 2),
        (&["any.com"], 2),
    ] {
        let output = explain(arguments);
        assert_eq!(
            output.status.code(),
            Some(code),
            "{arguments:?}: {}",
            text(&output.stderr)
        );
    }
}
