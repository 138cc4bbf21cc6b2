//! Compares the control plane's defaults and rules for Gateway API with those of the real CRDs. The cases have
//! no invalid regular expression, which only the control plane rejects.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use torii_resource::format::{self, ReadOptions};
use torii_resource::{Mode, admit, gateway_api};

use crate::fixture::Fixture;

/// Specs by kind, for the fields and rules that the conformance suite's manifests do not reach.
const CASES: &str = include_str!("gateway_crds.yaml");

#[test]
#[ignore = "needs Kubernetes, Go"]
fn control_plane_stores_and_rejects_what_the_api_server_does() {
    let fixture = Fixture::new(70);
    fixture.install_gateway_api("v1.7.1");

    let mut specs = conformance_specs();
    let cases: BTreeMap<String, Vec<Value>> = serde_saphyr::from_str(CASES).unwrap();
    for (kind, cases) in cases {
        // The first case of each kind has every field.
        let changed = mutations(&cases[0]);
        specs.extend(
            cases
                .into_iter()
                .chain(changed)
                .map(|case| (kind.clone(), case)),
        );
    }
    let objects: Vec<Value> = specs.iter().enumerate()
        .map(|(number, (kind, spec))| {
            let metadata = json!({"name": format!("case-{number}")});
            json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
        })
        .collect();
    let expected = on_api_server(&fixture, &objects);
    let mut differences = Vec::new();
    for object in &objects {
        let theirs = expected.get(object["metadata"]["name"].as_str().unwrap());
        let ours = on_control_plane(object);
        if ours.as_ref().ok() != theirs {
            differences.push(format!(
                "{object}\n  Torii: {ours:?}\n  API server: {theirs:?}"
            ));
        }
    }
    let accepted = expected.len();
    let rejected = objects.len() - expected.len();
    println!("{accepted} objects were accepted, and {rejected} rejected");
    assert!(accepted > 300 && rejected > 300);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn download_suite() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut command = Command::new(root.join("chaos/kubernetes/install-gateway-api"));
    let output = command.arg("source").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().into()
}

/// Returns the kinds and specs in the suite's manifests.
fn conformance_specs() -> Vec<(String, Value)> {
    let source = download_suite();
    let files = ["base", "tests"].map(|dir| std::fs::read_dir(source.join(dir)).unwrap());
    let mut specs = Vec::new();
    for file in files.into_iter().flatten().map(|file| file.unwrap().path()) {
        if file.extension().is_none_or(|extension| extension != "yaml") {
            continue;
        }
        let text = std::fs::read_to_string(&file).unwrap();
        for (_, object) in format::parse_values(&text, file.to_str().unwrap()).unwrap() {
            let kind = object["kind"].as_str().unwrap_or_default();
            if gateway_api::KINDS.contains(&kind) {
                specs.push((kind.to_owned(), object["spec"].clone()));
            }
        }
    }
    specs
}

/// Returns the values that differ from `value` in one place.
fn mutations(value: &Value) -> Vec<Value> {
    match value {
        Value::Object(fields) => {
            let changed = fields.iter().flat_map(|(name, field)| {
                let replacements = mutations(field).into_iter().map(Some).chain([None]);
                replacements.map(move |replacement| {
                    let mut fields = fields.clone();
                    match replacement {
                        Some(field) => fields.insert(name.clone(), field),
                        None => fields.remove(name),
                    };
                    Value::Object(fields)
                })
            });
            changed.collect()
        }
        Value::Array(items) => {
            let changed = items.iter().enumerate().flat_map(|(index, item)| {
                mutations(item).into_iter().map(move |item| {
                    let mut items = items.clone();
                    items[index] = item;
                    Value::Array(items)
                })
            });
            let repeated = [0, 2, 17].map(|count| vec![items[0].clone(); count].into());
            changed.chain(repeated).collect()
        }
        Value::String(_) => vec![json!(""), json!("Not valid"), json!("a".repeat(254))],
        Value::Number(_) => vec![json!(-1), json!(0), json!(65_536), json!("1")],
        _ => vec![json!("true")],
    }
}

/// Returns the defaulted specs of the objects that the API server accepts, by name.
fn on_api_server(fixture: &Fixture, objects: &[Value]) -> BTreeMap<String, Value> {
    // Not a List, which kubectl would validate itself and reject as a whole.
    let lines: Vec<String> = objects.iter().map(Value::to_string).collect();
    std::fs::write(fixture.path("cases.json"), lines.join("\n")).unwrap();
    let template = r#"jsonpath={.metadata.name}{"\t"}{.spec}{"\n"}"#;
    // kubectl goes on after a rejection, and prints the errors last.
    let create = format!("create --dry-run=server -f cases.json -o {template}");
    let output = fixture.kubectl(&create, "").unwrap_err();
    let accepted = output.lines().filter(|line| line.starts_with("case-"));
    let accepted = accepted.filter_map(|line| line.split_once('\t'));
    accepted
        .map(|(name, spec)| (name.to_owned(), serde_json::from_str(spec).unwrap()))
        .collect()
}

fn on_control_plane(object: &Value) -> Result<Value, String> {
    let text = object.to_string();
    let document = format::from_json(text.as_bytes(), "case", &ReadOptions::default())
        .map_err(|error| error.to_string())?;
    let admitted =
        admit(&document.resource, None, &Mode::Global).map_err(|error| error.to_string())?;
    Ok(serde_json::from_slice(&admitted.spec).unwrap())
}
