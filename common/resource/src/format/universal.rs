//! The Universal format (resources §1.2), used by REST, kumactl and files. Metadata and spec fields
//! are both at the top level.

mod input;

use serde_json::{Map, Value};

use super::error::{DocumentLocation, FormatError, InvalidDocument};
use super::node::DocumentNode;
use super::parsed::{ParsedResource, ReadOptions};
use super::{metadata, spec, yaml};
use crate::kind::Scope;
use crate::meta::{Resource, ResourceKey};
use crate::violation::Violations;
pub use input::{from_request, parse};

/// Top-level keys that are not part of the spec. `kri`, `snis` and `status` appear in responses and are
/// accepted in input.
const METADATA_KEYS: [&str; 9] = [
    "type",
    "mesh",
    "name",
    "creationTime",
    "modificationTime",
    "labels",
    "kri",
    "snis",
    "status",
];

/// Field that holds the spec of most JSON kinds. Other kinds have their spec fields at the top level.
const SPEC_KEY: &str = "spec";

/// Converts a resource to its REST representation: `type, mesh, name, creationTime,
/// modificationTime, labels`, then the spec.
///
/// # Errors
/// Fails if the kind is unknown or the stored spec does not decode.
pub fn to_json(resource: &Resource) -> Result<Value, FormatError> {
    let to_error = |violations| {
        let location = DocumentLocation {
            file: "store".to_owned(),
            resource: resource.key.to_string(),
            ..DocumentLocation::default()
        };
        FormatError::Invalid(vec![InvalidDocument {
            location,
            violations,
            lines: Vec::new(),
        }])
    };
    let name = resource.key.kind.as_str();
    let mut violations = Violations::new();
    let Some(kind) = metadata::lookup_kind(name, "type", &mut violations) else {
        return Err(to_error(violations));
    };
    let fields = spec::decode_fields(kind, &resource.spec).map_err(to_error)?;

    let mut map = Map::new();
    map.insert("type".to_owned(), Value::from(name));
    if kind.descriptor.scope == Scope::Mesh {
        map.insert("mesh".to_owned(), Value::from(resource.key.mesh.as_str()));
    }
    map.insert("name".to_owned(), Value::from(resource.key.name.as_str()));
    map.insert(
        "creationTime".to_owned(),
        metadata::format_time(&resource.created),
    );
    map.insert(
        "modificationTime".to_owned(),
        metadata::format_time(&resource.modified),
    );
    if !resource.labels.is_empty() {
        map.insert(
            "labels".to_owned(),
            metadata::string_object(&resource.labels),
        );
    }
    if kind.has_spec_field() {
        map.insert(SPEC_KEY.to_owned(), Value::Object(fields));
    } else {
        map.extend(fields);
    }
    Ok(Value::Object(map))
}

/// Converts a resource to one YAML document, without a `---` line.
///
/// # Errors
/// Same as [`to_json`].
pub fn to_yaml(resource: &Resource) -> Result<String, FormatError> {
    let json = to_json(resource)?;
    yaml::to_text(&json).map_err(|error| FormatError::Syntax {
        location: Box::new(DocumentLocation {
            file: "store".to_owned(),
            resource: resource.key.to_string(),
            ..DocumentLocation::default()
        }),
        line: 0,
        column: 0,
        message: error.to_string(),
    })
}

/// Parses one Universal document.
pub(crate) fn read(
    node: &DocumentNode,
    options: &ReadOptions<'_>,
) -> Result<ParsedResource, Violations> {
    let mut violations = Violations::new();
    let DocumentNode::Map(entries) = node else {
        violations.add(
            "",
            format!("a resource must be an object, not {}", node.describe()),
        );
        return Err(violations);
    };
    let type_name = metadata::read_string(node.get("type"), "type", &mut violations);
    if type_name.is_empty() {
        if violations.is_empty() {
            violations.add(
                "type",
                "cannot be empty: set it to the resource kind, e.g. MeshGateway",
            );
        }
        return Err(violations);
    }
    let Some(kind) = metadata::lookup_kind(&type_name, "type", &mut violations) else {
        return Err(violations);
    };
    let name = metadata::read_required_string(node.get("name"), "name", &mut violations);
    let labels = metadata::read_string_map(node.get("labels"), "labels", &mut violations);
    let mesh = match kind.descriptor.scope {
        Scope::Global => String::new(),
        Scope::Mesh => metadata::read_mesh(node, &labels, options.default_mesh, &mut violations),
    };
    metadata::check_time(node.get("creationTime"), "creationTime", &mut violations);
    metadata::check_time(
        node.get("modificationTime"),
        "modificationTime",
        &mut violations,
    );

    metadata::reject_access_limit(kind, node.get("mesh"), "mesh", &mut violations);

    let spec_result = if kind.has_spec_field() {
        let keys = entries.iter().map(|(key, _)| &**key);
        for key in keys.filter(|key| !METADATA_KEYS.contains(key) && *key != SPEC_KEY) {
            let reason = format!("unknown field: {type_name} fields belong under {SPEC_KEY}");
            violations.add(key, reason);
        }
        let fields = node.get(SPEC_KEY).unwrap_or(&DocumentNode::Null);
        spec::read(kind, fields, options.strictness, &[])
            .map_err(|errors| metadata::prefix_paths(SPEC_KEY, errors))
    } else {
        spec::read(kind, node, options.strictness, &METADATA_KEYS)
    };
    match spec_result {
        Ok(spec) if violations.is_empty() => Ok(ParsedResource {
            kind,
            key: ResourceKey::new(kind.descriptor.name, &mesh, &name),
            labels: (&labels).into(),
            spec,
        }),
        Ok(_) => Err(violations),
        Err(spec_violations) => {
            violations.extend(spec_violations);
            Err(violations)
        }
    }
}
