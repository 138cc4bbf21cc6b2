//! CustomResourceDefinitions, generated from the resource registry and from the types of
//! MeshGatewayInstance and GatewayParameters.
//!
//! The schemas of registry kinds describe the fields of the spec, but accept and preserve any value.
//! Validation is left to the webhook and the control plane, because tightening a schema makes
//! existing objects that violate it impossible to delete (kubernetes §D). Those of the edge kinds
//! also declare the types of their fields.

mod edge;
#[cfg(test)]
pub(crate) mod fields;
mod group;
pub(crate) mod schema;
#[cfg(test)]
mod tests;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinition, CustomResourceDefinitionNames,
    CustomResourceDefinitionSpec, CustomResourceDefinitionVersion, CustomResourceSubresourceStatus,
    CustomResourceSubresources, CustomResourceValidation, JSONSchemaProps, SelectableField,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::CustomResourceExt as _;
use serde_json::json;
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Config, GlobalSecret, KubernetesService, Secret};
use torii_resource::registry;
use torii_resource::{Kind as _, KindEntry, Scope};

use crate::gateway_instance::GatewayInstance;
use crate::gateway_provisioner::GatewayParameters;
pub use group::{GROUP, VERSION};

/// Returns all CRDs, sorted by name.
pub fn definitions() -> Vec<CustomResourceDefinition> {
    let mut definitions: Vec<_> = kinds().map(kuma_definition).collect();
    definitions.extend([GatewayInstance::crd(), GatewayParameters::crd()].map(derived_definition));
    definitions.extend(edge::definitions());
    definitions.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
    definitions
}

/// Returns the registry kinds that have a CRD in [`GROUP`]. The other kinds map to Kubernetes Secrets,
/// ConfigMaps and Services, or belong to Gateway API or the edge policies.
pub fn kinds() -> impl Iterator<Item = &'static Descriptor> {
    let core = [
        Secret::DESCRIPTOR.name,
        GlobalSecret::DESCRIPTOR.name,
        Config::DESCRIPTOR.name,
        KubernetesService::DESCRIPTOR.name,
    ];
    registry::kuma_kinds()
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
        let definition = json!(definition);
        yaml.push_str("---\n");
        // JSON is valid YAML, so the fallback only affects formatting.
        yaml.push_str(
            &serde_saphyr::to_string(&definition).unwrap_or_else(|_| format!("{definition}\n")),
        );
    }
    yaml
}

/// Completes the derived CRD of a kind that exists solely on Kubernetes.
fn derived_definition(mut crd: CustomResourceDefinition) -> CustomResourceDefinition {
    crd.spec.names.list_kind = Some(format!("{}List", crd.spec.names.kind));
    for root in crd
        .spec
        .versions
        .iter_mut()
        .filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut())
    {
        // The derive macro requires `spec`, but existing objects may have none.
        root.required = None;
        root.title = None;
        schema::normalize(root);
    }
    crd
}

fn kuma_definition(kind: &Descriptor) -> CustomResourceDefinition {
    let schema = schema::registry_kind(kind.name, has_mesh_field(kind));
    definition(kind, (GROUP, VERSION), "kuma", schema, columns(kind))
}

/// Other mesh-scoped kinds have their mesh in a label.
fn has_mesh_field(kind: &Descriptor) -> bool {
    kind.scope == Scope::Mesh && !kind.is_json()
}

fn definition(
    kind: &Descriptor,
    (group, version): (&str, &str),
    category: &str,
    schema: JSONSchemaProps,
    columns: Vec<CustomResourceColumnDefinition>,
) -> CustomResourceDefinition {
    let version = CustomResourceDefinitionVersion {
        name: version.to_owned(),
        served: true,
        storage: true,
        schema: Some(CustomResourceValidation {
            open_api_v3_schema: Some(schema),
        }),
        subresources: Some(CustomResourceSubresources {
            status: Some(CustomResourceSubresourceStatus(json!({}))),
            scale: None,
        }),
        additional_printer_columns: Some(columns),
        selectable_fields: has_mesh_field(kind).then(|| {
            vec![SelectableField {
                json_path: ".mesh".to_owned(),
            }]
        }),
        ..CustomResourceDefinitionVersion::default()
    };
    let plural = plural(kind);
    // Skip short names that equal the plural. Some are just the REST plural without dashes.
    let short_names: Vec<_> = kind
        .short_names
        .iter()
        .filter(|name| **name != plural)
        .map(|name| (*name).to_owned())
        .collect();
    let scope = if kind.namespaced {
        "Namespaced"
    } else {
        "Cluster"
    };
    CustomResourceDefinition {
        metadata: ObjectMeta {
            name: Some(format!("{plural}.{group}")),
            ..ObjectMeta::default()
        },
        spec: CustomResourceDefinitionSpec {
            group: group.to_owned(),
            names: CustomResourceDefinitionNames {
                kind: kind.name.to_owned(),
                list_kind: Some(format!("{}List", kind.name)),
                plural,
                singular: Some(kind.name.to_lowercase()),
                categories: Some(vec![category.to_owned()]),
                short_names: Some(short_names).filter(|names| !names.is_empty()),
            },
            scope: scope.to_owned(),
            versions: vec![version],
            ..CustomResourceDefinitionSpec::default()
        },
        status: None,
    }
}

/// Returns the columns that `kubectl get` prints.
fn columns(kind: &Descriptor) -> Vec<CustomResourceColumnDefinition> {
    let mut columns = Vec::new();
    if kind.scope == Scope::Mesh && kind.is_json() {
        columns.push(column("Mesh", "string", r".metadata.labels.kuma\.io/mesh"));
    } else if kind.scope == Scope::Mesh {
        columns.push(column("Mesh", "string", ".mesh"));
    }
    let accepted = r#".status.conditions[?(@.type=="Accepted")].status"#;
    columns.push(column("Accepted", "string", accepted));
    if !kind.is_json() || registry::by_name(kind.name).is_some_and(KindEntry::is_target_ref_policy)
    {
        let reason = r#".status.conditions[?(@.type=="Served")].reason"#;
        columns.push(column("Served", "string", ".status.served"));
        columns.push(column("Reason", "string", reason));
    }
    columns.push(column("Age", "date", ".metadata.creationTimestamp"));
    columns
}

fn column(name: &str, type_: &str, path: &str) -> CustomResourceColumnDefinition {
    CustomResourceColumnDefinition {
        name: name.to_owned(),
        type_: type_.to_owned(),
        json_path: path.to_owned(),
        ..CustomResourceColumnDefinition::default()
    }
}
