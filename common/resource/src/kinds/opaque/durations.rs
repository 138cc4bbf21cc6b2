//! Validates the durations in opaque specs, which are recognized by field name. Torii never parses
//! them otherwise, so an invalid value would go unreported.

use serde_json::{Map, Value};

use crate::duration;
use crate::format::path::Path;
use crate::violation::Violations;

/// Name suffixes of duration fields.
const DURATION_SUFFIXES: [&str; 7] = [
    "duration", "expiry", "interval", "jitter", "time", "timeout", "ttl",
];
/// Name suffixes of objects with user-defined keys.
const FREE_FORM_SUFFIXES: [&str; 5] = ["body", "config", "labels", "tags", "value"];

/// Adds a violation for each invalid duration.
pub(super) fn check(spec: &Map<String, Value>, violations: &mut Violations) {
    let mut path = Path::default();
    path.push_field("spec");
    check_fields("spec", spec, &mut path, violations);
}

fn check_fields(
    parent: &str,
    fields: &Map<String, Value>,
    path: &mut Path,
    violations: &mut Violations,
) {
    for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let parent_len = path.push_field(name);
        if is_duration(parent, name) {
            let text = value.as_str().ok_or("a unit is missing");
            if let Err(cause) = text.and_then(duration::parse_nanos) {
                let reason = format!("must be a duration such as 5s or 1h30m: {cause}");
                violations.add(path.as_str(), reason);
            }
        } else if !ends_with_any(name, &FREE_FORM_SUFFIXES) {
            check_value(name, value, path, violations);
        }
        path.truncate(parent_len);
    }
}

fn check_value(name: &str, value: &Value, path: &mut Path, violations: &mut Violations) {
    match value {
        Value::Object(fields) => check_fields(name, fields, path, violations),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                let parent_len = path.push_index(index);
                check_value(name, item, path, violations);
                path.truncate(parent_len);
            }
        }
        _ => {}
    }
}

fn is_duration(parent: &str, name: &str) -> bool {
    ends_with_any(name, &DURATION_SUFFIXES) || (parent, name) == ("delay", "value")
}

fn ends_with_any(name: &str, suffixes: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    suffixes.iter().any(|suffix| name.ends_with(suffix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::test_util::kuma_violations;

    #[test]
    fn duration_requires_unit_and_tags_are_ignored() {
        let policy = |target: &str, conf: &str| {
            kuma_violations(&format!(
                "type: MeshTimeout\nname: t\nspec: {{to: [{{targetRef: {target}, default: {conf}}}]}}"
            ))
        };
        let tagged = "{kind: MeshSubset, tags: {timeout: long}}";
        assert!(policy(tagged, "{idleTimeout: 1m30s, http: {requestTimeout: null}}").is_empty());
        assert_eq!(
            policy("{kind: Mesh}", "{http: {requestTimeout: 30}}"),
            [
                "spec.to[0].default.http.requestTimeout: must be a duration such as 5s or 1h30m: a unit is missing"
            ]
        );
    }

    /// Counts the duration fields in a schema, and asserts that field names match the field types.
    fn count_durations(parent: &str, schema: &Value) -> usize {
        let schema = schema.get("items").unwrap_or(schema);
        let is_open = schema["x-kubernetes-preserve-unknown-fields"] == true;
        if is_open || schema["additionalProperties"].is_object() {
            assert!(
                ends_with_any(parent, &FREE_FORM_SUFFIXES),
                "{parent} has user-defined keys"
            );
        }
        let fields = schema["properties"].as_object().into_iter().flatten();
        let counts = fields.map(|(name, field)| {
            if !is_duration(parent, name) {
                return count_durations(name, field);
            }
            assert!(
                field["type"] == "string" && field["enum"].is_null(),
                "{name}"
            );
            1
        });
        counts.sum()
    }

    #[test]
    #[ignore = "needs Kuma recordings"]
    fn duration_suffixes_match_only_durations_in_kuma_schemas() {
        let shared = torii_testing::shared();
        let files = std::fs::read_dir(shared.join("schemas/2.14.3")).unwrap();
        let files = files.map(|file| file.unwrap().path());
        let schemas = files.filter(|file| file.extension().is_some_and(|end| end == "yaml"));
        let counts = schemas.map(|file| {
            let text = std::fs::read_to_string(file).unwrap();
            let schema: Value = serde_saphyr::from_str(&text).unwrap();
            count_durations("spec", &schema["properties"]["spec"])
        });
        assert!(counts.sum::<usize>() > 40);
    }
}
