//! Checks the interfaces that `CHANGELOG.md` declares stable against their fixtures.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::Path;

use prost_reflect::{DescriptorPool, Kind};
use serde_json::Value;
use torii_global::config::GlobalFlags;
use torii_resource::format::{self, ReadOptions};
use torii_resource::{Mode, admit};
use torii_testing::cli_reference::arguments;
use torii_testing::stable::{assert_kept, fixtures};
use torii_zone::config::ZoneFlags;

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap()
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Returns the items of a list, or a single value as one item.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        _ => std::slice::from_ref(value),
    }
}

/// Adds a line for each type and value that a JSON schema allows. `!` marks a required field.
fn list_schema(path: &str, schema: &Value, lines: &mut BTreeSet<String>) {
    for keyword in ["type", "enum", "const", "$ref"] {
        for value in items(&schema[keyword]) {
            lines.insert(format!("{path} {keyword} {value}"));
        }
    }
    for (name, field) in fields(&schema["properties"]) {
        let is_required = items(&schema["required"]).contains(&Value::from(name.as_str()));
        let mark = if is_required { "!" } else { "" };
        list_schema(&format!("{path}.{name}{mark}"), field, lines);
    }
    for (keyword, suffix) in [
        ("items", "[]"),
        ("additionalProperties", ".*"),
        ("allOf", ""),
        ("anyOf", ""),
        ("oneOf", ""),
    ] {
        for part in items(&schema[keyword]) {
            list_schema(&format!("{path}{suffix}"), part, lines);
        }
    }
}

fn list_operation(name: &str, operation: &Value, lines: &mut BTreeSet<String>) {
    for parameter in items(&operation["parameters"]) {
        if parameter["in"] != "path" {
            let id = parameter
                .get("name")
                .or_else(|| parameter.get("$ref"))
                .unwrap();
            lines.insert(format!("{name} parameter {id}"));
        }
    }
    for (_, body) in fields(&operation["requestBody"]["content"]) {
        list_schema(&format!("{name} request"), &body["schema"], lines);
    }
    for (status, response) in fields(&operation["responses"]) {
        for (_, body) in fields(&response["content"]) {
            list_schema(&format!("{name} {status}"), &body["schema"], lines);
        }
    }
}

#[test]
fn rest_api_and_resources_keep_their_fields() {
    let mut operations = BTreeSet::new();
    let mut schemas = BTreeSet::new();
    for (server, document) in [
        ("global", torii_global::openapi()),
        ("zone", torii_zone::openapi()),
    ] {
        for (path, methods) in fields(&document["paths"]) {
            for (method, operation) in fields(methods) {
                operations.insert(format!("{path} {method} on {server}"));
                list_operation(&format!("{path} {method}"), operation, &mut operations);
            }
        }
        for (id, parameter) in fields(&document["components"]["parameters"]) {
            operations.insert(format!("parameter {id} {}", parameter["name"]));
        }
        for (name, schema) in fields(&document["components"]["schemas"]) {
            list_schema(name, schema, &mut schemas);
        }
    }
    assert_kept("rest-operations", &operations);
    assert_kept("schemas", &schemas);
}

fn admit_on_global(json: &str) -> Result<(), Box<dyn Error>> {
    let document = format::from_json(json.as_bytes(), "fixture", &ReadOptions::default())?;
    admit(&document.resource, None, &Mode::Global).map_err(|violations| violations.to_string())?;
    Ok(())
}

/// Adds the resources under `dir` that a global control plane accepts, as lines of JSON.
fn collect_resources(dir: &Path, lines: &mut BTreeSet<String>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            collect_resources(&path, lines);
        } else if path
            .extension()
            .is_some_and(|extension| extension == "yaml")
        {
            let text = read(&path);
            for (_, object) in format::parse_values(&text, "example").into_iter().flatten() {
                let line = format!("{object}\n");
                if admit_on_global(&line).is_ok() {
                    lines.insert(line);
                }
            }
        }
    }
}

