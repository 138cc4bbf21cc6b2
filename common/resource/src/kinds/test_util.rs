//! For tests: the rules of a kind on a YAML document.

use crate::format::universal;
use crate::kind::{AdmissionContext, Mode};
use crate::violation::Violation;

/// Violations of Kuma's rules as `field: reason`.
pub(super) fn kuma(yaml: &str) -> Vec<String> {
    run(yaml, false)
}

/// Violations of what only REST and CLI refuse, as `field: reason`.
pub(super) fn strict(yaml: &str) -> Vec<String> {
    run(yaml, true)
}

/// Fields of Kuma's rules alone.
pub(super) fn kuma_fields(yaml: &str) -> Vec<String> {
    fields(&kuma(yaml))
}

/// Fields of the strict rules alone.
pub(super) fn strict_fields(yaml: &str) -> Vec<String> {
    fields(&strict(yaml))
}

fn fields(violations: &[String]) -> Vec<String> {
    violations
        .iter()
        .filter_map(|text| text.split_once(": "))
        .map(|(field, _)| field.to_owned())
        .collect()
}

/// Fields that the writer is told about although they are accepted.
pub(super) fn warned_fields(yaml: &str) -> Vec<String> {
    let documents = universal::parse(yaml, "test.yaml").unwrap();
    let resource = &documents.first().unwrap().resource;
    let warnings = resource.kind.warnings(&resource.spec).unwrap();
    warnings.into_iter().map(|warning| warning.field).collect()
}

fn run(yaml: &str, strict: bool) -> Vec<String> {
    let documents = universal::parse(yaml, "test.yaml").unwrap();
    let resource = &documents.first().unwrap().resource;
    let context = AdmissionContext {
        mode: &Mode::Global,
        mesh: &resource.key.mesh,
        name: &resource.key.name,
        create: true,
    };
    let judged = resource.kind.judge(&resource.spec, &context).unwrap();
    let found = if strict {
        judged.strict
    } else {
        judged.violations
    };
    found
        .into_iter()
        .map(|Violation { field, reason }| format!("{field}: {reason}"))
        .collect()
}
