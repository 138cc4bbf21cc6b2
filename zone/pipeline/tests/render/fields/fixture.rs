//! Reads `tests/fields`. Its README describes the format.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use torii_resource::Resource;

use super::zone::admit;

/// A resource whose fields are tested.
pub(super) struct Case {
    /// The documents of the resource. The first must be accepted, and the others may be rejected.
    pub(super) variants: Vec<Value>,
    /// The resources of the zone. Of two with the same key, the later one counts.
    pub(super) zone: Vec<Arc<Resource>>,
}

impl Case {
    pub(super) fn kind(&self) -> &str {
        self.variants[0]["type"].as_str().unwrap()
    }
}

#[derive(Deserialize)]
struct File {
    zone: Vec<Value>,
    cases: Vec<Vec<Value>>,
}

/// Fields whose effect the outputs of a zone's pipeline cannot show.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Exception {
    pub(super) kinds: Vec<String>,
    pub(super) fields: Vec<String>,
    /// Source files, each with an expression that reads the fields.
    pub(super) read_by: BTreeMap<String, String>,
    /// What the fields describe, if they ask for no behavior.
    pub(super) describes: String,
}

fn read<T: DeserializeOwned>(name: &str) -> T {
    const CERTIFICATE: &str = include_str!("../../tls/prime256v1.crt");
    const KEY: &str = include_str!("../../tls/prime256v1.key");
    const OTHER_PAIR: &str = concat!(
        include_str!("../../tls/rsa-2048.key"),
        include_str!("../../tls/rsa-2048.crt")
    );
    let path = format!("{}/tests/fields/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
    let mut text = fs::read_to_string(&path).unwrap();
    let pair = format!("{KEY}{CERTIFICATE}");
    for (name, pem) in [
        ("CERTIFICATE", CERTIFICATE),
        ("KEY", KEY),
        ("PAIR", &pair),
        ("OTHER_PAIR", OTHER_PAIR),
    ] {
        text = text
            .replace(&format!("$BASE64_{name}"), &STANDARD.encode(pem))
            .replace(&format!("${name}"), &Value::from(pem).to_string());
    }
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub(super) fn exceptions() -> Vec<Exception> {
    read("exceptions")
}

/// Returns the cases of all files. Each resource of a file's zone is also a case.
pub(super) fn cases() -> Vec<Case> {
    let accepted = |document: &Value| {
        admit(document).unwrap_or_else(|violations| panic!("{document}: {violations}"))
    };
    let mut cases = Vec::new();
    for name in ["kuma", "target_ref", "gateway_api", "edge", "access"] {
        let file: File = read(name);
        let zone: Vec<_> = file.zone.iter().map(accepted).collect();
        let of_zone = file.zone.iter().map(std::slice::from_ref);
        for documents in of_zone.chain(file.cases.iter().map(Vec::as_slice)) {
            let (subject, others) = documents.split_first().unwrap();
            let others = others.iter().map(accepted);
            cases.push(Case {
                variants: variants(subject),
                zone: zone.iter().cloned().chain(others).collect(),
            });
        }
    }
    cases
}

/// Replaces each `{oneOf: [...]}` by its first element, and then one at a time by each other.
fn variants(template: &Value) -> Vec<Value> {
    if let Some(alternatives) = template["oneOf"].as_array() {
        return alternatives.iter().flat_map(variants).collect();
    }
    let children: Vec<_> = match template {
        Value::Object(fields) => fields.values().map(variants).collect(),
        Value::Array(items) => items.iter().map(variants).collect(),
        _ => Vec::new(),
    };
    let with_child = |parent: &mut Value, index: usize, child: &Value| match parent {
        Value::Object(fields) => fields.values_mut().nth(index).unwrap().clone_from(child),
        items => items[index].clone_from(child),
    };
    let mut first = template.clone();
    for (index, child) in children.iter().enumerate() {
        with_child(&mut first, index, &child[0]);
    }
    let mut all = vec![first.clone()];
    for (index, child) in children.iter().enumerate() {
        for other in &child[1..] {
            let mut variant = first.clone();
            with_child(&mut variant, index, other);
            all.push(variant);
        }
    }
    all
}
