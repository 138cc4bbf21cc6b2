//! Replays the requests of a real `kumactl` 2.13.9 and expects the statuses and bodies that Kuma
//! returned.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Map, Value};
use torii_api::{AdmissionHooks, PlannedWrite, Problem, ProjectedState};
use torii_resource::format::{self, ReadOptions};
use torii_resource::{Access, Resource, ResourceKey, Stamp, registry};
use torii_store::Change;

use crate::fixture::{Fixture, request};

pub(crate) fn recordings() -> PathBuf {
    torii_testing::shared().join("recordings")
}

pub(crate) fn read_jsonl(file: PathBuf) -> Vec<Value> {
    let text = std::fs::read_to_string(&file)
        .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Mimics the recorded global control plane, which does not delete a connected zone.
struct ConnectedZoneHook;

impl AdmissionHooks for ConnectedZoneHook {
    fn dependent_changes(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }

    fn before_delete(&self, key: &ResourceKey, _after: &ProjectedState<'_>) -> Result<(), Problem> {
        if key.kind.as_str() == "Zone" && key.name == "east" {
            return Err(Problem::invalid_field(
                "Could not delete a resource",
                "zone",
                "unable to delete Zone, Zone CP is still connected, please shut it down first",
            ));
        }
        Ok(())
    }
}

/// Stores the items of the recorded list responses from the control plane `to`.
pub(crate) async fn seed(fixture: &Fixture, recorded: &[Value], to: &str) {
    for exchange in recorded {
        let path = exchange["path"].as_str().unwrap();
        let seeded = ["dataplanes", "meshgateways", "meshgatewayroutes", "zones"];
        let listed = seeded
            .iter()
            .any(|kind| path == format!("/meshes/default/{kind}") || path == format!("/{kind}"));
        if exchange["to"] != to || exchange["method"] != "GET" || !listed {
            continue;
        }
        let Ok(list) = serde_json::from_str::<Value>(exchange["response_body"].as_str().unwrap())
        else {
            continue;
        };
        for item in list["items"].as_array().into_iter().flatten() {
            let name = item["name"].as_str().unwrap();
            if name.starts_with("rec-") || name == "north" {
                continue;
            }
            let text = item.to_string();
            let parsed =
                format::from_json(text.as_bytes(), "recording", &ReadOptions::default()).unwrap();
            let resource = Resource {
                key: parsed.resource.key,
                labels: parsed.resource.labels,
                spec: parsed.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            fixture.store(resource, &[]).await;
        }
    }
}

/// Returns whether Torii serves the path: the index or a registered kind.
fn is_served(path: &str) -> bool {
    let path = path.split('?').next().unwrap_or(path);
    let segments: Vec<_> = path.trim_matches('/').split('/').collect();
    let kind = match segments.as_slice() {
        [""] => return true,
        ["meshes", _, kind, ..] | [kind, ..] => kind,
        [] => return false,
    };
    registry::by_plural(kind).is_some_and(|kind| kind.descriptor.access != Access::Internal)
}

/// Removes the timestamps, which differ between runs.
pub(crate) fn without_timestamps(document: &Value) -> Value {
    match document {
        Value::Object(fields) => {
            let retained = fields.iter().filter(|(key, _)| !key.ends_with("ationTime"));
            Value::Object(
                retained
                    .map(|(key, value)| (key.clone(), without_timestamps(value)))
                    .collect(),
            )
        }
        Value::Array(items) => items.iter().map(without_timestamps).collect(),
        other => other.clone(),
    }
}

fn keys(document: &Value) -> Vec<&String> {
    document
        .as_object()
        .map(Map::keys)
        .into_iter()
        .flatten()
        .collect()
}

/// Compares a response with the recorded one. `context` identifies the request in failures.
fn compare(context: &str, recorded: &Value, actual: &Value) {
    if let Some(title) = recorded.get("title") {
        assert_eq!(sorted(keys(recorded)), sorted(keys(actual)), "{context}");
        // Kuma's Mesh manager uses a different title for an invalid CA backend.
        if title != "Failed to create a resource" {
            assert_eq!(recorded["title"], actual["title"], "{context}");
        }
    } else if recorded.get("product").is_some() {
        for key in keys(recorded) {
            assert!(actual.get(key).is_some(), "{context}: no {key}");
        }
    } else if let Some(items) = recorded["items"].as_array() {
        assert_eq!(sorted(keys(recorded)), sorted(keys(actual)), "{context}");
        for item in items.iter().filter(|item| is_expected(item)) {
            let found = actual["items"]
                .as_array()
                .unwrap()
                .iter()
                .find(|candidate| {
                    candidate["name"] == item["name"] && candidate["mesh"] == item["mesh"]
                })
                .unwrap_or_else(|| panic!("{context}: no {}", item["name"]));
            assert_eq!(
                without_timestamps(item),
                without_timestamps(found),
                "{context}"
            );
        }
    } else {
        let mut actual = without_timestamps(actual);
        // Only Torii warns about kinds that it does not render, and about skipped routes.
        let is_torii_only = |warning: &Value| {
            let warning = warning.as_str().unwrap();
            warning.contains("no effect on Torii") || warning.contains("the route is skipped for")
        };
        if let Some(warnings) = actual["warnings"].as_array()
            && warnings.iter().all(is_torii_only)
        {
            actual.as_object_mut().unwrap().remove("warnings");
        }
        assert_eq!(without_timestamps(recorded), actual, "{context}");
    }
}

fn sorted(mut keys: Vec<&String>) -> Vec<&String> {
    keys.sort();
    keys
}

/// Returns whether Torii should have the item too. Excludes resources synced over KDS after
/// seeding, and the recorded control plane's own keys.
fn is_expected(item: &Value) -> bool {
    let name = item["name"].as_str().unwrap();
    let kind = item["type"].as_str().unwrap();
    // Kuma creates default resources of the kinds that Torii stores as JSON.
    let is_default = registry::by_name(kind).is_some_and(|kind| kind.descriptor.is_json())
        || matches!(kind, "Secret" | "GlobalSecret");
    !(name.starts_with("rec-zone-") || is_default && !name.starts_with("rec-"))
}

#[tokio::test]
#[ignore = "needs Kuma recordings"]
async fn kumactl_requests_match_recorded_kuma_responses() {
    let dir = recordings();
    let mut seed_exchanges = read_jsonl(dir.join("rest/rest.jsonl"));
    // Also seed what kumactl listed later, except for the resources that it created.
    for command in read_jsonl(dir.join("kumactl/get.jsonl")) {
        seed_exchanges.extend(command["http"].as_array().unwrap().iter().cloned());
    }
    let global = Fixture::with_admission_hooks(Arc::new(ConnectedZoneHook)).await;
    let zone = Fixture::zone().await;
    seed(&global, &seed_exchanges, "global").await;
    seed(&zone, &seed_exchanges, "zone east").await;
    let mut replayed = 0;
    for file in ["apply", "get", "delete"] {
        for (number, command) in read_jsonl(dir.join(format!("kumactl/{file}.jsonl")))
            .iter()
            .enumerate()
        {
            for exchange in command["http"].as_array().unwrap() {
                let fixture = if exchange["to"] == "global" {
                    &global
                } else {
                    &zone
                };
                if is_served(exchange["path"].as_str().unwrap()) {
                    replay(fixture, exchange, &format!("{file} {number}")).await;
                    replayed += 1;
                }
            }
        }
    }
    assert!(replayed > 100, "only {replayed} requests were replayed");
}

async fn replay(fixture: &Fixture, exchange: &Value, location: &str) {
    let text = |key: &str| exchange[key].as_str().unwrap_or_default();
    let mut headers: Vec<_> = exchange["request_headers"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str().unwrap()))
        .filter(|(name, _)| !name.eq_ignore_ascii_case("content-length"))
        .collect();
    headers.push(("host", text("host")));
    let body = exchange["request_body"].as_str();
    let response = fixture
        .send(request(text("method"), text("path"), body, &headers))
        .await;
    let context = format!("{location}: {} {}", text("method"), text("path"));
    assert_eq!(
        response.status.as_u16(),
        exchange["status"].as_u64().unwrap() as u16,
        "{context}: {}",
        response.text()
    );
    let recorded: Value = serde_json::from_str(text("response_body")).unwrap();
    compare(&context, &recorded, &response.json());
}

/// Requests that Torii deliberately handles differently: an unknown field is an error, and a zone
/// cannot change resources that the global control plane owns.
const KNOWN_DIFFERENCES: [&str; 2] = ["unknown field", "a copy that came from the global"];
/// Kuma treats loopback clients without a token as admins, so the replay adds an admin token.
/// Requests with these headers exercise non-admin access and are skipped, because Torii returns
/// 401.
const ANONYMOUS_HEADERS: [&str; 2] = ["X-Forwarded-For", "Host"];

#[tokio::test]
#[ignore = "needs Kuma recordings"]
async fn raw_requests_match_recorded_kuma_statuses_and_titles() {
    let dir = recordings();
    let recorded = read_jsonl(dir.join("rest/rest.jsonl"));
    let global = Fixture::with_admission_hooks(Arc::new(ConnectedZoneHook)).await;
    let zone = Fixture::zone().await;
    seed(&global, &recorded, "global").await;
    seed(&zone, &recorded, "zone east").await;
    let mut replayed = 0;
    for (number, exchange) in recorded.iter().enumerate() {
        let text = |key: &str| exchange[key].as_str().unwrap_or_default();
        let segments = text("path")
            .split(['?', '/'])
            .filter(|segment| !segment.is_empty());
        let is_inspect_path =
            segments.clone().any(|segment| segment.starts_with('_')) || segments.count() > 4;
        let skipped = is_inspect_path
            || !is_served(text("path"))
            || KNOWN_DIFFERENCES.contains(&text("note"))
            || ANONYMOUS_HEADERS
                .iter()
                .any(|name| exchange["request_headers"].get(name).is_some());
        if skipped || text("note") == "invalid token" {
            continue;
        }
        let fixture = if exchange["to"] == "global" {
            &global
        } else {
            &zone
        };
        replay_raw(fixture, exchange, number).await;
        replayed += 1;
    }
    assert!(replayed > 60, "only {replayed} requests were replayed");
}

async fn replay_raw(fixture: &Fixture, exchange: &Value, number: usize) {
    let text = |key: &str| exchange[key].as_str().unwrap_or_default();
    let headers: Vec<_> = exchange["request_headers"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str().unwrap()))
        .collect();
    let body = exchange["request_body"].as_str();
    let path = text("path").replace('[', "%5B").replace(']', "%5D");
    let response = fixture
        .send(request(text("method"), &path, body, &headers))
        .await;
    let context = format!(
        "{number}: {} {} ({})",
        text("method"),
        text("path"),
        text("note")
    );
    let status = text("status_line").split(' ').nth(1).unwrap();
    assert_eq!(
        response.status.as_str(),
        status,
        "{context}: {}",
        response.text()
    );
    if let Ok(Value::Object(document)) = serde_json::from_str(text("response_body"))
        && let Some(title) = document.get("title")
    {
        assert_eq!(*title, response.json()["title"], "{context}");
        if response.status != 400 {
            assert_eq!(document["detail"], response.json()["detail"], "{context}");
        }
    }
    if text("response_body").starts_with("40") || text("response_body").starts_with("41") {
        assert_eq!(text("response_body"), response.text(), "{context}");
    }
}
