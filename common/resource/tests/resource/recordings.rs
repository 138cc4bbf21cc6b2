//! Checks that Torii parses and reproduces requests and responses recorded from Kuma 2.13.9.

#![allow(clippy::unwrap_used, clippy::panic, reason = "test helpers")]

use std::collections::BTreeSet;

use base64::Engine as _;
use prost::Message as _;
use serde_json::Value;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_proto::kuma::mesh::v1alpha1::KumaResource;
use torii_resource::format::{ReadOptions, Strictness, any, from_json, kubernetes, universal};
use torii_resource::registry;
use torii_resource::{Mode, Resource, Revision, Stamp, admit};

use crate::shared;

/// Returns the HTTP exchanges of a recording in either format.
fn exchanges(lines: &[Value]) -> Vec<Value> {
    lines
        .iter()
        .flat_map(|line| match line.get("http") {
            Some(Value::Array(exchanges)) => exchanges.clone(),
            _ => vec![line.clone()],
        })
        .collect()
}

fn parse(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok()
}

fn is_supported(resource: &Value) -> bool {
    resource["type"]
        .as_str()
        .is_some_and(|name| registry::by_name(name).is_some())
        && resource["name"].is_string()
}

/// Returns the resources in a body, which is a single resource or a list.
fn resources(body: &Value) -> Vec<Value> {
    let found = match &body["items"] {
        Value::Array(items) => items.clone(),
        _ => vec![body.clone()],
    };
    found.into_iter().filter(is_supported).collect()
}

