//! Loads the handwritten fixtures of Kuma's protocols in the form of recordings, so that the same
//! code replays both. `kuma_fixtures/README.md` describes the format.

use std::path::Path;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::{Value, json};
use torii_proto::descriptor;

use crate::recorded::text;

/// Envoy's and Kuma's messages together, because KDS nests one in the other.
static MESSAGES: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut pool = descriptor::envoy().clone();
    let files = descriptor::kuma().file_descriptor_protos().cloned();
    pool.add_file_descriptor_protos(files).unwrap();
    pool
});

/// Returns the events of one scenario in `kuma_fixtures/FILE.yaml`.
pub(crate) fn load_fixture(file: &str, scenario: &str) -> Vec<Value> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/kuma_fixtures");
    let yaml = std::fs::read_to_string(dir.join(format!("{file}.yaml"))).unwrap();
    let scenarios: Value = serde_saphyr::from_str(&yaml).unwrap();
    let steps = scenarios[scenario].as_array().expect("scenario exists");
    let expand = |step: &Value| match step {
        _ if step.get("rpc").is_some() => grpc_events(step),
        _ if step.get("bootstrap").is_some() => vec![bootstrap_event(step)],
        _ => vec![json!({ "http": [rest_exchange(step)] })],
    };
    steps.iter().flat_map(expand).collect()
}

/// Returns one event for each message of the step, and for each of its `types` if it has any.
fn grpc_events(step: &Value) -> Vec<Value> {
    let mut messages = step["messages"].as_array().unwrap().clone();
    if let Some(types) = step["types"].as_array() {
        let template = messages.pop().unwrap();
        messages.extend(types.iter().map(|name| {
            let mut message = template.clone();
            message["typeUrl"] = name.clone();
            message
        }));
    }
    let descriptor = MESSAGES.get_message_by_name(text(step, "type")).unwrap();
    let event = |message: Value| {
        let parsed = DynamicMessage::deserialize(descriptor.clone(), &message)
            .unwrap_or_else(|error| panic!("{message}: {error}"));
        let raw = parsed.encode_to_vec();
        if let Some(wire) = step["wire"].as_str() {
            let hex: String = raw.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, wire.replace(' ', ""), "{message}");
        }
        json!({
            "event": "message", "method": step["rpc"], "dir": step["dir"],
            "decoded": message, "raw": STANDARD.encode(raw),
        })
    };
    messages.into_iter().map(event).collect()
}

fn bootstrap_event(step: &Value) -> Value {
    let response = json!({
        "bootstrap": STANDARD.encode(step["bootstrap"].to_string()),
        "kumaSidecarConfiguration": step["kumaSidecarConfiguration"],
    });
    json!({
        "event": "http", "request_headers": step["headers"], "request_body_json": step["body"],
        "response_body_raw": response.to_string(),
    })
}

fn rest_exchange(step: &Value) -> Value {
    let (method, path) = text(step, "request").split_once(' ').unwrap();
    let mut headers = json!({ "Accept-Encoding": "gzip", "User-Agent": "kumactl/2.13.9" });
    let body = step.get("body").map(Value::to_string);
    if body.is_some() {
        headers["Content-Type"] = "application/json".into();
    }
    let (content_type, response) = match step.get("token") {
        Some(claims) => {
            let header = json!({ "alg": "RS256", "kid": "1", "typ": "JWT" });
            let [header, claims] =
                [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
            ("text/plain", format!("{header}.{claims}."))
        }
        None => ("application/json", step["response"].to_string()),
    };
    json!({
        "to": "global", "method": method, "path": path, "request_headers": headers,
        "request_body": body, "status": step["status"],
        "response_headers": { "Content-Type": content_type }, "response_body": response,
    })
}
