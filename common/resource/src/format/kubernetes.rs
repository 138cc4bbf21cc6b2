//! The Kubernetes format (resources §1.4). `mesh` is a sibling of `spec`, and Secrets and Config
//! are core API objects.
//!
//! The resource name of a namespaced object is `<name>.<namespace>`. The system namespace is
//! omitted, because Kuma strips it before syncing a name (resources §5.2). Secret and Config names
//! never include a namespace.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use prost::Message as _;
use serde_json::{Map, Value};
use torii_proto::kuma::system::v1alpha1 as system;

use super::node::DocumentNode;
use super::object_spec::read_spec;
pub use super::parsed::SYSTEM_NAMESPACE;
use super::parsed::{ParsedResource, ReadOptions};
use super::{gateway_api, metadata, spec, universal};
use crate::gateway_api::{GROUP, KINDS};
use crate::kind::{Kind as _, Scope};
use crate::kinds::{Config, GlobalSecret, KubernetesService, Secret};
use crate::meta::{Resource, ResourceKey, Stamp, label};
use crate::namespace::{NAMESPACES_LABEL, NamespaceAccess};
use crate::registry;
use crate::registry::KindEntry;
use crate::violation::Violations;

/// API group and version of all Kuma kinds.
pub(crate) const API_VERSION: &str = "kuma.io/v1alpha1";
/// Set by `torii-kube` on an object in `kuma-system` if the control plane is in another namespace,
/// which is the value. `kuma-system` is then an application namespace.
pub const CONTROL_PLANE_NAMESPACE: &str = "torii.io/control-plane-namespace";
/// Types of the core Secrets that represent resources.
const SECRET_TYPE: &str = "system.kuma.io/secret";
const GLOBAL_SECRET_TYPE: &str = "system.kuma.io/global-secret";
/// Labels that are stored as annotations on Kubernetes, because their values may exceed the label
/// length limit (kubernetes §4.3) or contain commas.
const ANNOTATION_LABELS: [&str; 5] = [
    label::DISPLAY_NAME,
    label::ZONES,
    NAMESPACES_LABEL,
    "k8s.kuma.io/service-account",
    "kuma.io/workload",
];

/// Converts a resource to a Kubernetes object.
///
/// # Errors
/// Fails if the kind is unknown or the stored spec does not decode.
pub fn to_object(resource: &Resource, system_namespace: &str) -> Result<Value, Violations> {
    let name = resource.key.kind.as_str();
    let mut violations = Violations::new();
    let Some(kind) = metadata::lookup_kind(name, "kind", &mut violations) else {
        return Err(violations);
    };
    if is_secret(kind) || name == Config::DESCRIPTOR.name {
        return core_object(resource, kind, system_namespace);
    }
    if crate::gateway_api::is_kind(name)
        && let Ok(document) = universal::to_json(resource)
        && let Some(object) = gateway_api::to_manifest(&document)
    {
        return Ok(object);
    }
    let spec = spec::decode_fields(kind, &resource.spec)?;
    let mut object = type_meta(API_VERSION, name);
    // A namespace would confine a policy, so a dot in the name alone does not give it one.
    let is_labeled = kind.descriptor.is_json() && name != KubernetesService::DESCRIPTOR.name;
    let is_namespace = |suffix: &str| {
        if is_labeled {
            resource.label(label::NAMESPACE) == Some(suffix)
        } else {
            !suffix.is_empty()
        }
    };
    let (name, namespace) = match resource.key.name.rsplit_once('.') {
        _ if !kind.descriptor.namespaced => (resource.key.name.as_str(), None),
        Some((name, namespace)) if !name.is_empty() && is_namespace(namespace) => {
            (name, Some(namespace))
        }
        _ => (resource.key.name.as_str(), Some(system_namespace)),
    };
    let is_json = kind.descriptor.is_json();
    let object_meta = if is_json && kind.descriptor.scope == Scope::Mesh {
        object_metadata(&with_mesh_label(resource), name, namespace)
    } else {
        object_metadata(resource, name, namespace)
    };
    object.insert("metadata".to_owned(), object_meta);
    if !is_json && kind.descriptor.scope == Scope::Mesh {
        object.insert("mesh".to_owned(), Value::from(resource.key.mesh.as_str()));
    }
    object.insert("spec".to_owned(), Value::Object(spec));
    Ok(Value::Object(object))
}

