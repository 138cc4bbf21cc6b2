//! `torii api-resources`: lists the resource kinds, or the fields of one kind.

use clap::Args;
use serde_json::Value;
use torii_resource::{Scope, registry, schema};

use crate::error::{Exit, Failure};
use crate::output::print;
use crate::output::table::TextTable;

use super::kind_arg;

const EXAMPLES: &str = "\
Examples:
  torii api-resources                               list all kinds
  torii api-resources meshgateway                   show every field of a kind
  torii explain meshgatewayroute.conf.http.rules    show the fields below a path, as with kubectl

No control plane is needed. Torii stores and syncs kinds whose effect is `none`, but its proxies ignore them.
In a field path, [] stands for each element of a list. On Kubernetes, the fields are under `spec`.";

/// List the resource kinds, or show the fields of one
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ApiResources {
    /// Kind whose fields to show, optionally followed by a field path [default: list all kinds]
    #[arg(value_name = "KIND[.FIELD]")]
    kind: Option<String>,
}

impl ApiResources {
    pub(crate) fn run(self) -> Result<Exit, Failure> {
        print(&match &self.kind {
            Some(path) => render_fields(path)?,
            None => render_kinds(),
        })?;
        Ok(Exit::Success)
    }
}

fn render_kinds() -> String {
    let headers = [
        "NAME",
        "SHORT NAMES",
        "KIND",
        "SCOPE",
        "WRITTEN ON",
        "EFFECT",
    ];
    let mut table = TextTable::new(&headers, false);
    for kind in kind_arg::readable() {
        let scope = match kind.scope {
            Scope::Mesh => "mesh",
            Scope::Global if kind_arg::has_namespace(kind) => "namespace",
            Scope::Global => "global",
        };
        let written_on = match (kind.sync.provided_by_global, kind.sync.provided_by_zone) {
            (true, true) => "global,zone",
            (true, false) => "global",
            (false, _) => "zone",
        };
        let effect = if kind.is_json() && !registry::is_torii_only(kind.name) {
            "none"
        } else {
            "applied"
        };
        let (plural, short) = (kind_arg::plural(kind), kind.short_names.join(","));
        table.plain_row([&plural, &short, kind.name, scope, written_on, effect]);
    }
    table.render()
}

/// Renders the field at `KIND.FIELD.FIELD` and all fields below it.
fn render_fields(argument: &str) -> Result<String, Failure> {
    let mut names = argument.split('.');
    let kind = kind_arg::find(names.next().unwrap_or_default())?;
    let root = registry::by_name(kind.name).map(schema::universal);
    let root = root.unwrap_or_default();
    let (mut schema, mut path) = (&root, String::new());
    let mut prefix = String::new();
    for name in names.map(|name| name.trim_end_matches("[]")) {
        let found = fields(schema).find(|(field, _)| *field == name);
        let Some((_, field)) = found else {
            let valid: Vec<_> = fields(schema).map(|(field, _)| field).collect();
            return Err(Failure::Usage(format!(
                "{} has no field {prefix}{name}; valid fields there: {}",
                kind.name,
                if valid.is_empty() {
                    "none".to_owned()
                } else {
                    valid.join(", ")
                },
            )));
        };
        path = format!("{prefix}{name}");
        (schema, prefix) = (field, child_prefix(&path, field));
    }
    let mut table = TextTable::new(&["FIELD", "TYPE"], false);
    add_rows(&mut table, &path, schema);
    Ok(table.render())
}

/// Adds the field at `path`, which is empty for the resource itself, and the fields below it.
fn add_rows(table: &mut TextTable, path: &str, schema: &Value) {
    let mut prefix = String::new();
    if !path.is_empty() {
        table.plain_row([path, &type_name(schema)]);
        prefix = child_prefix(path, schema);
    }
    for (name, field) in fields(schema) {
        add_rows(table, &format!("{prefix}{name}"), field);
    }
}

fn child_prefix(path: &str, schema: &Value) -> String {
    let list = if schema["items"].is_object() {
        "[]"
    } else {
        ""
    };
    format!("{path}{list}.")
}

/// Returns the writable fields of an object, or of the elements of a list.
fn fields(schema: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let object = schema.get("items").unwrap_or(schema);
    let all = object["properties"].as_object().into_iter().flatten();
    all.filter(|(_, field)| field["readOnly"] != true)
        .map(|(name, field)| (name.as_str(), field))
}

/// Describes a JSON Schema from [`schema::universal`]. Where it allows several types, the first is
/// the usual one.
fn type_name(schema: &Value) -> String {
    let schema = schema["anyOf"].get(0).unwrap_or(schema);
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().filter_map(Value::as_str).collect();
        return values.join(" | ");
    }
    match schema["type"]
        .get(0)
        .unwrap_or_else(|| &schema["type"])
        .as_str()
    {
        Some("array") => format!("list of {}", type_name(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_name(&schema["additionalProperties"]))
        }
        Some("string") if schema["format"] == "byte" => "Base64 string".to_owned(),
        Some("string") if schema["pattern"].is_string() => "duration".to_owned(),
        name => name.unwrap_or("any").to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_row(table: &str, row: &str) -> bool {
        table
            .lines()
            .any(|line| line.split_whitespace().eq(row.split(' ')))
    }

    #[test]
    fn kinds_show_where_they_are_written_and_whether_they_have_effect() {
        let table = render_kinds();
        for row in [
            "dataplanes dp Dataplane mesh zone applied",
            "gateways gtw Gateway namespace global,zone applied",
            "meshtimeouts mt MeshTimeout mesh global,zone none",
        ] {
            assert!(has_row(&table, row), "{row}: {table}");
        }
    }

    #[test]
    fn fields_show_types_at_and_below_path() {
        for (path, row) in [
            ("meshgateway", "conf.listeners[].port integer"),
            (
                "meshgateways.conf.listeners",
                "conf.listeners list of object",
            ),
            (
                "meshgateway.conf.listeners[].tags",
                "conf.listeners[].tags map of string",
            ),
            (
                "dp.networking.gateway",
                "networking.gateway.type DELEGATED | BUILTIN",
            ),
            ("timeout", "conf.connectTimeout duration"),
            ("secret", "data Base64 string"),
            ("meshtimeout.spec", "spec.targetRef object"),
        ] {
            let table = render_fields(path).unwrap();
            assert!(has_row(&table, row), "{row}: {table}");
        }
        assert!(
            !render_fields("meshgateway.conf")
                .unwrap()
                .contains("selectors")
        );
    }

    #[test]
    fn unknown_field_error_lists_valid_fields() {
        let error = render_fields("meshgateway.conf.listener").unwrap_err();
        let expected = "MeshGateway has no field conf.listener; valid fields there: listeners";
        assert_eq!(error.to_string(), expected);
    }
}
