//! CustomResourceDefinitions, generated from the resource registry.
//!
//! The schemas declare only the fields that the API server needs, and preserve unknown fields.
//! Validation is left to the webhook and the control plane, because tightening a schema makes
//! existing objects that violate it impossible to delete (kubernetes §D).

mod instance;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Config, GlobalSecret, Secret};
use torii_resource::registry::KINDS;
use torii_resource::{Kind as _, Scope};

/// API group of all Torii custom resources.
pub const GROUP: &str = "kuma.io";
/// The only version of the API group.
pub const VERSION: &str = "v1alpha1";

/// Returns all CRDs, sorted by name.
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

/// Returns the registry kinds that have a CRD. The other kinds map to Kubernetes Secrets and
/// ConfigMaps.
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

/// Returns the Kubernetes plural name of a kind, which is its REST plural without dashes
/// (kubernetes §4.1).
pub fn plural(kind: &Descriptor) -> String {
    kind.plural.replace('-', "")
}

/// Returns all CRDs as multi-document YAML.
pub fn to_yaml() -> String {
    let mut yaml = String::new();
    for definition in definitions() {
        yaml.push_str("---\n");
        // JSON is valid YAML, so the fallback only affects formatting.
        yaml.push_str(
            &serde_saphyr::to_string(&definition).unwrap_or_else(|_| format!("{definition}\n")),
        );
    }
    yaml
}

fn definition(kind: &Descriptor) -> Value {
    let scope = if kind.namespaced {
        "Namespaced"
    } else {
        "Cluster"
    };
    let mut properties = json!({
        "spec": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
        "status": status_schema(),
    });
    let mut columns = Vec::new();
    let mut selectable = Vec::new();
    if kind.scope == Scope::Mesh && kind.is_opaque() {
        columns.push(column("Mesh", "string", r".metadata.labels.kuma\.io/mesh"));
    } else if kind.scope == Scope::Mesh {
        // The API server prunes undeclared fields, and most clients show no warning.
        properties["mesh"] = json!({ "type": "string", "description": "Name of the mesh that this resource belongs to. Defaults to `default`." });
        columns.push(column("Mesh", "string", ".mesh"));
        selectable.push(json!({ "jsonPath": ".mesh" }));
    }
    columns.push(column(
        "Accepted",
        "string",
        &condition_path("Accepted", "status"),
    ));
    if !kind.is_opaque() {
        columns.push(column("Served", "string", ".status.served"));
        columns.push(column(
            "Reason",
            "string",
            &condition_path("Served", "reason"),
        ));
    }
    columns.push(column("Age", "date", ".metadata.creationTimestamp"));
    let mut version = json!({
        "name": VERSION,
        "served": true,
        "storage": true,
        "schema": { "openAPIV3Schema": {
            "type": "object",
            "description": format!("{} resource of the Torii control plane, compatible with Kuma.", kind.name),
            "properties": properties,
        } },
        "subresources": { "status": {} },
        "additionalPrinterColumns": columns,
    });
    if !selectable.is_empty() {
        version["selectableFields"] = Value::from(selectable);
    }
    build_crd(kind.name, &plural(kind), kind.short_names, scope, version)
}

/// Builds a CRD with a single version.
fn build_crd(kind: &str, plural: &str, short_names: &[&str], scope: &str, version: Value) -> Value {
    let mut names = json!({
        "kind": kind,
        "listKind": format!("{kind}List"),
        "plural": plural,
        "singular": kind.to_lowercase(),
        "categories": ["kuma"],
    });
    // Skip short names that equal the plural. Some are just the REST plural without dashes.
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

/// Returns the schema of the status that the controller writes. Unknown fields are preserved
/// because Kuma's newer kinds have more.
fn status_schema() -> Value {
    json!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "properties": {
            "conditions": conditions_schema(),
            "revision": {
                "type": "integer",
                "format": "int64",
                "description": "Control plane revision at which this object was stored.",
            },
            "served": {
                "type": "string",
                "description": "Number of proxies that serve this resource out of those expected to, e.g. `2/3`.",
            },
        },
    })
}

/// Returns the schema of a standard Kubernetes condition list, keyed by type.
fn conditions_schema() -> Value {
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

fn condition_path(r#type: &str, field: &str) -> String {
    format!(r#".status.conditions[?(@.type=="{type}")].{field}"#)
}