/// Converts a Secret, GlobalSecret or Config.
fn core_object(
    resource: &Resource,
    kind: &KindEntry,
    system_namespace: &str,
) -> Result<Value, Violations> {
    let name = kind.descriptor.name;
    let labeled;
    let source = if name == Secret::DESCRIPTOR.name {
        labeled = with_mesh_label(resource);
        &labeled
    } else {
        resource
    };
    let object_meta = object_metadata(source, &resource.key.name, Some(system_namespace));
    let decode_error = |error: prost::DecodeError| {
        let mut violations = Violations::new();
        violations.add("", format!("invalid {}: {error}", kind.descriptor.message));
        violations
    };
    let mut object = if name == Config::DESCRIPTOR.name {
        type_meta("v1", "ConfigMap")
    } else {
        type_meta("v1", "Secret")
    };
    object.insert("metadata".to_owned(), object_meta);
    if name == Config::DESCRIPTOR.name {
        let spec = system::Config::decode(resource.spec.clone()).map_err(decode_error)?;
        object.insert(
            "data".to_owned(),
            metadata::string_object([("config".to_owned(), spec.config)]),
        );
    } else {
        let spec = system::Secret::decode(resource.spec.clone()).map_err(decode_error)?;
        let secret_type = if name == Secret::DESCRIPTOR.name {
            SECRET_TYPE
        } else {
            GLOBAL_SECRET_TYPE
        };
        object.insert("type".to_owned(), Value::from(secret_type));
        let data = spec
            .data
            .map(|data| ("value".to_owned(), BASE64.encode(data)));
        object.insert("data".to_owned(), metadata::string_object(data));
    }
    Ok(Value::Object(object))
}

/// Secrets and JSON kinds store their mesh in a label. All other kinds use a field.
fn with_mesh_label(resource: &Resource) -> Resource {
    let mut labeled = resource.clone();
    labeled.labels.insert(label::MESH, &resource.key.mesh);
    labeled
}

fn type_meta(api_version: &str, kind: &str) -> Map<String, Value> {
    let mut object = Map::new();
    object.insert("kind".to_owned(), Value::from(kind));
    object.insert("apiVersion".to_owned(), Value::from(api_version));
    object
}

fn object_metadata(resource: &Resource, name: &str, namespace: Option<&str>) -> Value {
    let mut map = Map::new();
    map.insert("name".to_owned(), Value::from(name));
    if let Some(namespace) = namespace {
        map.insert("namespace".to_owned(), Value::from(namespace));
    }
    let (annotations, labels): (Vec<_>, Vec<_>) = resource
        .labels
        .iter()
        .partition(|(key, _)| ANNOTATION_LABELS.contains(key));
    if !labels.is_empty() {
        map.insert("labels".to_owned(), metadata::string_object(labels));
    }
    if !annotations.is_empty() {
        map.insert(
            "annotations".to_owned(),
            metadata::string_object(annotations),
        );
    }
    if resource.created != Stamp::default() {
        let time = resource.created.time.strftime("%Y-%m-%dT%H:%M:%SZ");
        map.insert(
            "creationTimestamp".to_owned(),
            Value::from(time.to_string()),
        );
    }
    Value::Object(map)
}

/// Parses one Kubernetes object.
pub(crate) fn read(
    node: &DocumentNode,
    options: &ReadOptions<'_>,
) -> Result<ParsedResource, Violations> {
    if let Some(kind) = gateway_api::stored_kind(node) {
        return gateway_api::read(node, kind, options);
    }
    let mut violations = Violations::new();
    let api_version = metadata::read_string(node.get("apiVersion"), "apiVersion", &mut violations);
    let kind_name = metadata::read_string(node.get("kind"), "kind", &mut violations);
    let kind = match (api_version.as_str(), kind_name.as_str()) {
        ("v1", "Secret") => secret_kind(node, &mut violations),
        ("v1", "ConfigMap") => registry::by_name(Config::DESCRIPTOR.name),
        (API_VERSION, "Secret" | "GlobalSecret" | "Config") => {
            violations.add(
                "kind",
                "on Kubernetes, this kind is a core v1 Secret or ConfigMap",
            );
            None
        }
        (API_VERSION, name) if KINDS.contains(&name) => {
            violations.add("apiVersion", format!("must be {GROUP}/v1"));
            None
        }
        (API_VERSION, name) => metadata::lookup_kind(name, "kind", &mut violations),
        (other, name) => {
            violations.add(
                "apiVersion",
                format!(
                    "{other} {name} is not a resource of this control plane; expected {API_VERSION}"
                ),
            );
            None
        }
    };
    let Some(kind) = kind else {
        return Err(violations);
    };
    let empty = DocumentNode::Map(Vec::new());
    let object_meta = node.get("metadata").unwrap_or(&empty);
    let mut labels = metadata::read_string_map(
        object_meta.get("labels"),
        "metadata.labels",
        &mut violations,
    );
    let annotations = metadata::read_string_map(
        object_meta.get("annotations"),
        "metadata.annotations",
        &mut violations,
    );
    labels.extend(
        annotations
            .into_iter()
            .filter(|(key, _)| ANNOTATION_LABELS.contains(&key.as_str())),
    );
    metadata::reject_access_limit(kind, node.get("mesh"), "mesh", &mut violations);
    metadata::reject_access_limit(
        kind,
        object_meta.get("namespace"),
        "metadata.namespace",
        &mut violations,
    );
    let (name, namespace) = read_name(kind, object_meta, options, &mut violations);
    let mesh = read_mesh(kind, node, &labels, options, &mut violations);
    let spec = match kind.descriptor.name {
        name if name == Config::DESCRIPTOR.name => read_config_spec(node, &mut violations),
        _ if is_secret(kind) => read_secret_spec(node, &mut violations),
        _ => read_spec(kind, node, options, &mut violations),
    };
    crate::namespace::set_labels(
        kind,
        name.as_str(),
        namespace.as_deref(),
        &spec,
        &mut labels,
        &mut violations,
    );
    let name = match namespace {
        Some(namespace) => format!("{name}.{namespace}"),
        None => name,
    };
    if violations.is_empty() {
        Ok(ParsedResource {
            kind,
            key: ResourceKey::new(kind.descriptor.name, &mesh, &name),
            labels: (&labels).into(),
            spec: spec.into(),
        })
    } else {
        Err(violations)
    }
}

