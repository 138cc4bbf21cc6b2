//! Durations in the specs of carried kinds, known by the names of their fields. Torii does not read them, so the writer would hear from
//! nobody that one is wrong.

use serde_json::{Map, Value};

use crate::duration;
use crate::format::path::Path;
use crate::violation::Violations;

/// Last words in the names of durations.
const ENDINGS: [&str; 7] = [
    "duration", "expiry", "interval", "jitter", "time", "timeout", "ttl",
];
/// Last words in the names of objects whose keys anybody may choose.
const FREE: [&str; 5] = ["body", "config", "labels", "tags", "value"];

/// Adds a violation for each duration that is none.
pub(super) fn check(spec: &Map<String, Value>, violations: &mut Violations) {
    let mut path = Path::default();
    path.field("spec");
    check_fields("spec", spec, &mut path, violations);
}

fn check_fields(above: &str, fields: &Map<String, Value>, path: &mut Path, found: &mut Violations) {
    for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        let here = path.field(name);
        if is_duration(above, name) {
            let text = value.as_str().ok_or("write it with a unit");
            if let Err(why) = text.and_then(duration::nanoseconds) {
                let reason = format!("must be a duration such as 5s or 1h30m: {why}");
                found.add(path.as_str(), reason);
            }
        } else if !ends_with_any(name, &FREE) {
            check_below(name, value, path, found);
        }
        path.back(here);
    }
}

fn check_below(name: &str, value: &Value, path: &mut Path, found: &mut Violations) {
    match value {
        Value::Object(fields) => check_fields(name, fields, path, found),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                let here = path.index(index);
                check_below(name, item, path, found);
                path.back(here);
            }
        }
        _ => {}
    }
}

fn is_duration(above: &str, name: &str) -> bool {
    ends_with_any(name, &ENDINGS) || (above, name) == ("delay", "value")
}

fn ends_with_any(name: &str, endings: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    endings.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::test_util::kuma;

    #[test]
    fn a_duration_has_a_unit_and_a_tag_is_none() {
        let policy = |target: &str, conf: &str| {
            kuma(&format!(
                "type: MeshTimeout\nname: t\nspec: {{to: [{{targetRef: {target}, default: {conf}}}]}}"
            ))
        };
        let tagged = "{kind: MeshSubset, tags: {timeout: long}}";
        assert!(policy(tagged, "{idleTimeout: 1m30s, http: {requestTimeout: null}}").is_empty());
        assert_eq!(
            policy("{kind: Mesh}", "{http: {requestTimeout: 30}}"),
            [
                "spec.to[0].default.http.requestTimeout: must be a duration such as 5s or 1h30m: write it with a unit"
            ]
        );
    }

    /// Counts the durations below a schema, and holds the names of its fields against what they are.
    fn durations(above: &str, schema: &Value) -> usize {
        let schema = schema.get("items").unwrap_or(schema);
        let is_open = schema["x-kubernetes-preserve-unknown-fields"] == true;
        if is_open || schema["additionalProperties"].is_object() {
            assert!(ends_with_any(above, &FREE), "{above} has any keys");
        }
        let fields = schema["properties"].as_object().into_iter().flatten();
        let counts = fields.map(|(name, field)| {
            if !is_duration(above, name) {
                return durations(name, field);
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
    fn nothing_else_in_kumas_schemas_is_called_as_a_duration() {
        let Some(shared) = torii_testing::shared() else {
            return;
        };
        let files = std::fs::read_dir(shared.join("schemas/2.14.3")).unwrap();
        let files = files.map(|file| file.unwrap().path());
        let schemas = files.filter(|file| file.extension().is_some_and(|end| end == "yaml"));
        let counts = schemas.map(|file| {
            let text = std::fs::read_to_string(file).unwrap();
            let schema: Value = serde_saphyr::from_str(&text).unwrap();
            durations("spec", &schema["properties"]["spec"])
        });
        assert!(counts.sum::<usize>() > 40);
    }
}
