//! Test helpers that validate a YAML document.

use crate::format::universal;
use crate::kind::{AdmissionContext, Mode};
use crate::violation::Violation;

/// Returns the violations of Kuma's rules as `field: reason`.
pub(super) fn kuma_violations(yaml: &str) -> Vec<String> {
    validate(yaml, false)
}

/// Returns the strict violations as `field: reason`.
pub(super) fn strict_violations(yaml: &str) -> Vec<String> {
    validate(yaml, true)
}

/// Returns the fields that violate Kuma's rules.
pub(super) fn kuma_fields(yaml: &str) -> Vec<String> {
    fields(&kuma_violations(yaml))
}

/// Returns the fields that violate the strict rules.
pub(super) fn strict_fields(yaml: &str) -> Vec<String> {
    fields(&strict_violations(yaml))
}

fn fields(violations: &[String]) -> Vec<String> {
    violations
        .iter()
        .filter_map(|text| text.split_once(": "))
        .map(|(field, _)| field.to_owned())
        .collect()
}

/// Returns the fields that have warnings.
pub(super) fn warned_fields(yaml: &str) -> Vec<String> {
    let documents = universal::parse(yaml, "test.yaml").unwrap();
    let resource = &documents.first().unwrap().resource;
    let warnings = resource.kind.warnings(&resource.spec).unwrap();
    warnings.into_iter().map(|warning| warning.field).collect()
}

fn validate(yaml: &str, strict: bool) -> Vec<String> {
    let documents = universal::parse(yaml, "test.yaml").unwrap();
    let resource = &documents.first().unwrap().resource;
    let context = AdmissionContext {
        mode: &Mode::Global,
        mesh: &resource.key.mesh,
        name: &resource.key.name,
        create: true,
    };
    let validated = resource.kind.validate(&resource.spec, &context).unwrap();
    let found = if strict {
        validated.strict_violations
    } else {
        validated.violations
    };
    found
        .into_iter()
        .map(|Violation { field, reason }| format!("{field}: {reason}"))
        .collect()
}
