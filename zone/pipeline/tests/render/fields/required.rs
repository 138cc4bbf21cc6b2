//! Tests that the fields which the reference calls required are required.

use std::collections::BTreeSet;

use serde_json::Value;

use torii_resource::{registry, schema};

use super::fixture;
use super::zone::admit;

/// Removes the field from the first object at its path. Returns `None` if there is no such object.
fn remove(document: &mut Value, path: &str) -> Option<()> {
    let (parent, name) = path.rsplit_once('.').unwrap_or(("", path));
    let steps = parent
        .split_terminator('.')
        .map(|step| format!("/{}", step.replace("[]", "/0")));
    let parent = document.pointer_mut(&steps.collect::<String>())?;
    parent.as_object_mut()?.remove(name);
    Some(())
}

#[test]
fn resource_without_required_field_is_rejected() {
    let mut tried = BTreeSet::new();
    let mut accepted = BTreeSet::new();
    for case in fixture::cases() {
        let kind = registry::by_name(case.kind()).unwrap();
        let mut fields = schema::fields(&schema::universal(kind));
        fields.retain(|field| field.is_required && !["type", "name"].contains(&&*field.path));
        for variant in case.variants.iter().filter(|one| admit(one).is_ok()) {
            for field in &fields {
                let name = format!("{} {}", case.kind(), field.path);
                let mut edited = variant.clone();
                if remove(&mut edited, &field.path).is_some() {
                    if admit(&edited).is_ok() {
                        accepted.insert(name.clone());
                    }
                    tried.insert(name);
                }
            }
        }
    }
    assert!(tried.len() > 400, "tried only {} fields", tried.len());
    // Kuma documents this kind without a spec, so the parser reads a missing one as empty.
    assert!(accepted.remove("MeshOpenTelemetryBackend spec"));
    assert!(accepted.is_empty(), "not required: {accepted:#?}");
}
