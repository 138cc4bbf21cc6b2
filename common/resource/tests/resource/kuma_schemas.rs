//! Compares the schemas of the JSON kinds with those of Kuma 2.14.3.

use serde_json::Value;

use torii_resource::registry;
use torii_resource::schema::{self, SchemaDialect};

#[test]
#[ignore = "needs Kuma recordings"]
fn specs_have_the_fields_and_enum_values_of_kuma() {
    let dir = torii_testing::shared().join("schemas/2.14.3");
    let mut differences = Vec::new();
    // Kuma's files decide what is compared, because Torii also has kinds of its own.
    let files: Vec<_> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension() == Some("yaml".as_ref()))
        .collect();
    assert_eq!(files.len(), 25);
    for file in &files {
        let name = file.file_stem().unwrap().to_str().unwrap();
        let kind = registry::by_name(name).expect(name);
        let text = std::fs::read_to_string(file).unwrap();
        let kuma: Value = serde_saphyr::from_str(&text).unwrap();
        let torii = schema::spec(kind, SchemaDialect::Structural);
        let mut found = Vec::new();
        compare(name, &kuma["properties"]["spec"], &torii, &mut found);
        // Only the first level of these kinds is typed.
        found.retain(|line| !(kind.is_stored_only() && line.ends_with("has no fields")));
        differences.extend(found);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn compare(path: &str, kuma: &Value, torii: &Value, found: &mut Vec<String>) {
    let list = |schema: &Value, name: &str| schema[name].as_array().cloned().unwrap_or_default();
    if torii["type"].is_string() && torii["type"] != kuma["type"] {
        return found.push(format!("{path} is {}, not {}", torii["type"], kuma["type"]));
    }
    if torii["enum"].is_array() {
        let missing = list(kuma, "enum")
            .into_iter()
            .filter(|one| !list(torii, "enum").contains(one));
        found.extend(missing.map(|value| format!("{path} lacks the value {value}")));
    }
    let required = list(torii, "required").into_iter();
    let required = required.filter(|name| !list(kuma, "required").contains(name));
    found.extend(required.map(|name| format!("{path} requires {name}")));
    if kuma["items"].is_object() {
        compare(&format!("{path}[]"), &kuma["items"], &torii["items"], found);
    }
    let fields = kuma["properties"].as_object().filter(|all| !all.is_empty());
    if fields.is_some() && torii["properties"].is_null() {
        return found.push(format!("{path} has no fields"));
    }
    for (name, field) in fields.into_iter().flatten() {
        match torii["properties"].get(name) {
            Some(torii_field) => compare(&format!("{path}.{name}"), field, torii_field, found),
            None => found.push(format!("{path} lacks {name}")),
        }
    }
}
