//! Universal documents (resources §1.2): metadata and spec fields side by side, as REST, kumactl and files have them.

use serde_json::{Map, Value};

use super::document::{self, Document, ParsedResource, ReadOptions};
use super::error::{DocumentLocation, FormatError, InvalidDocument};
use super::node::DocumentNode;
use super::{metadata, spec, yaml};
use crate::kind::Scope;
use crate::meta::{Resource, ResourceKey};
use crate::registry;
use crate::violation::Violations;

/// Keys that are metadata, not spec. `kri` and `status` are what an answer has and an input may repeat.
const METADATA: [&str; 8] = [
    "type",
    "mesh",
    "name",
    "creationTime",
    "modificationTime",
    "labels",
    "kri",
    "status",
];

/// Field with the spec of carried kinds; all others have its fields beside the metadata.
const SPEC: &str = "spec";

/// The resources of a file as the CLI reads it: strict, mesh `default` when a document names none. Kubernetes objects
/// are recognised by their `apiVersion`.
///
/// # Errors
/// When it is malformed, or for all documents with wrong fields.
pub fn parse(text: &str, file: &str) -> Result<Vec<Document>, FormatError> {
    document::from_text(text, file, &ReadOptions::default())
}

/// A resource as REST answers with it: `type, mesh, name, creationTime, modificationTime, labels`, then the spec.
///
/// # Errors
/// When the stored spec is not the kind's message, or the kind is unknown.
pub fn to_json(resource: &Resource) -> Result<Value, FormatError> {
    let failed = |violations| {
        let place = DocumentLocation {
            file: "store".to_owned(),
            resource: resource.key.to_string(),
            ..DocumentLocation::default()
        };
        FormatError::Invalid(vec![InvalidDocument {
            place,
            violations,
            lines: Vec::new(),
        }])
    };
    let name = resource.key.kind.as_str();
    let mut violations = Violations::new();
    let Some(kind) = metadata::kind(name, "type", &mut violations) else {
        return Err(failed(violations));
    };
    let fields = spec::fields(kind, &resource.spec).map_err(failed)?;

    let mut map = Map::new();
    map.insert("type".to_owned(), Value::from(name));
    if kind.descriptor.scope == Scope::Mesh {
        map.insert("mesh".to_owned(), Value::from(resource.key.mesh.as_str()));
    }
    map.insert("name".to_owned(), Value::from(resource.key.name.as_str()));
    map.insert(
        "creationTime".to_owned(),
        metadata::print_time(&resource.created),
    );
    map.insert(
        "modificationTime".to_owned(),
        metadata::print_time(&resource.modified),
    );
    if !resource.labels.is_empty() {
        map.insert("labels".to_owned(), metadata::object(&resource.labels));
    }
    if kind.descriptor.is_carried() {
        map.insert(SPEC.to_owned(), Value::Object(fields));
    } else {
        map.extend(fields);
    }
    Ok(Value::Object(map))
}

/// A resource as one YAML document, without a `---` line.
///
/// # Errors
/// As [`to_json`].
pub fn to_yaml(resource: &Resource) -> Result<String, FormatError> {
    let json = to_json(resource)?;
    yaml::to_text(&json).map_err(|error| FormatError::Syntax {
        place: Box::new(DocumentLocation {
            file: "store".to_owned(),
            resource: resource.key.to_string(),
            ..DocumentLocation::default()
        }),
        line: 0,
        column: 0,
        message: error.to_string(),
    })
}

/// Reads one Universal document.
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
    let type_name = metadata::text(node.get("type"), "type", &mut violations);
    if type_name.is_empty() {
        if violations.is_empty() {
            violations.add("type", "cannot be empty: give the kind, e.g. MeshGateway");
        }
        return Err(violations);
    }
    let Some(kind) = metadata::kind(&type_name, "type", &mut violations) else {
        return Err(violations);
    };
    let name = metadata::required(node.get("name"), "name", &mut violations);
    let labels = metadata::texts(node.get("labels"), "labels", &mut violations);
    let mesh = match kind.descriptor.scope {
        Scope::Global => String::new(),
        Scope::Mesh => metadata::mesh(node, &labels, options.default_mesh, &mut violations),
    };
    metadata::time(node.get("creationTime"), "creationTime", &mut violations);
    metadata::time(
        node.get("modificationTime"),
        "modificationTime",
        &mut violations,
    );

    let read = if kind.descriptor.is_carried() {
        let keys = entries.iter().map(|(key, _)| &**key);
        for key in keys.filter(|key| !METADATA.contains(key) && *key != SPEC) {
            let reason = format!("unknown field: the fields of a {type_name} stand below {SPEC}");
            violations.add(key, reason);
        }
        let fields = node.get(SPEC).unwrap_or(&DocumentNode::Null);
        spec::read(kind, fields, options.strictness, &[])
            .map_err(|wrong| metadata::below(SPEC, wrong))
    } else {
        spec::read(kind, node, options.strictness, &METADATA)
    };
    match read {
        Ok(spec) if violations.is_empty() => Ok(ParsedResource {
            kind,
            key: ResourceKey::new(kind.descriptor.name, &mesh, &name),
            labels: (&labels).into(),
            spec,
        }),
        Ok(_) => Err(violations),
        Err(more) => {
            violations.extend(more);
            Err(violations)
        }
    }
}

/// The kind that REST serves at this path reads its body: type, mesh and name of body and URL must agree
/// (control-plane-api §5.7).
///
/// # Errors
/// As [`crate::format::from_json`]; and when `type`, `mesh` or `name` differ from the URL's.
pub fn from_request(body: &[u8], url: &ResourceKey) -> Result<Document, FormatError> {
    let options = ReadOptions {
        default_mesh: Some(&url.mesh),
        ..ReadOptions::default()
    };
    let parsed = document::from_json(body, "request body", &options);
    let mut violations = Violations::new();
    let mut differs = |field: &str| {
        violations.add(
            field,
            format!("{field} from the URL has to be the same as in body"),
        );
    };
    match parsed {
        Ok(document) => {
            let key = &document.resource.key;
            if key.kind != url.kind {
                differs("type");
            }
            if key.mesh != url.mesh
                && registry::by_name(url.kind.as_str())
                    .is_some_and(|kind| kind.descriptor.scope == Scope::Mesh)
            {
                differs("mesh");
            }
            if key.name != url.name {
                differs("name");
            }
            if violations.is_empty() {
                return Ok(document);
            }
            Err(FormatError::Invalid(vec![InvalidDocument {
                place: document.place,
                violations,
                lines: Vec::new(),
            }]))
        }
        Err(error) => Err(error),
    }
}
