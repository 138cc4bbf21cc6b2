//! Checks the CLI's exit codes and JSON output, and the audit events, against their fixtures.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;
use torii_local::{LocalDeployment, wait_until};
use torii_testing::stable::assert_kept;

use super::json;
use crate::{DEADLINE, without_envoy};

const SECRET: &str = "type: GlobalSecret\nname: password\ndata: dGVzdC1vbmx5\n";
/// Commands with their exit codes. The last one causes the only audit event with [`LAST_PATH`].
const COMMANDS: [(&str, i32); 12] = [
    ("diff -f secret.yaml -o json", 3),
    ("apply -f secret.yaml -o json", 0),
    ("diff -f secret.yaml", 0),
    ("get globalsecret password -o json", 0),
    ("get mesh absent", 1),
    ("get --no-such-flag", 2),
    ("status -o json", 0),
    ("audit globalsecret password -o json", 0),
    ("auth whoami -o json", 0),
    ("tokens list -o json", 0),
    ("version -o json", 0),
    ("generate zone-token --zone east --valid-for 1h", 0),
];
const LAST_PATH: &str = "/tokens/zone";

/// Adds a line with the type of each value, down to `depth` levels of objects.
fn list_types(path: &str, value: &Value, depth: u8, lines: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => return,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    lines.insert(format!("{path} {kind}"));
    if depth == 0 {
        return;
    }
    for item in value.as_array().into_iter().flatten() {
        list_types(&format!("{path}[]"), item, depth, lines);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        list_types(&format!("{path}.{name}"), field, depth - 1, lines);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_and_audit_events_keep_their_fields() {
    let options = without_envoy().nodes(1).zones(&[]);
    let local = LocalDeployment::start(options).await.unwrap();
    let layout = local.layout();
    fs::write(layout.file("secret.yaml"), SECRET).unwrap();
    let mut outputs = BTreeSet::new();
    for (command, code) in COMMANDS {
        let output = tokio::process::Command::new(crate::binary())
            .args(command.split(' '))
            .current_dir(&layout.dir)
            .env("TORII_CONFIG", layout.global_context())
            .output()
            .await
            .unwrap();
        assert_eq!(output.status.code(), Some(code), "{command}: {output:?}");
        outputs.insert(format!("{command}: exits with {code}"));
        if command.ends_with("-o json") {
            // The details of the status depend on timing. The schemas of the REST API cover them.
            let depth = if command.starts_with("status") {
                1
            } else {
                u8::MAX
            };
            let document: Value = serde_json::from_slice(&output.stdout).unwrap();
            list_types(&format!("{command}: $"), &document, depth, &mut outputs);
        }
    }
    // A healthy control plane omits these.
    outputs.retain(|line| !line.contains("$.warnings") && !line.contains("$.problems"));

    let log = wait_until("the last audit event is written", DEADLINE, || async {
        let text = fs::read_to_string(layout.file("data/global-1/audit.log")).unwrap();
        if text.contains(LAST_PATH) && text.ends_with('\n') {
            Ok(text)
        } else {
            Err(text)
        }
    })
    .await
    .unwrap();
    local.stop().await;
    let mut events = BTreeSet::new();
    for event in log.lines().map(json) {
        list_types(
            event["event"].as_str().unwrap(),
            &event,
            u8::MAX,
            &mut events,
        );
    }
    assert_kept("cli", &outputs);
    assert_kept("audit-events", &events);
}
