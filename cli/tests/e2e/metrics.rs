//! Checks that every recorded metric has a description, and that the dashboard and alerts use only
//! described metrics. These tests start no processes.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use torii_telemetry::catalog::{self, MetricCatalog};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the names of all metrics that have a description.
fn described_metrics() -> BTreeSet<String> {
    let catalogs = [
        catalog::common(),
        catalog::collect(torii_global::describe_metrics),
        catalog::collect(torii_zone::describe_metrics),
    ];
    let names = catalogs.into_iter().flat_map(MetricCatalog::into_keys);
    names.collect()
}

#[test]
fn all_recorded_metrics_have_descriptions() {
    let described = described_metrics();
    let mut sources = Vec::new();
    for dir in ["common", "global", "zone"] {
        read_sources(&root().join(dir), &mut sources);
    }
    let mut recorded = BTreeSet::new();
    // torii-kube has a separate catalog.
    let kube = root().join("zone/kube");
    for (path, text) in sources.iter().filter(|(path, _)| !path.starts_with(&kube)) {
        for recording_macro in [
            "metrics::counter!(",
            "metrics::gauge!(",
            "metrics::histogram!(",
        ] {
            for rest in text.split(recording_macro).skip(1) {
                let argument = rest.split([',', ')']).next().unwrap_or_default().trim();
                let name = match argument.strip_prefix('"') {
                    Some(literal) => literal.trim_end_matches('"').to_owned(),
                    None => resolve_constant(argument, path, &sources),
                };
                if !name.starts_with("torii_test_") {
                    assert!(
                        described.contains(&name),
                        "{}: {name} has no description",
                        path.display()
                    );
                    recorded.insert(name);
                }
            }
        }
    }
    assert!(
        recorded.len() > 20,
        "the source scan found only {recorded:?}"
    );
}

/// Checks the queries in the Helm chart's Grafana dashboard and Prometheus alerts.
#[test]
fn dashboard_and_alerts_use_existing_metrics() {
    let described = described_metrics();
    let files = root().join("deploy/helm/torii/files");
    let read = |name| fs::read_to_string(files.join(name)).unwrap();
    let dashboard: serde_json::Value = serde_json::from_str(&read("dashboard.json")).unwrap();
    let alerts: serde_json::Value = serde_saphyr::from_str(&read("alerts.yaml")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let panels = panels
        .iter()
        .flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules = alerts["groups"][0]["rules"].as_array().unwrap();
    for target in panels.chain(rules) {
        let query = target["expr"].as_str().unwrap();
        let identifiers = query.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        // Histogram series have a `_bucket` suffix.
        let names: Vec<_> = identifiers
            .filter(|identifier| {
                identifier.starts_with("torii_") || identifier.starts_with("process_")
            })
            .map(|identifier| identifier.trim_end_matches("_bucket"))
            .collect();
        assert!(!names.is_empty(), "{query} uses no Torii or process metric");
        for name in names {
            assert!(described.contains(name), "{query}: unknown metric {name}");
        }
    }
}

/// Returns the value of a string constant defined in the file `path`, or in the module that
/// qualifies its name.
fn resolve_constant(expression: &str, path: &Path, sources: &[(PathBuf, String)]) -> String {
    let mut segments = expression.rsplit("::");
    let name = segments.next().unwrap_or_default();
    let module = segments.next();
    let found = sources.iter().find_map(|(file, text)| {
        let in_scope = match module {
            None => file == path,
            Some(module) => file.file_stem().is_some_and(|stem| stem == module),
        };
        let (_, rest) = text.split_once(&format!("const {name}: &str = \""))?;
        in_scope.then(|| rest.split('"').next().unwrap_or_default().to_owned())
    });
    found.unwrap_or_else(|| {
        panic!(
            "{}: failed to resolve constant {expression}",
            path.display()
        )
    })
}

fn read_sources(dir: &Path, sources: &mut Vec<(PathBuf, String)>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_sources(&path, sources);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            sources.push((path, text));
        }
    }
}
