//! Compares `explain` with Envoy for the manifests of the Gateway API conformance suite.
//!
//! The suite's requests are Go code. This test instead sends combinations of the hosts, paths, methods,
//! headers and query parameters that each manifest mentions.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::fixture::{HTTP, ServedGateway, gateway, request};
use crate::seed::SeededRng;

const MANIFESTS: [&str; 15] = [
    "gateway-http-listener-isolation",
    "gateway-http-listener-isolation-with-hostname-intersection",
    "httproute-exact-path-matching",
    "httproute-header-matching",
    "httproute-hostname-intersection",
    "httproute-listener-hostname-matching",
    "httproute-matching",
    "httproute-matching-across-routes",
    "httproute-method-matching",
    "httproute-path-match-order",
    "httproute-query-param-matching",
    "httproute-redirect-path",
    "httproute-redirect-scheme",
    "httproute-rewrite-host",
    "httproute-rewrite-path",
];
const REQUESTS: usize = 2_000;

/// Returns the first Gateway of a manifest, or else a plain one, and its routes, renamed for the
/// fixture.
fn documents(manifest: &str) -> Vec<Value> {
    let text = manifest
        .replace("gateway-conformance-infra", "ns")
        .replace("infra-backend-", "")
        .replace("{GATEWAY_CLASS_NAME}", "torii")
        .replace("port: 80\n", "port: HTTP\n")
        .replace("port: 8080", "port: 80")
        .replace("port: HTTP", "port: 8080");
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    let declared = objects.iter().find(|object| object["kind"] == "Gateway");
    let parent = declared
        .and_then(|declared| declared["metadata"]["name"].as_str())
        .unwrap_or("same-namespace");
    let mut documents = vec![gateway(HTTP)];
    if let Some(declared) = declared {
        documents[0]["spec"] = declared["spec"].clone();
    }
    for route in objects
        .iter()
        .filter(|object| object["kind"] == "HTTPRoute")
    {
        let mut spec = route["spec"].clone();
        for reference in spec["parentRefs"]
            .as_array_mut()
            .unwrap()
            .iter_mut()
            .filter(|reference| reference["name"] == parent)
        {
            reference["name"] = json!("edge");
        }
        let name = format!("{}.ns", route["metadata"]["name"].as_str().unwrap());
        documents.push(json!({"type": "HTTPRoute", "name": name, "spec": spec}));
    }
    documents
}

/// Returns the values of all fields with this name, or their items if they are lists.
fn find<'a>(nodes: impl IntoIterator<Item = &'a Value>, field: &str) -> Vec<&'a Value> {
    let found = nodes.into_iter().flat_map(|node| match node {
        Value::Array(items) => find(items, field),
        Value::Object(fields) => match fields.get(field) {
            Some(Value::Array(items)) => items.iter().collect(),
            Some(value) => vec![value],
            None => find(fields.values(), field),
        },
        _ => Vec::new(),
    });
    found.collect()
}

#[test]
#[ignore = "run by `make test-gateway-api`"]
#[expect(
    clippy::disallowed_methods,
    reason = "the test reads its settings from the environment"
)]
fn explain_names_backend_that_envoy_chooses_for_suite_manifests() {
    let suite =
        std::env::var("TORII_GATEWAY_API_SOURCE").expect("TORII_GATEWAY_API_SOURCE should be set");
    let mut rng = SeededRng::new(1);
    for name in MANIFESTS {
        let file = Path::new(&suite).join(format!("tests/{name}.yaml"));
        let documents = documents(&std::fs::read_to_string(file).unwrap());
        let texts = |values: Vec<&Value>, others: &[&str]| -> Vec<String> {
            let values = values.into_iter().filter_map(Value::as_str);
            values
                .chain(others.iter().copied())
                .map(str::to_owned)
                .collect()
        };
        let matches = find(&documents, "matches");
        let pairs = |field: &str| -> Vec<String> {
            let pairs = find(matches.clone(), field)
                .into_iter()
                .map(|pair| format!("{}={}", pair["name"], pair["value"]).replace('"', ""));
            pairs.chain(["other=1".to_owned()]).collect()
        };
        let hosts = [find(&documents, "hostnames"), find(&documents, "hostname")].concat();
        let hosts = texts(hosts, &["other.test"]);
        let paths = texts(find(find(matches.clone(), "path"), "value"), &["/"]);
        let methods = texts(find(matches.clone(), "method"), &["GET"]);
        let headers = pairs("headers");
        let query = pairs("queryParams");
        let mut served = ServedGateway::start(&documents);
        let mut outcomes = BTreeSet::new();
        for _ in 0..REQUESTS {
            let mut pick = |values: &[String], min, max| -> Vec<String> {
                let values: Vec<_> = values.iter().map(String::as_str).collect();
                rng.pick_many(&values, min, max)
                    .into_iter()
                    .map(str::to_owned)
                    .collect()
            };
            let labels = pick(&["a".to_owned(), "foo".to_owned()], 1, 2).join(".");
            let suffix = pick(&["/".to_owned(), "x".to_owned()], 0, 2).concat();
            let line = format!(
                "{} http://{}{}?{} {}",
                pick(&methods, 1, 1).concat(),
                pick(&hosts, 1, 1).concat().replace('*', &labels),
                (pick(&paths, 1, 1).concat() + &suffix)
                    .replace("//", "/")
                    .replace("//", "/"),
                pick(&query, 1, 3).join("&"),
                pick(&headers, 1, 3).join(" "),
            );
            outcomes.insert(served.send(&request(&line)).0);
        }
        assert!(
            outcomes.iter().any(|outcome| outcome != "404"),
            "{name}: no route is served"
        );
    }
}
