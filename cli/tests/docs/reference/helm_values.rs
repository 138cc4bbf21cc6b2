//! Generates `helm-values.md` from the chart's `values.schema.json` and `values.yaml`.

use std::fs;

use serde_json::Value;

use torii_testing::reference_page::{check, code, escape, root, table};

const INTRODUCTION: &str = "\
# Helm values

This page lists the values of the chart in `deploy/helm/torii`. Helm rejects unknown keys and wrong types. To use the chart,
see [Install on Kubernetes](../install/kubernetes.md).

## General";

const COLUMNS: [&str; 4] = ["Value", "Type", "Default", "Description"];

#[test]
fn page_is_up_to_date() {
    let read = |name| fs::read_to_string(root().join("deploy/helm/torii").join(name)).unwrap();
    let schema: Value = serde_json::from_str(&read("values.schema.json")).unwrap();
    let defaults: Value = serde_saphyr::from_str(&read("values.yaml")).unwrap();
    let mut general = Vec::new();
    let mut sections = Vec::new();
    for (name, schema) in schema["properties"].as_object().unwrap() {
        let rows = rows(name, schema, defaults.get(name));
        if schema.get("properties").is_some() {
            sections.push(format!("## {name}\n\n{}", description(schema)));
            sections.push(table(COLUMNS, rows));
        } else {
            general.extend(rows);
        }
    }
    let mut blocks = vec![INTRODUCTION.to_owned(), table(COLUMNS, general)];
    blocks.extend(sections);
    check("helm-values.md", &blocks);
}

/// Returns a row for each leaf value at or below `path`.
fn rows(path: &str, schema: &Value, default: Option<&Value>) -> Vec<[String; 4]> {
    if let Some(properties) = schema["properties"].as_object() {
        let children = properties.iter().flat_map(|(name, schema)| {
            let default = default.and_then(|default| default.get(name));
            rows(&format!("{path}.{name}"), schema, default)
        });
        return children.collect();
    }
    let value_type = match schema.get("enum") {
        Some(values) => code(strings(values)),
        None => strings(&schema["type"]).join(" or "),
    };
    let default = code(default.map(Value::to_string));
    vec![[code([path]), value_type, default, description(schema)]]
}

fn description(schema: &Value) -> String {
    escape(schema["description"].as_str().unwrap())
}

/// Converts a value, or each element of an array, to an unquoted string.
fn strings(value: &Value) -> Vec<String> {
    match value {
        Value::Array(values) => values.iter().flat_map(strings).collect(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}
