//! `docs/metrics.md` is made from what the code tells its recorder, and nothing is recorded that is not described.
//! No process is started here.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use torii_telemetry::catalog::{self, MetricCatalog};

const HEAD: &str = "\
# Metrics

Every process serves them at `/metrics` on port 5680, in Prometheus's text format. Torii's own have the label `role`
(`global` or `zone`) and the name of their `node` or `zone`. Histograms have buckets from 0.1 ms to 10 s. A metric appears
with its first value.

This page is made from the code by `make metrics`; a test compares them.
";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Renders a part of the page: metrics that `known` does not have.
fn table(title: &str, metrics: &MetricCatalog, known: &[&MetricCatalog]) -> String {
    let mut text = format!("\n## {title}\n\n| metric | type | meaning |\n| --- | --- | --- |\n");
    for (name, (kind, help)) in metrics {
        if !known.iter().any(|known| known.contains_key(name)) {
            text.push_str(&format!("| `{name}` | {kind} | {help} |\n"));
        }
    }
    text
}

/// Of every process, of both planes, of each.
fn catalogues() -> [MetricCatalog; 4] {
    let common = catalog::common();
    let global = catalog::described(torii_global::describe_metrics);
    let zone = catalog::described(torii_zone::describe_metrics);
    let mut both = global.clone();
    both.retain(|name, _| zone.contains_key(name));
    [common, both, global, zone]
}

#[test]
fn the_page_of_metrics_says_what_the_code_says() {
    let [common, both, global, zone] = catalogues();
    let page = [
        HEAD.to_owned(),
        table("Every process", &common, &[]),
        table("Global and zone", &both, &[]),
        table("Global", &global, &[&both]),
        table("Zone", &zone, &[&both]),
    ]
    .concat();
    let path = root().join("docs/metrics.md");
    if std::env::var_os("TORII_WRITE_PAGES").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let written = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == page,
        "docs/metrics.md is not what the code says: `make metrics` writes it"
    );
}

#[test]
fn every_metric_that_is_recorded_is_described() {
    let described: BTreeSet<String> = catalogues()
        .into_iter()
        .flat_map(MetricCatalog::into_keys)
        .collect();
    let mut sources = Vec::new();
    for folder in ["common", "global", "zone"] {
        read(&root().join(folder), &mut sources);
    }
    let mut recorded = BTreeSet::new();
    for (path, text) in &sources {
        for record in [
            "metrics::counter!(",
            "metrics::gauge!(",
            "metrics::histogram!(",
        ] {
            for rest in text.split(record).skip(1) {
                let named = rest.split([',', ')']).next().unwrap_or_default().trim();
                let name = match named.strip_prefix('"') {
                    Some(literal) => literal.trim_end_matches('"').to_owned(),
                    None => constant(named, path, &sources),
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
    assert!(recorded.len() > 20, "the reader found only {recorded:?}");
}

/// Queries that the chart has for Grafana and for Prometheus.
#[test]
fn dashboard_and_alerts_ask_for_metrics_that_there_are() {
    let described: BTreeSet<String> = catalogues()
        .into_iter()
        .flat_map(MetricCatalog::into_keys)
        .collect();
    let files = root().join("deploy/helm/torii/files");
    let read = |name| fs::read_to_string(files.join(name)).unwrap();
    let dashboard: serde_json::Value = serde_json::from_str(&read("dashboard.json")).unwrap();
    let alerts: serde_json::Value = serde_saphyr::from_str(&read("alerts.yaml")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let panels = panels
        .iter()
        .flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules = alerts["groups"][0]["rules"].as_array().unwrap();
    for asking in panels.chain(rules) {
        let query = asking["expr"].as_str().unwrap();
        let words = query.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        // A histogram adds to its own name.
        let named: Vec<_> = words
            .filter(|word| word.starts_with("torii_") || word.starts_with("process_"))
            .map(|word| word.trim_end_matches("_bucket"))
            .collect();
        assert!(!named.is_empty(), "{query} asks for nothing of ours");
        for name in named {
            assert!(described.contains(name), "{query}: there is no {name}");
        }
    }
}

/// The text of a constant that is in the same file, or in that of the module before its name.
fn constant(named: &str, path: &Path, sources: &[(PathBuf, String)]) -> String {
    let mut parts = named.rsplit("::");
    let name = parts.next().unwrap_or_default();
    let module = parts.next();
    let found = sources.iter().find_map(|(file, text)| {
        let here = match module {
            None => file == path,
            Some(module) => file.file_stem().is_some_and(|stem| stem == module),
        };
        let (_, rest) = text.split_once(&format!("const {name}: &str = \""))?;
        here.then(|| rest.split('"').next().unwrap_or_default().to_owned())
    });
    found.unwrap_or_else(|| {
        panic!(
            "{}: {named} is no constant that this test finds",
            path.display()
        )
    })
}

fn read(folder: &Path, sources: &mut Vec<(PathBuf, String)>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read(&path, sources);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            sources.push((path, text));
        }
    }
}
