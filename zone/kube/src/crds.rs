//! Definitions of our kinds for the API server, made from the registry.
//!
//! Their schemas name what the API server has to know and preserve the rest. Rules are for the webhook and the door: a
//! schema that becomes stricter makes objects that break it undeletable (kubernetes §D).

mod instance;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Config, GlobalSecret, Secret};
use torii_resource::registry::KINDS;
use torii_resource::{Kind as _, Scope};

/// API group of every kind of ours.
pub const GROUP: &str = "kuma.io";
/// Version of that group; it has no other.
pub const VERSION: &str = "v1alpha1";

/// The definitions of all kinds that are objects of their own in a cluster, in order of their names.
pub fn definitions() -> Vec<Value> {
    let mut definitions: Vec<_> = kinds().map(definition).collect();
    definitions.push(instance::definition());
    definitions.sort_by(|a, b| {
        a["metadata"]["name"]
            .as_str()
            .cmp(&b["metadata"]["name"].as_str())
    });
    definitions
}

/// The kinds of the registry that are objects of their own in a cluster: all but those that are Secrets and ConfigMaps there.
pub fn kinds() -> impl Iterator<Item = &'static Descriptor> {
    let core = [
        Secret::DESCRIPTOR.name,
        GlobalSecret::DESCRIPTOR.name,
        Config::DESCRIPTOR.name,
    ];
    KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(move |kind| !core.contains(&kind.name))
}

/// The name under which the API server has the objects of a kind: that of REST without its dashes (kubernetes §4.1).
pub fn plural(kind: &Descriptor) -> String {
    kind.plural.replace('-', "")
}

/// All definitions as one text of YAML.
pub fn documents() -> String {
    let mut text = String::new();
    for definition in definitions() {
        text.push_str("---\n");
        // JSON is YAML too: an error of the writer costs only looks.
        text.push_str(
            &serde_saphyr::to_string(&definition).unwrap_or_else(|_| format!("{definition}\n")),
        );
    }
    text
}

fn definition(kind: &Descriptor) -> Value {
    let scope = if kind.namespaced {
        "Namespaced"
    } else {
        "Cluster"
    };
    let mut properties = json!({
        "spec": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
        "status": status(),
    });
    let mut columns = Vec::new();
    let mut selectable = Vec::new();
    if kind.scope == Scope::Mesh && kind.is_carried() {
        columns.push(column("Mesh", "string", r".metadata.labels.kuma\.io/mesh"));
    } else if kind.scope == Scope::Mesh {
        // What a schema does not name is pruned, without a word to most clients.
        properties["mesh"] = json!({ "type": "string", "description": "The mesh that it is in; `default` when absent." });
        columns.push(column("Mesh", "string", ".mesh"));
        selectable.push(json!({ "jsonPath": ".mesh" }));
    }
    columns.push(column(
        "Accepted",
        "string",
        &condition("Accepted", "status"),
    ));
    if !kind.is_carried() {
        columns.push(column("Served", "string", ".status.served"));
        columns.push(column("Reason", "string", &condition("Served", "reason")));
    }
    columns.push(column("Age", "date", ".metadata.creationTimestamp"));
    let mut version = json!({
        "name": VERSION,
        "served": true,
        "storage": true,
        "schema": { "openAPIV3Schema": {
            "type": "object",
            "description": format!("A {} of Torii's and Kuma's control planes.", kind.name),
            "properties": properties,
        } },
        "subresources": { "status": {} },
        "additionalPrinterColumns": columns,
    });
    if !selectable.is_empty() {
        version["selectableFields"] = Value::from(selectable);
    }
    resource(kind.name, &plural(kind), kind.short_names, scope, version)
}

/// The definition of a kind with one version.
fn resource(kind: &str, plural: &str, short_names: &[&str], scope: &str, version: Value) -> Value {
    let mut names = json!({
        "kind": kind,
        "listKind": format!("{kind}List"),
        "plural": plural,
        "singular": kind.to_lowercase(),
        "categories": ["kuma"],
    });
    // Some are what REST's names with dashes are without them.
    let short_names: Vec<_> = short_names.iter().filter(|name| **name != plural).collect();
    if !short_names.is_empty() {
        names["shortNames"] = json!(short_names);
    }
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{plural}.{GROUP}") },
        "spec": { "group": GROUP, "names": names, "scope": scope, "versions": [version] },
    })
}

/// Schema of the status that we write on an object. Kuma's newer kinds have more there.
fn status() -> Value {
    json!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": {
            "conditions": conditions(),
            "revision": {
                "type": "integer",
                "format": "int64",
                "description": "Revision at which the control plane has this object.",
            },
            "served": {
                "type": "string",
                "description": "Proxies that serve it, of those that should, e.g. `2/3`.",
            },
        },
    })
}

/// A list of conditions as all of Kubernetes has them, merged by their types.
fn conditions() -> Value {
    json!({
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "required": ["lastTransitionTime", "message", "reason", "status", "type"],
            "properties": {
                "lastTransitionTime": { "type": "string", "format": "date-time" },
                "message": { "type": "string", "maxLength": 32768 },
                "observedGeneration": { "type": "integer", "format": "int64", "minimum": 0 },
                "reason": { "type": "string", "minLength": 1, "maxLength": 1024 },
                "status": { "type": "string", "enum": ["True", "False", "Unknown"] },
                "type": { "type": "string", "maxLength": 316 },
            },
        },
    })
}

fn column(name: &str, r#type: &str, path: &str) -> Value {
    json!({ "name": name, "type": r#type, "jsonPath": path })
}

fn condition(r#type: &str, field: &str) -> String {
    format!(r#".status.conditions[?(@.type=="{type}")].{field}"#)
}
