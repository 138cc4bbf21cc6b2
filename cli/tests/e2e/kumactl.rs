//! Replays recorded HTTP exchanges of kumactl 2.13.9 against a running Torii global control plane.
//!
//! `torii-api` replays nearly all of them in process and compares entire documents. These tests
//! check status codes and document shape over the network.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use torii_local::LocalDeployment;
use torii_resource::{Access, registry};
use torii_testing::Response;

use crate::https::{HttpsClient, admin_client};
use crate::kuma_fixtures::load_fixture;
use crate::recorded::{load_recording, text};
use crate::without_envoy;

/// Starts a global control plane with one connected zone, and returns an admin client for it.
async fn start_global() -> (LocalDeployment, HttpsClient) {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let client = admin_client(&deployment).await;
    (deployment, client)
}

/// Returns whether the exchange was with the global control plane and concerns a kind that Torii
/// supports.
fn is_supported(exchange: &Value) -> bool {
    let path = text(exchange, "path");
    let path = path.split('?').next().unwrap_or(path);
    let segments: Vec<_> = path.trim_matches('/').split('/').collect();
    let kind = match segments.as_slice() {
        [""] | ["tokens", ..] => "",
        ["meshes", _, kind, ..] | [kind, ..] => kind,
        [] => return false,
    };
    let is_known_kind =
        || registry::by_plural(kind).is_some_and(|kind| kind.descriptor.access != Access::Internal);
    exchange["to"] == "global" && (kind.is_empty() || is_known_kind())
}

/// Sends a recorded request with its headers, and checks the response status and headers.
async fn replay(client: &HttpsClient, exchange: &Value, label: &str) -> Response {
    let headers: Vec<(&str, &str)> = exchange["request_headers"]
        .as_object()
        .unwrap()
        .iter()
        .filter(|(name, _)| {
            !name.eq_ignore_ascii_case("content-length")
                && !name.eq_ignore_ascii_case("authorization")
        })
        .map(|(name, value)| (name.as_str(), value.as_str().unwrap()))
        .collect();
    let body = exchange["request_body"].as_str();
    let method = text(exchange, "method");
    let path = text(exchange, "path");
    let response = client.send(method, path, &headers, body).await;
    let context = format!("{label}: {method} {path}");
    assert_eq!(
        u64::from(response.status),
        exchange["status"].as_u64().unwrap(),
        "{context}: {}",
        response.body
    );
    let expected = text(&exchange["response_headers"], "Content-Type");
    assert_eq!(response.header("content-type"), expected, "{context}");
    // kumactl accepts gzip, but the recorded server never used it.
    assert_eq!(response.header("content-encoding"), "", "{context}");
    response
}

fn keys(document: &Value) -> BTreeSet<&str> {
    let fields = document.as_object().into_iter().flatten();
    fields.map(|(key, _)| key.as_str()).collect()
}