#[test]
fn resources_of_earlier_examples_are_accepted() {
    let record = || {
        let mut lines = BTreeSet::new();
        collect_resources(&Path::new(DEPLOY).join("examples"), &mut lines);
        lines.into_iter().collect::<String>().into_bytes()
    };
    for path in fixtures("resources", "jsonl", record) {
        let text = read(&path);
        assert!(
            text.lines().count() > 50,
            "{} is incomplete",
            path.display()
        );
        for line in text.lines() {
            let result = admit_on_global(line);
            assert!(result.is_ok(), "{line}: {result:?}");
        }
    }
}

#[test]
fn helm_values_keep_their_names_and_types() {
    let text = read(format!("{DEPLOY}/helm/torii/values.schema.json"));
    let schema: Value = serde_json::from_str(&text).unwrap();
    let mut lines = BTreeSet::new();
    list_schema("values", &schema, &mut lines);
    for (name, definition) in fields(&schema["definitions"]) {
        list_schema(name, definition, &mut lines);
    }
    assert_kept("helm-values", &lines);
}

#[test]
fn servers_keep_their_flags_and_variables() {
    let torii = torii_cli::command();
    let mut lines = BTreeSet::new();
    for name in ["run", "global run", "zone run", "dp run"] {
        let mut command = &torii;
        for word in name.split(' ') {
            command = command.find_subcommand(word).unwrap();
        }
        for argument in arguments(command) {
            if let Some(flag) = argument.get_long() {
                lines.insert(format!("{name} --{flag}"));
            }
            if let Some(variable) = argument.get_env() {
                lines.insert(format!("{name} {}", variable.to_str().unwrap()));
            }
        }
    }
    assert_kept("settings", &lines);
}

/// Returns the settings in a configuration file of the package, including those in comments.
fn packaged_settings(server: &str) -> Vec<u8> {
    let text = read(format!("{DEPLOY}/package/{server}.yaml"));
    let mut settings = String::new();
    for line in text.lines() {
        let setting = line.trim_start_matches("# ");
        if setting
            .split_once(": ")
            .is_some_and(|(key, _)| !key.contains(' '))
        {
            settings.push_str(setting);
            settings.push('\n');
        }
    }
    settings.into_bytes()
}

#[test]
fn earlier_configuration_files_are_accepted() {
    for path in fixtures("global-config", "yaml", || packaged_settings("global")) {
        serde_saphyr::from_str::<GlobalFlags>(&read(path)).unwrap();
    }
    for path in fixtures("zone-config", "yaml", || packaged_settings("zone")) {
        serde_saphyr::from_str::<ZoneFlags>(&read(path)).unwrap();
    }
}

fn list_protobuf(pool: &DescriptorPool, lines: &mut BTreeSet<String>) {
    for service in pool.services() {
        for method in service.methods() {
            lines.insert(format!(
                "{} {} {}",
                method.full_name(),
                method.input().full_name(),
                method.output().full_name()
            ));
        }
    }
    for message in pool.all_messages() {
        for field in message.fields() {
            let kind = match field.kind() {
                Kind::Message(target) => target.full_name().to_owned(),
                Kind::Enum(target) => target.full_name().to_owned(),
                scalar => format!("{scalar:?}"),
            };
            let suffix = if field.is_list() { "[]" } else { "" };
            lines.insert(format!(
                "{} {} {kind}{suffix}",
                field.full_name(),
                field.number()
            ));
        }
    }
    for enumeration in pool.all_enums() {
        for value in enumeration.values() {
            lines.insert(format!("{} {}", value.full_name(), value.number()));
        }
    }
}

#[test]
fn grpc_messages_keep_their_numbers_and_types() {
    let status = DescriptorPool::decode(torii_status_proto::FILE_DESCRIPTOR_SET).unwrap();
    let mut lines = BTreeSet::new();
    list_protobuf(torii_proto::descriptor::kuma(), &mut lines);
    list_protobuf(&status, &mut lines);
    lines.retain(|line| line.starts_with("kuma.") || line.starts_with("torii."));
    assert_kept("protobuf", &lines);
}
