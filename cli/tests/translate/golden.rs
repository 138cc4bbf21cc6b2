//! Runs the shared golden inputs through the CLI. Other tests check the contents of the
//! configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::{json, stderr, translate};

/// The case whose input has a duplicate map key. The last value is used, as in Kuma's parser, and a
/// warning is printed.
const DUPLICATE_KEY_CASE: &str = "26-gateway-route";

/// Returns the directories of all cases.
fn cases(golden: &Path) -> Vec<PathBuf> {
    let mut cases = Vec::new();
    for context in std::fs::read_dir(golden.join("gateway")).unwrap() {
        for case in std::fs::read_dir(context.unwrap().path()).unwrap() {
            cases.push(case.unwrap().path());
        }
    }
    cases.sort();
    cases
}

fn names(resources: &Value) -> BTreeSet<String> {
    resources.as_object().unwrap().keys().cloned().collect()
}

/// Returns the service part of each cluster name. The hash suffix is not compared.
fn services(clusters: &Value) -> Vec<String> {
    let mut services: Vec<String> = names(clusters)
        .iter()
        .map(|name| name.rsplit_once('-').unwrap().0.to_owned())
        .collect();
    services.sort();
    services
}

#[test]
#[ignore = "needs Kuma recordings"]
fn golden_inputs_produce_expected_listeners_and_clusters() {
    let shared = torii_testing::shared();
    let mut checked = 0;
    for case in cases(&shared.join("golden")) {
        let name = case.file_name().unwrap();
        let path = case.join("inputs.yaml").display().to_string();
        let output = translate(&["-f", &path, "--proxy", "default/default"], "");
        let warned = stderr(&output).contains(": the last value is used");
        assert_eq!(
            warned,
            name == DUPLICATE_KEY_CASE,
            "{path}: {}",
            stderr(&output)
        );
        let text = std::fs::read_to_string(case.join("expected.yaml")).unwrap();
        let expected: Value = serde_saphyr::from_str(&text).unwrap();
        let document = json(&["-f", &path, "--proxy", "default/default"], "");
        assert_eq!(
            names(&document["listeners"]),
            names(&expected["Listeners"]["Resources"]),
            "{path}"
        );
        assert_eq!(
            services(&document["clusters"]),
            services(&expected["Clusters"]["Resources"]),
            "{path}"
        );
        checked += 1;
    }
    assert!(checked >= 20, "{checked} cases");
}