/// Asserts that `actual` has the same keys as `recorded`. List items are matched by name and mesh
/// and compared recursively.
fn assert_same_keys(recorded: &Value, actual: &Value, context: &str) {
    let expected = keys(recorded);
    let found = keys(actual);
    let missing: Vec<_> = expected.difference(&found).collect();
    assert!(
        missing.is_empty(),
        "{context}: keys {missing:?} are missing from {actual}"
    );
    // Extra keys are allowed only in the index, and for `warnings`, which kumactl prints.
    let extra: Vec<_> = found
        .difference(&expected)
        .filter(|key| **key != "warnings")
        .collect();
    assert!(
        extra.is_empty() || recorded.get("product").is_some(),
        "{context}: unexpected keys {extra:?}"
    );
    for item in recorded["items"].as_array().into_iter().flatten() {
        let counterpart = actual["items"]
            .as_array()
            .unwrap()
            .iter()
            .find(|actual_item| {
                actual_item["name"] == item["name"] && actual_item["mesh"] == item["mesh"]
            });
        if let Some(actual_item) = counterpart {
            assert_same_keys(item, actual_item, &format!("{context}: {}", item["name"]));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn kumactl_gets_same_statuses_and_fields_as_from_kuma() {
    let mut commands = Vec::new();
    for file in ["config", "apply", "get", "delete", "generate"] {
        let recorded = load_recording(&format!("kumactl/{file}.jsonl"));
        commands.extend(recorded.into_iter().map(|command| (file, command)));
    }
    let (deployment, client) = start_global().await;
    // Create the gateways and routes that existed before the recording started.
    for (_, command) in &commands {
        for exchange in command["http"].as_array().unwrap() {
            seed(&client, exchange).await;
        }
    }
    let mut replayed = 0;
    for (index, (file, command)) in commands.iter().enumerate() {
        // The remaining commands test tokens against a Kuma that does not require them from
        // localhost. Torii always does.
        if command["argv"].to_string().contains("\"tok\"") {
            break;
        }
        for exchange in command["http"].as_array().unwrap() {
            if !is_supported(exchange) {
                continue;
            }
            let label = format!("{file} {index}");
            let response = replay(&client, exchange, &label).await;
            if let Ok(recorded) = serde_json::from_str::<Value>(text(exchange, "response_body")) {
                assert_same_keys(&recorded, &response.json(), &label);
            }
            replayed += 1;
        }
    }
    assert!(replayed > 150, "only {replayed} exchanges were replayed");
    deployment.stop().await;
}

/// Replays the exchanges and compares entire responses, except for the values of timestamps and for
/// warnings, which Torii adds.
pub(crate) async fn replay_exactly(client: &HttpsClient, commands: &[Value]) {
    fn clear_timestamps(document: &mut Value) {
        match document {
            Value::Object(fields) => {
                for (key, value) in fields {
                    if ["creationTime", "modificationTime", "creationTimestamp"]
                        .contains(&key.as_str())
                    {
                        *value = value.is_string().into();
                    } else {
                        clear_timestamps(value)
                    }
                }
            }
            Value::Array(items) => items.iter_mut().for_each(clear_timestamps),
            _ => {}
        }
    }
    for exchange in commands
        .iter()
        .flat_map(|command| command["http"].as_array().unwrap())
    {
        let mut actual = replay(client, exchange, "fixture").await.json();
        actual.as_object_mut().unwrap().remove("warnings");
        let mut expected = serde_json::from_str(text(exchange, "response_body")).unwrap();
        clear_timestamps(&mut actual);
        clear_timestamps(&mut expected);
        assert_eq!(
            actual, expected,
            "{} {}",
            exchange["method"], exchange["path"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn kumactl_gets_same_responses_as_in_fixture() {
    let (deployment, client) = start_global().await;
    replay_exactly(&client, &load_fixture("kumactl", "resources")).await;
    deployment.stop().await;
}

/// Creates the items of a recorded list response that no recorded command creates.
async fn seed(client: &HttpsClient, exchange: &Value) {
    let kinds = ["meshgateways", "meshgatewayroutes"];
    let Some(kind) = kinds
        .into_iter()
        .find(|kind| text(exchange, "path") == format!("/meshes/default/{kind}"))
    else {
        return;
    };
    let list: Value = serde_json::from_str(text(exchange, "response_body")).unwrap();
    for item in list["items"].as_array().into_iter().flatten() {
        let name = text(item, "name");
        if exchange["to"] != "global" || name.starts_with("rec-") {
            continue;
        }
        let path = format!("/meshes/default/{kind}/{name}");
        let json = [("content-type", "application/json")];
        let response = client
            .send("PUT", &path, &json, Some(&item.to_string()))
            .await;
        assert!(
            [200, 201].contains(&response.status),
            "{path}: {}",
            response.body
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn kumactl_handshake_identifies_product_as_kuma() {
    let commands = load_recording("kumactl/config.jsonl");
    check_handshake(&commands).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fixture_handshake_identifies_product_as_kuma() {
    check_handshake(&load_fixture("kumactl", "handshake")).await;
}

async fn check_handshake(commands: &[Value]) {
    let (deployment, client) = start_global().await;
    let exchange = commands
        .iter()
        .flat_map(|command| command["http"].as_array().unwrap())
        .find(|exchange| exchange["to"] == "global")
        .unwrap();
    let response = replay(&client, exchange, "handshake").await;
    let index = response.json();
    // kumactl 2.13 reads `product` and 2.4 reads `tagline`. It prints the other fields
    // (control-plane-api §16.2).
    assert_eq!(
        (&index["product"], &index["tagline"]),
        (&"Kuma".into(), &"Kuma".into())
    );
    for field in ["version", "instanceId", "clusterId", "hostname"] {
        assert!(!text(&index, field).is_empty(), "{field}: {index}");
    }
    assert!(index["gui"].is_string());
    // `control-planes add --auth-type tokens` sends this request without a token.
    let address = (deployment.layout().node_address(0), 5682);
    let anonymous = HttpsClient::new(address, &deployment.layout().global_ca());
    let anonymous_index = anonymous.send("GET", "/", &[], None).await;
    assert_eq!(anonymous_index.status, 200);
    assert_eq!(text(&anonymous_index.json(), "product"), "Kuma");
    let rejected = anonymous.send("GET", "/meshes", &[], None).await;
    assert_eq!(rejected.status, 401);
    assert!(text(&rejected.json(), "detail").contains("torii generate user-token"));
    deployment.stop().await;
}

/// Decodes the header and claims of a JWT.
fn decode_token(token: &str) -> (Value, Value) {
    let decode_segment = |index: usize| {
        let segment = token.trim().split('.').nth(index).unwrap();
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(segment).unwrap()).unwrap()
    };
    (decode_segment(0), decode_segment(1))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn tokens_for_kumactl_have_same_claims_as_kuma_tokens() {
    let commands = load_recording("kumactl/generate.jsonl");
    check_tokens(&commands).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_have_same_claims_as_in_fixture() {
    check_tokens(&load_fixture("kumactl", "tokens")).await;
}

async fn check_tokens(commands: &[Value]) {
    let (deployment, client) = start_global().await;
    let mut issued = 0;
    for command in commands {
        for exchange in command["http"].as_array().unwrap() {
            let path = text(exchange, "path");
            if !path.starts_with("/tokens/") || exchange["to"] != "global" {
                continue;
            }
            let response = replay(&client, exchange, path).await;
            if response.status != 200 {
                assert_same_keys(
                    &serde_json::from_str(text(exchange, "response_body")).unwrap(),
                    &response.json(),
                    path,
                );
                continue;
            }
            let kuma = decode_token(text(exchange, "response_body"));
            let actual = decode_token(&response.body);
            assert_eq!(keys(&kuma.0), keys(&actual.0), "{path}");
            for (name, value) in kuma.1.as_object().unwrap() {
                // Timestamps and the token ID differ on every run.
                if !["exp", "nbf", "iat", "jti"].contains(&name.as_str()) {
                    assert_eq!(Some(value), actual.1.get(name), "{path}: {name}");
                }
            }
            assert_eq!(keys(&kuma.1), keys(&actual.1), "{path}");
            let lifetime =
                |claims: &Value| claims["exp"].as_i64().unwrap() - claims["nbf"].as_i64().unwrap();
            assert_eq!(lifetime(&kuma.1), lifetime(&actual.1), "{path}");
            issued += 1;
        }
    }
    assert!(issued > 5, "only {issued} tokens were issued");
    deployment.stop().await;
}
