//! Metadata that both document forms share: labels, times, and the search for a kind.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Map, Value};

use super::node::DocumentNode;
use super::proto_json::nearest;
use crate::kind::KindEntry;
use crate::meta::{Stamp, label};
use crate::name::MAX_NAME;
use crate::registry::{self, KINDS};
use crate::validation::CANNOT_BE_EMPTY;
use crate::violation::{Violations, cut};

/// Kinds of Kuma and of Kubernetes that are created in a zone on Kubernetes and are no resources of a control plane.
const KUBERNETES_ONLY: [&str; 3] = ["MeshGatewayInstance", "MeshGatewayConfig", "ContainerPatch"];

/// Kinds of Kuma in which control planes tell what they see. Nobody writes them, and nothing is generated from them.
const REPORTS: [&str; 11] = [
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

/// Text for a time that is not known (control-plane-api §5.4).
const UNKNOWN_TIME: &str = "0001-01-01T00:00:00Z";

/// Whether a document of this type makes something in a zone on Kubernetes, and only there.
pub(crate) fn is_for_kubernetes(name: &str) -> bool {
    KUBERNETES_ONLY.contains(&name)
}

/// Whether a control plane writes documents of this type by itself, to tell what it sees.
pub(crate) fn is_report(name: &str) -> bool {
    REPORTS.contains(&name)
}

/// The kind of this name, or why there is none, noted at `field`.
pub(crate) fn kind(
    name: &str,
    field: &str,
    violations: &mut Violations,
) -> Option<&'static KindEntry> {
    if let Some(kind) = registry::by_name(name) {
        return Some(kind);
    }
    let shown = cut(name.to_owned(), MAX_NAME);
    let reason = if is_for_kubernetes(name) {
        format!(
            "{name} is created in a zone on Kubernetes (kubectl apply there), not at a control plane"
        )
    } else if is_report(name) {
        format!("{name} is what a control plane reports, not what is written: leave it out")
    } else {
        let names = || KINDS.iter().map(|kind| kind.descriptor.name);
        match nearest(name, names()) {
            Some(near) => format!("unknown kind {shown:?}, did you mean {near:?}?"),
            None => format!(
                "unknown kind {shown:?}; known: {}",
                names().collect::<Vec<_>>().join(", ")
            ),
        }
    };
    violations.add(field, reason);
    None
}

/// Text of a metadata field; empty when it is absent, null or of another type, which is noted.
pub(crate) fn text(
    node: Option<&DocumentNode>,
    field: &str,
    violations: &mut Violations,
) -> String {
    match node {
        None | Some(DocumentNode::Null) => String::new(),
        Some(node) => node.as_text().map_or_else(
            || {
                violations.add(field, format!("must be text, not {}", node.describe()));
                String::new()
            },
            str::to_owned,
        ),
    }
}

/// A [`text`] that must be there.
pub(crate) fn required(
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
    text(node, field, violations)
}

/// An object of texts, e.g. labels.
pub(crate) fn texts(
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
                        format!("must be text (put it in quotes), not {}", value.describe()),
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

/// The mesh of a document of a kind that has one.
///
/// Newer kinds of Kuma take it from the label; the older ones have a field for it. Who gives only the label means that
/// mesh, not the default one.
pub(crate) fn mesh(
    node: &DocumentNode,
    labels: &BTreeMap<String, String>,
    default: Option<&str>,
    violations: &mut Violations,
) -> String {
    let mesh = text(node.get("mesh"), "mesh", violations);
    if !mesh.is_empty() {
        return mesh;
    }
    match (default, labels.get(label::MESH)) {
        (Some(default), Some(labelled)) if default != labelled => violations.add(
            "mesh",
            format!(
                "is missing, and the label {} alone does not count: add `mesh: {labelled}`",
                label::MESH
            ),
        ),
        (Some(default), _) => return default.to_owned(),
        (None, _) => violations.add("mesh", CANNOT_BE_EMPTY),
    }
    mesh
}

/// Checks a time that is read and ignored: `creationTime`, `modificationTime`.
pub(crate) fn time(node: Option<&DocumentNode>, field: &str, violations: &mut Violations) {
    let good = match node {
        None | Some(DocumentNode::Null) => true,
        Some(node) => node
            .as_text()
            .is_some_and(|text| text.parse::<Timestamp>().is_ok()),
    };
    if !good {
        violations.add(field, "must be a time such as 2026-11-24T16:19:12Z");
    }
}

/// A stamp's time as REST prints it.
pub(crate) fn print_time(stamp: &Stamp) -> Value {
    if *stamp == Stamp::default() {
        Value::from(UNKNOWN_TIME)
    } else {
        Value::from(stamp.time.to_string())
    }
}

/// An object of texts.
pub(crate) fn object<T: Into<String>>(texts: impl IntoIterator<Item = (T, T)>) -> Value {
    Value::Object(
        texts
            .into_iter()
            .map(|(key, value)| (key.into(), Value::String(value.into())))
            .collect::<Map<_, _>>(),
    )
}

/// Prefixes the paths of a spec's violations.
pub(crate) fn below(prefix: &str, violations: Violations) -> Violations {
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
