//! Compares the gateway configuration for targetRef policies with Kuma's golden files.
//!
//! Kuma ran only one policy for each case, so every field that it has must be in ours, which may
//! have more. Only the resource types and fields that the case is about are compared.

use std::path::Path;

use serde_json::{Map, Value, json};

use torii_index::{Index, ProxyId};
use torii_pipeline::render_gateway;
use torii_render::TypeUrl;

use crate::support::{changes, parse_resources, resources_as_json};

/// Fields that no policy affects, by the end of their path. The conformance tests compare them.
const IGNORED: [&str; 11] = [
    "routes[].name",
    ".edsClusterConfig",
    ".http2ProtocolOptions",
    ".httpFilters",
    ".internalAddressConfig",
    ".listenerFilters",
    ".rds",
    ".requestHeadersToRemove",
    ".sdsConfig",
    ".tlsCertificateSdsSecretConfigs",
    ".virtualHosts[].responseHeadersToAdd",
];

/// Deliberate differences, by the end of their description.
const DELIBERATE: &[&str] = &[
    // Torii's defaults, for the fields that no MeshTimeout sets.
    r#".route.idleTimeout is "1800s", not "5s""#,
    r#".commonHttpProtocolOptions.idleTimeout is "960s", not "300s""#,
    r#".requestHeadersTimeout is "10s", not "0.500s""#,
    r#".connectTimeout is "2s", not "5s""#,
    r#".commonHttpProtocolOptions.idleTimeout is "3600s", not "0s""#,
    // A valid backend whose cluster is not warm yet gets 503.
    r#".clusterNotFoundResponseCode is null, not "INTERNAL_SERVER_ERROR""#,
    // Envoy rejects a status that its API does not list.
    ".status.code is null, not 444",
];

/// Lists whose order has no meaning.
const UNORDERED: [&str; 4] = [".virtualHosts", ".filterChains", ".endpoints", ".backends"];

