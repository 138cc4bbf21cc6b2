//! Metadata handling shared by both document formats: labels, timestamps and kind lookup.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Map, Value};

use super::node::DocumentNode;
use super::proto_json::nearest;
use crate::meta::{Stamp, label};
use crate::name::MAX_NAME_BYTES;
use crate::registry::KindEntry;
use crate::registry::{self, KINDS};
use crate::validation::CANNOT_BE_EMPTY;
use crate::violation::{Violations, truncate};

/// Kinds that exist only as objects in a Kubernetes zone and are not control plane resources.
const KUBERNETES_ONLY_KINDS: [&str; 3] =
    ["MeshGatewayInstance", "MeshGatewayConfig", "ContainerPatch"];

/// Kuma's read-only status kinds. Users do not write them, and no configuration is rendered from
/// them.
const STATUS_KINDS: [&str; 11] = [
    "DataplaneInsight",
    "DataplaneOverview",
    "MeshInsight",
    "MeshServiceOverview",
    "ServiceInsight",
    "ZoneEgressInsight",
    "ZoneEgressOverview",
    "ZoneIngressInsight",
    "ZoneIngressOverview",
    "ZoneInsight",
    "ZoneOverview",
];

/// Placeholder for an unknown timestamp (control-plane-api §5.4).
const UNKNOWN_TIME: &str = "0001-01-01T00:00:00Z";

/// Returns whether the kind only has an effect in a Kubernetes zone.
pub(crate) fn is_kubernetes_only(name: &str) -> bool {
    KUBERNETES_ONLY_KINDS.contains(&name)
}

/// Returns whether the kind is status that a control plane reports.
pub(crate) fn is_status_kind(name: &str) -> bool {
    STATUS_KINDS.contains(&name)
}

/// Looks up a kind by name. If there is none, adds a violation at `field`.
pub(crate) fn lookup_kind(
    name: &str,
    field: &str,
    violations: &mut Violations,
) -> Option<&'static KindEntry> {
    if let Some(kind) = registry::by_name(name) {
        return Some(kind);
    }
    let truncated = truncate(name.to_owned(), MAX_NAME_BYTES);
    let reason = if is_kubernetes_only(name) {
        format!(
            "{name} must be created with `kubectl apply` in a Kubernetes zone, not through a control plane"
        )
    } else if is_status_kind(name) {
        format!("{name} is read-only status reported by a control plane: remove it")
    } else {
        let names = || KINDS.iter().map(|kind| kind.descriptor.name);
        match nearest(name, names()) {
            Some(suggestion) => format!("unknown kind {truncated:?}, did you mean {suggestion:?}?"),
            None => format!(
                "unknown kind {truncated:?}; known: {}",
                names().collect::<Vec<_>>().join(", ")
            ),
        }
    };
    violations.add(field, reason);
    None
}

/// Returns a string field. Returns an empty string if it is absent or null, or if it has another
/// type, which is also a violation.
pub(crate) fn read_string(
    node: Option<&DocumentNode>,
    field: &str,
    violations: &mut Violations,
) -> String {
    match node {
        None | Some(DocumentNode::Null) => String::new(),
        Some(node) => node.as_text().map_or_else(
            || {
                violations.add(field, format!("must be a string, not {}", node.describe()));
                String::new()
            },
            str::to_owned,
        ),
    }
}

/// Like [`read_string`], but the field must not be empty.
pub(crate) fn read_required_string(
    node: Option<&DocumentNode>,
    field: &str,
    violations: &mut Violations,
) -> String {
    let empty = match node {
        None | Some(DocumentNode::Null) => true,
        Some(node) => node.as_text() == Some(""),
    };
    if empty {
        violations.add(field, CANNOT_BE_EMPTY);
    }
    read_string(node, field, violations)
}

/// Reads a map of strings, such as labels.
pub(crate) fn read_string_map(
    node: Option<&DocumentNode>,
    field: &str,
    violations: &mut Violations,
) -> BTreeMap<String, String> {
    let mut map = BTreeMap::new();
    match node {
        None | Some(DocumentNode::Null) => {}
        Some(DocumentNode::Map(entries)) => {
            for (key, value) in entries {
                match value.as_text() {
                    Some(text) => {
                        map.insert(key.to_string(), text.to_owned());
                    }
                    None => violations.add(
                        format!("{field}[{:?}]", &**key),
                        format!(
                            "must be a string (put it in quotes), not {}",
                            value.describe()
                        ),
                    ),
                }
            }
        }
        Some(other) => violations.add(
            field,
            format!("must be an object, not {}", other.describe()),
        ),
    }
    map
}

/// Returns the mesh of a mesh-scoped document.
///
/// Newer Kuma kinds take the mesh from a label, and older kinds from a field. A document with only
/// the label must not silently end up in the default mesh.
pub(crate) fn read_mesh(
    node: &DocumentNode,
    labels: &BTreeMap<String, String>,
    default: Option<&str>,
    violations: &mut Violations,
) -> String {
    let mesh = read_string(node.get("mesh"), "mesh", violations);
    if !mesh.is_empty() {
        return mesh;
    }
    match (default, labels.get(label::MESH)) {
        (Some(default), Some(mesh_label)) if default != mesh_label => violations.add(
            "mesh",
            format!(
                "is missing, and the label {} alone is not enough: add `mesh: {mesh_label}`",
                label::MESH
            ),
        ),
        (Some(default), _) => return default.to_owned(),
        (None, _) => violations.add("mesh", CANNOT_BE_EMPTY),
    }
    mesh
}

/// Validates a timestamp that is otherwise ignored (`creationTime`, `modificationTime`).
pub(crate) fn check_time(node: Option<&DocumentNode>, field: &str, violations: &mut Violations) {
    let valid = match node {
        None | Some(DocumentNode::Null) => true,
        Some(node) => node
            .as_text()
            .is_some_and(|text| text.parse::<Timestamp>().is_ok()),
    };
    if !valid {
        violations.add(field, "must be a time such as 2026-11-24T16:19:12Z");
    }
}

/// Formats a stamp's time for the REST API.
pub(crate) fn format_time(stamp: &Stamp) -> Value {
    if *stamp == Stamp::default() {
        Value::from(UNKNOWN_TIME)
    } else {
        Value::from(stamp.time.to_string())
    }
}

/// Builds a JSON object with string values.
pub(crate) fn string_object<T: Into<String>>(entries: impl IntoIterator<Item = (T, T)>) -> Value {
    Value::Object(
        entries
            .into_iter()
            .map(|(key, value)| (key.into(), Value::String(value.into())))
            .collect::<Map<_, _>>(),
    )
}

/// Prepends `prefix` to the path of each violation.
pub(crate) fn prefix_paths(prefix: &str, violations: Violations) -> Violations {
    let mut result = Violations::new();
    for violation in violations {
        let field = match violation.field.as_str() {
            "" => prefix.to_owned(),
            field => format!("{prefix}.{field}"),
        };
        result.add(field, violation.reason);
    }
    result
}

/// Rejects a mesh or namespace in the metadata of a role or binding. Other global kinds ignore the
/// field, but here its author would expect it to limit access.
pub(super) fn reject_access_limit(
    kind: &KindEntry,
    node: Option<&DocumentNode>,
    field: &str,
    violations: &mut Violations,
) {
    if crate::kinds::access_role::is_kind(kind.descriptor.name)
        && !read_string(node, field, violations).is_empty()
    {
        let reason = "does not limit access: remove it, and set the limit in a rule or in the `scope` of a binding";
        violations.add(field, reason);
    }
}
