//! `torii api-resources`: lists the resource kinds, or the fields of one kind.

use clap::Args;
use torii_client::context::ConnectionFlags;
use torii_resource::schema::{self, Field};
use torii_resource::{Descriptor, KindEntry, Scope, registry};

use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::wrap::{INDENT, wrap};
use crate::output::{Terminal, error, print};

use super::{kind_arg, kind_list};

const EXAMPLES: &str = "\
Examples:
  torii api-resources                               list the kinds for Gateways, and any others that are in use
  torii api-resources gateway                       describe every field of a kind
  torii explain httproute.spec.rules                describe the fields below a path, as with kubectl
  torii api-resources --json-schema > torii.json    write a schema for editors

A control plane is needed only to find the kinds that are in use. A kind that is not listed still works in every command.
Torii stores and syncs kinds whose effect is `none`, but its proxies ignore them.
In a field path, [] stands for each element of a list and * for each value of a map. On Kubernetes, the fields are under `spec`.";

/// List the resource kinds, or show the fields of one
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ApiResources {
    /// Kind whose fields to show, optionally followed by a field path [default: list the kinds]
    #[arg(value_name = "KIND[.FIELD]")]
    kind: Option<String>,
    /// Print a JSON Schema of all kinds, with which an editor completes and checks YAML files
    #[arg(long, conflicts_with = "kind")]
    json_schema: bool,
    /// Also list the unused kinds of Kuma, its secrets, and the kinds that only Torii writes
    #[arg(long, conflicts_with_all = ["kind", "json_schema"])]
    all: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ApiResources {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        print(&match &self.kind {
            Some(path) => render_fields(path)?,
            None if self.json_schema => format!("{:#}\n", schema::for_editors()),
            None if self.all => render_kinds(&kind_list::listed(true, &[])),
            None => {
                let used = kind_list::in_use(&self.connection, terminal)
                    .await
                    .unwrap_or_else(|cause| {
                        let text = format!(
                            "failed to find the kinds in use (--all lists every kind): {cause}"
                        );
                        error::warn(&text, terminal);
                        Vec::new()
                    });
                render_kinds(&kind_list::listed(false, &used))
            }
        })?;
        Ok(Exit::Success)
    }
}

fn render_kinds(kinds: &[&Descriptor]) -> String {
    let headers = [
        "NAME",
        "SHORT NAMES",
        "KIND",
        "SCOPE",
        "WRITTEN ON",
        "EFFECT",
    ];
    let mut table = TextTable::new(&headers, false);
    for kind in kinds {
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
        let effect = if registry::by_name(kind.name).is_some_and(KindEntry::is_stored_only) {
            "none"
        } else {
            "applied"
        };
        let plural = kind_arg::plural(kind);
        let short = kind.short_names.join(",");
        table.plain_row([&plural, &short, kind.name, scope, written_on, effect]);
    }
    table.render()
}

/// Describes the field at `KIND.FIELD.FIELD` and all fields below it.
fn render_fields(argument: &str) -> Result<String, Failure> {
    let mut names = argument.split('.');
    let kind = kind_arg::find(names.next().unwrap_or_default())?;
    let root = registry::by_name(kind.name)
        .map(schema::document)
        .unwrap_or_default();
    let mut fields = schema::fields(&root);
    let mut selected: Option<Field> = None;
    for name in names.filter(|name| *name != "*") {
        let name = name.trim_end_matches("[]");
        let children = children(&fields);
        let Some(field) = children.iter().find(|field| split(field).1 == name) else {
            let valid: Vec<_> = children.iter().map(|field| split(field).1).collect();
            let (prefix, valid) = match (children.first(), selected) {
                (Some(first), _) => (split(first).0.to_owned(), valid.join(", ")),
                (None, leaf) => {
                    let prefix = leaf.map(|leaf| format!("{}.", leaf.path));
                    (prefix.unwrap_or_default(), "none".to_owned())
                }
            };
            return Err(Failure::Usage(format!(
                "{} has no field {prefix}{name}; valid fields there: {valid}",
                kind.name
            )));
        };
        let field = Field::clone(field);
        fields.retain(|other| other.is_below(&field.path));
        selected = Some(field);
    }
    let mut text = String::new();
    if let (None, Some(description)) = (&selected, root["description"].as_str()) {
        add_entry(kind.name, description, &mut text);
    }
    for field in selected.iter().chain(&fields) {
        let required = if field.is_required { ", required" } else { "" };
        let heading = format!("{} ({}{required})", field.path, field.type_name);
        add_entry(&heading, &field.description, &mut text);
    }
    Ok(text)
}

/// Returns the fields that are not below another one in the list.
fn children(fields: &[Field]) -> Vec<&Field> {
    let mut children: Vec<_> = fields.iter().collect();
    children.dedup_by(|field, previous| field.is_below(&previous.path));
    children
}

/// Splits the path of a field before its name.
fn split(field: &Field) -> (&str, &str) {
    let start = field.path.rfind('.').map_or(0, |dot| dot + 1);
    field.path.split_at(start)
}

fn add_entry(heading: &str, description: &str, text: &mut String) {
    text.push_str(heading);
    text.push('\n');
    wrap(description, [INDENT; 2], text);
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
        let table = render_kinds(&kind_list::listed(true, &[]));
        for row in [
            "dataplanes dp Dataplane mesh zone applied",
            "gateways gtw Gateway namespace global,zone applied",
            "meshtimeouts mt MeshTimeout mesh global,zone applied",
            "meshtrusts mtrust MeshTrust mesh global,zone none",
        ] {
            assert!(has_row(&table, row), "{row}: {table}");
        }
    }

    #[test]
    fn fields_show_types_at_and_below_path() {
        for (path, row) in [
            ("meshgateway", "conf.listeners[].port (integer, required)"),
            (
                "meshgateways.conf.listeners",
                "conf.listeners (list of object, required)",
            ),
            (
                "meshgateway.conf.listeners[].tags",
                "conf.listeners[].tags (map of string)",
            ),
            (
                "dp.networking.gateway",
                "networking.gateway.type (DELEGATED | BUILTIN)",
            ),
            ("timeout", "conf.connectTimeout (duration)"),
            ("secret", "data (Base64 string)"),
            ("meshtimeout.spec", "spec.targetRef (object)"),
            ("httproute.metadata", "metadata.name (string, required)"),
            (
                "trafficroute.conf.http.match.headers.*.exact",
                "conf.http[].match.headers.*.exact (string)",
            ),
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
    fn field_is_followed_by_its_description() {
        assert_eq!(
            render_fields("timeout.conf.connectTimeout").unwrap(),
            "conf.connectTimeout (duration)\n    Time to establish a connection to an endpoint. Defaults to 2s.\n"
        );
    }

    #[test]
    fn unknown_field_error_lists_valid_fields() {
        let error = render_fields("meshgateway.conf.listener").unwrap_err();
        let expected = "MeshGateway has no field conf.listener; valid fields there: listeners";
        assert_eq!(error.to_string(), expected);
    }
}