#[test]
#[ignore = "needs Kuma recordings"]
fn gateway_has_what_kuma_renders_for_each_policy() {
    let cases = std::fs::read_dir(torii_testing::shared().join("golden/targetref")).unwrap();
    let mut cases: Vec<_> = cases.map(|entry| entry.unwrap().path()).collect();
    cases.retain(|path| path.is_dir());
    cases.sort();
    assert!(!cases.is_empty());
    let differences: Vec<_> = cases.iter().flat_map(|dir| compare_case(dir)).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn compare_case(dir: &Path) -> Vec<String> {
    let read = |name: &str| std::fs::read_to_string(dir.join(name)).unwrap();
    let case: Value = serde_json::from_str(&read("case.json")).unwrap();
    let expected: Value = serde_saphyr::from_str(&read("expected.yaml")).unwrap();
    let has_zone = read("expected.yaml").contains("test-zone");
    let mut index = Index::new(if has_zone { "test-zone" } else { "" }).with_placeholders();
    // The Secrets have no real data, so the index substitutes placeholders.
    let inputs = read("inputs.yaml");
    let documents: Vec<_> = inputs
        .split("\n---\n")
        .filter(|text| !text.contains("type: Secret"))
        .collect();
    let (resources, _) = parse_resources(&documents.join("\n---\n"));
    index.apply(changes(&resources));
    let mut proxies = resources
        .iter()
        .filter_map(|one| ProxyId::from_key(&one.key));
    let rendered = render_gateway(&proxies.find_map(|id| index.view(&id)).unwrap());
    let mut found = Vec::new();
    for subject in case["look_at"].as_array().unwrap() {
        let subject = subject.as_str().unwrap();
        let (section, fields) = subject.split_once(": ").unwrap_or((subject, ""));
        let type_url = match section {
            "Listeners" => TypeUrl::Listener,
            "Routes" => TypeUrl::Route,
            "Clusters" => TypeUrl::Cluster,
            "Endpoints" => TypeUrl::Endpoint,
            other => panic!("{dir:?}: unknown section {other}"),
        };
        let actual = resources_as_json(&rendered.resources, type_url);
        let actual: Vec<_> = actual.values().map(normalize).collect();
        for (name, expected) in expected[section]["Resources"].as_object().unwrap() {
            let expected = normalize(expected);
            let path = format!("{}: {name}", dir.file_name().unwrap().display());
            // Names may differ, so the closest resource counts.
            let all = actual.iter().map(|actual| {
                let mut found = Vec::new();
                compare(&path, &expected, actual, &mut found);
                found.retain(|line| is_about(fields, line));
                found
            });
            found.extend(
                all.min_by_key(Vec::len)
                    .unwrap_or_else(|| vec![format!("{path} is missing")]),
            );
        }
    }
    found
}

/// Returns whether a difference concerns `fields`, which lists Envoy field names or is prose.
fn is_about(fields: &str, difference: &str) -> bool {
    let names: Vec<_> = fields
        .split(", ")
        .map(|name| name.rsplit('.').next().unwrap())
        .collect();
    let is_prose = fields.is_empty()
        || names
            .iter()
            .any(|name| name.contains(' ') || *name == "localities");
    is_prose
        || names
            .iter()
            .any(|name| difference.contains(&format!(".{name}")))
}

/// Removes the hashes from cluster names, and gives weighted clusters one form.
fn normalize(value: &Value) -> Value {
    match value {
        Value::String(text) => match text.rsplit_once('-') {
            Some((name, hash)) if hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok() => {
                name.into()
            }
            _ => value.clone(),
        },
        Value::Array(items) => items.iter().map(normalize).collect(),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| match name.as_str() {
                "cluster" => ("backends".to_owned(), json!([[normalize(value), 100]])),
                // Kuma renders such a match as two routes, for `/a` and for `/a/`.
                "pathSeparatedPrefix" => (
                    "prefix".to_owned(),
                    format!("{}/", value.as_str().unwrap()).into(),
                ),
                "routes" => {
                    let routes = value.as_array().unwrap();
                    let is_half = |route: &Value| {
                        let prefix = route["match"]["path"]
                            .as_str()
                            .map(|path| format!("{path}/"));
                        prefix.is_some_and(|prefix| {
                            routes
                                .iter()
                                .any(|other| other["match"]["prefix"] == prefix)
                        })
                    };
                    let mut rest: Vec<_> = routes
                        .iter()
                        .filter(|route| !is_half(route))
                        .map(normalize)
                        .collect();
                    // No request reaches the second of two routes with the same match.
                    rest.dedup_by(|second, first| second["match"] == first["match"]);
                    (name.clone(), rest.into())
                }
                "weightedClusters" => {
                    let clusters = value["clusters"].as_array().unwrap();
                    let weight = |cluster: &Value| cluster["weight"].as_u64().unwrap();
                    let total: u64 = clusters.iter().map(weight).sum();
                    let shares = clusters
                        .iter()
                        .map(|one| json!([normalize(&one["name"]), 100 * weight(one) / total]));
                    ("backends".to_owned(), shares.collect())
                }
                _ => (name.clone(), normalize(value)),
            });
            fields.collect::<Map<_, _>>().into()
        }
        _ => value.clone(),
    }
}

/// Adds a line for each value of `expected` that `actual` lacks. Lists must have the expected items
/// in the same order, and may have others between them.
fn compare(path: &str, expected: &Value, actual: &Value, found: &mut Vec<String>) {
    if IGNORED.iter().any(|suffix| path.ends_with(suffix)) {
        return;
    }
    match expected {
        Value::Object(fields) => {
            for (name, field) in fields {
                compare(&format!("{path}.{name}"), field, &actual[name], found);
            }
        }
        Value::Array(items) => {
            let mut rest = actual.as_array().map_or(&[][..], Vec::as_slice);
            for item in items {
                let candidates =
                    rest.iter()
                        .chain([&Value::Null])
                        .enumerate()
                        .map(|(index, actual)| {
                            let mut found = Vec::new();
                            compare(&format!("{path}[]"), item, actual, &mut found);
                            (index, found)
                        });
                let (index, closest) = candidates.min_by_key(|(_, found)| found.len()).unwrap();
                if !UNORDERED.iter().any(|suffix| path.ends_with(suffix)) {
                    rest = rest.get(index + 1..).unwrap_or_default();
                }
                found.extend(closest);
            }
        }
        // Envoy's JSON omits default values.
        _ if actual.is_null() && [json!(false), json!(0), json!("0s")].contains(expected) => {}
        _ if expected == actual
            || expected
                .as_f64()
                .is_some_and(|n| Some(n) == actual.as_f64()) => {}
        _ => {
            let line = format!("{path} is {actual}, not {expected}");
            if !DELIBERATE.iter().any(|suffix| line.ends_with(suffix)) {
                found.push(line);
            }
        }
    }
}