fn stored(json: &Value) -> Resource {
    let options = ReadOptions {
        strictness: Strictness::Strict,
        ..ReadOptions::default()
    };
    let parsed = from_json(json.to_string().as_bytes(), "recorded", &options)
        .unwrap_or_else(|error| panic!("{error}"))
        .resource;
    let stamp = |field: &str| Stamp {
        revision: Revision(1),
        time: json[field].as_str().unwrap().parse().unwrap(),
    };
    Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: stamp("creationTime"),
        modified: stamp("modificationTime"),
    }
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_responses_round_trip() {
    let dir = torii_testing::shared();
    let mut count = 0;
    for name in [
        "kumactl/get.jsonl",
        "kumactl/export.jsonl",
        "rest/rest.jsonl",
    ] {
        for exchange in exchanges(&shared::read_recording(&dir, name)) {
            let body = exchange["response_body"]
                .as_str()
                .and_then(parse)
                .unwrap_or_default();
            for mut json in resources(&body) {
                // Overviews, which combine a resource with its insight, are not resources.
                if json.get("dataplane").is_some() || json.get("zone").is_some() {
                    continue;
                }
                let actual = universal::to_json(&stored(&json)).unwrap();
                for computed in ["kri", "status"] {
                    json.as_object_mut().unwrap().remove(computed);
                }
                assert_eq!(actual, json, "{name}");
                count += 1;
            }
        }
    }
    assert!(count > 50, "only {count} resources found in the recordings");
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_successful_writes_are_admitted() {
    let dir = torii_testing::shared();
    let mut count = 0;
    for name in ["kumactl/apply.jsonl", "rest/rest.jsonl"] {
        for exchange in exchanges(&shared::read_recording(&dir, name)) {
            let status = exchange["status"].as_u64().map_or_else(
                || {
                    exchange["status_line"]
                        .as_str()
                        .unwrap_or_default()
                        .to_owned()
                },
                |status| format!("HTTP/1.1 {status}"),
            );
            let accepted = status.contains(" 200") || status.contains(" 201");
            let unknown_field = exchange["note"] == "unknown field";
            let Some(body) = exchange["request_body"]
                .as_str()
                .filter(|_| exchange["method"] == "PUT")
            else {
                continue;
            };
            if !accepted || unknown_field || !parse(body).is_some_and(|json| is_supported(&json)) {
                continue;
            }
            let parsed = from_json(body.as_bytes(), "recorded", &ReadOptions::default())
                .unwrap()
                .resource;
            let zone = ["zone east", "east"]
                .iter()
                .any(|zone| exchange["to"] == **zone)
                || parsed
                    .labels
                    .get("kuma.io/origin")
                    .is_some_and(|origin| origin == "zone");
            let mode = if zone {
                Mode::Zone("east".to_owned())
            } else {
                Mode::Global
            };
            admit(&parsed, None, &mode)
                .unwrap_or_else(|violations| panic!("{}: {violations}", parsed.key));
            count += 1;
        }
    }
    assert!(count > 20, "only {count} writes found in the recordings");
}

#[test]
#[ignore = "needs Kuma recordings"]
fn recorded_rejections_match_field_and_reason() {
    let dir = torii_testing::shared();
    let mut count = 0;
    for exchange in shared::read_recording(&dir, "rest/rest.jsonl") {
        let response = exchange["response_body"]
            .as_str()
            .and_then(parse)
            .unwrap_or_default();
        let Some(body) = exchange["request_body"]
            .as_str()
            .filter(|_| exchange["method"] == "PUT")
        else {
            continue;
        };
        let (Some(expected), true) = (
            response["invalid_parameters"].as_array(),
            parse(body).is_some_and(|json| is_supported(&json)),
        ) else {
            continue;
        };
        let from_url = |parameter: &Value| {
            parameter["reason"]
                .as_str()
                .unwrap()
                .contains("from the URL")
        };
        if expected.iter().any(from_url) {
            continue;
        }
        let parsed = from_json(body.as_bytes(), "recorded", &ReadOptions::default())
            .unwrap()
            .resource;
        let mode = if exchange["to"] == "global" {
            Mode::Global
        } else {
            Mode::Zone("east".to_owned())
        };
        let actual: Vec<_> = admit(&parsed, None, &mode)
            .unwrap_err()
            .into_iter()
            .map(|violation| (violation.field, violation.reason))
            .collect();
        let recorded: Vec<_> = expected
            .iter()
            .map(|parameter| {
                let text = |key: &str| parameter[key].as_str().unwrap().to_owned();
                (text("field"), text("reason"))
            })
            .collect();
        assert_eq!(actual, recorded);
        count += 1;
    }
    assert!(
        count >= 5,
        "only {count} rejections found in the recordings"
    );
}

#[test]
#[ignore = "needs Kuma recordings"]
fn kubernetes_format_matches_recording() {
    let dir = torii_testing::shared();
    let lines = shared::read_recording(&dir, "rest/rest.jsonl");
    let body = |suffix: &str| {
        lines
            .iter()
            .filter(|line| line["path"].as_str().unwrap_or_default().ends_with(suffix))
            .find_map(|line| line["response_body"].as_str().and_then(parse))
            .unwrap()
    };
    let mut resource = stored(&body("/meshes/default/meshgateways/edge-gateway"));
    resource.labels = [].into();
    let object = kubernetes::to_object(&resource, kubernetes::SYSTEM_NAMESPACE).unwrap();
    assert_eq!(
        object,
        body("/meshes/default/meshgateways/edge-gateway?format=k8s")
    );
}

#[test]
#[ignore = "needs Kuma recordings"]
fn kds_encoding_matches_recordings_byte_for_byte() {
    let dir = torii_testing::shared();
    let mut count = 0;
    let mut kinds = BTreeSet::new();
    for name in [
        "kds/first-join.jsonl",
        "kds/all-kinds.jsonl",
        "kds/reconnect-and-changes.jsonl",
    ] {
        for line in shared::read_recording(&dir, name) {
            if line["type"] != "envoy.service.discovery.v3.DeltaDiscoveryResponse" {
                continue;
            }
            let Some(raw) = line["raw"].as_str() else {
                continue;
            };
            let raw = base64::engine::general_purpose::STANDARD
                .decode(raw)
                .unwrap();
            let response = DeltaDiscoveryResponse::decode(raw.as_slice()).unwrap();
            if registry::by_name(&response.type_url).is_none() {
                continue;
            }
            for entry in response.resources {
                let wrapper = entry.resource.unwrap();
                assert_eq!(wrapper.type_url, any::WRAPPER_TYPE_URL);
                let body = KumaResource::decode(wrapper.value.as_slice()).unwrap();
                let received = any::from_kuma_resource(&response.type_url, body).unwrap();
                let resource = Resource {
                    key: received.key,
                    labels: received.labels,
                    spec: received.spec,
                    created: Stamp::default(),
                    modified: Stamp::default(),
                };
                let actual =
                    any::to_kuma_resource(&resource, &resource.key.name, (&resource.labels).into())
                        .unwrap();
                assert_eq!(actual.encode_to_vec(), wrapper.value, "{}", entry.name);
                count += 1;
                kinds.insert(response.type_url.clone());
            }
        }
    }
    assert!(count > 20, "only {count} bodies found in the recordings");
    for kind in shared::policies::KINDS {
        // TrafficTrace is the only policy that was not recorded.
        assert_eq!(kinds.contains(kind), kind != "TrafficTrace", "{kind}");
    }
}