fn is_secret(kind: &KindEntry) -> bool {
    [Secret::DESCRIPTOR.name, GlobalSecret::DESCRIPTOR.name].contains(&kind.descriptor.name)
}

fn secret_kind(node: &DocumentNode, violations: &mut Violations) -> Option<&'static KindEntry> {
    match metadata::read_string(node.get("type"), "type", violations).as_str() {
        SECRET_TYPE => registry::by_name(Secret::DESCRIPTOR.name),
        GLOBAL_SECRET_TYPE => registry::by_name(GlobalSecret::DESCRIPTOR.name),
        _ => {
            violations.add(
                "type",
                format!("must be {SECRET_TYPE} or {GLOBAL_SECRET_TYPE}"),
            );
            None
        }
    }
}

/// Returns the object's name, and its namespace if that is part of the resource name.
fn read_name(
    kind: &KindEntry,
    object_meta: &DocumentNode,
    options: &ReadOptions<'_>,
    violations: &mut Violations,
) -> (String, Option<String>) {
    let name = metadata::read_required_string(object_meta.get("name"), "metadata.name", violations);
    let namespace = metadata::read_string(
        object_meta.get("namespace"),
        "metadata.namespace",
        violations,
    );
    let core = is_secret(kind) || kind.descriptor.name == Config::DESCRIPTOR.name;
    if !kind.descriptor.namespaced || core || namespace.is_empty() {
        return (name, None);
    }
    if namespace == options.system_namespace {
        let annotations = object_meta.get("annotations");
        let Some(actual) = annotations.and_then(|all| all.get(CONTROL_PLANE_NAMESPACE)) else {
            return (name, None);
        };
        // Its author expects a policy in this namespace to apply to the whole mesh.
        if kind.namespace_access != NamespaceAccess::Unconfined {
            let actual = metadata::read_string(Some(actual), "metadata.annotations", violations);
            let reason = format!(
                "{namespace} is not the control plane's namespace: move the object to {actual}, or to the namespace of its workloads"
            );
            violations.add("metadata.namespace", reason);
        }
    }
    (name, Some(namespace))
}

fn read_mesh(
    kind: &KindEntry,
    node: &DocumentNode,
    labels: &std::collections::BTreeMap<String, String>,
    options: &ReadOptions<'_>,
    violations: &mut Violations,
) -> String {
    if kind.descriptor.scope == Scope::Global {
        if is_secret(kind) && labels.contains_key(label::MESH) {
            violations.add(
                format!("metadata.labels[{:?}]", label::MESH),
                "a global secret has no mesh: remove the label",
            );
        }
        return String::new();
    }
    if is_secret(kind) {
        return labels
            .get(label::MESH)
            .cloned()
            .unwrap_or_else(|| "default".to_owned());
    }
    match labels.get(label::MESH) {
        Some(label) if kind.descriptor.is_json() => label.clone(),
        _ => metadata::read_mesh(node, labels, options.default_mesh, violations),
    }
}

/// Reads the base64 `data.value` or the plain `stringData.value`.
fn read_secret_spec(node: &DocumentNode, violations: &mut Violations) -> Vec<u8> {
    let plain = node.get("stringData").and_then(|data| data.get("value"));
    let data = if let Some(plain) = plain {
        metadata::read_string(Some(plain), "stringData.value", violations).into_bytes()
    } else {
        let encoded = node.get("data").and_then(|data| data.get("value"));
        let text = metadata::read_string(encoded, "data.value", violations);
        let text: String = text.chars().filter(|c| !c.is_ascii_whitespace()).collect();
        BASE64.decode(text).unwrap_or_else(|_| {
            violations.add("data.value", "must be base64 with padding");
            Vec::new()
        })
    };
    if data.is_empty() && violations.is_empty() {
        violations.add("data.value", "cannot be empty");
    }
    system::Secret { data: Some(data) }.encode_to_vec()
}

fn read_config_spec(node: &DocumentNode, violations: &mut Violations) -> Vec<u8> {
    let config = node.get("data").and_then(|data| data.get("config"));
    let config = metadata::read_string(config, "data.config", violations);
    system::Config { config }.encode_to_vec()
}
