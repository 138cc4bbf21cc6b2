//! Converts documents to resources as a control plane would store them.
//!
//! `torii_resource` does the validation. This module only chooses the order and whether global or
//! zone rules apply.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::kinds::Mesh;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{
    Access, Document, Kind as _, Mode, ParsedResource, Resource, ResourceKey, Revision, Stamp,
    Violations, admit, membership,
};

use super::defaults;
use super::error::{FieldViolation, OfflineError};

/// The mesh that the global control plane creates on its first start.
const DEFAULT_MESH: &str = "default";

/// Returns the resources that result from applying `documents` in order, including the defaults
/// that a control plane creates.
pub(super) fn admit_documents(
    documents: &[Document],
    zone: Option<&str>,
) -> Result<Vec<Arc<Resource>>, OfflineError> {
    // A document may reference a Mesh that comes after it, as in a single `torii apply`.
    let meshes: BTreeSet<&str> = documents
        .iter()
        .map(|document| &document.resource.key)
        .filter(|key| key.kind.as_str() == Mesh::DESCRIPTOR.name)
        .map(|key| key.name.as_str())
        .chain([DEFAULT_MESH])
        .collect();
    let mut stored: BTreeMap<ResourceKey, Resource> = BTreeMap::new();
    let mut errors = Vec::new();
    for (number, document) in (1..).zip(documents) {
        let key = &document.resource.key;
        match validate(&document.resource, stored.get(key), &meshes, zone) {
            Ok(mut resource) => {
                resource.modified = stamp(number);
                resource.created = stored.get(key).map_or(resource.modified, |old| old.created);
                stored.insert(key.clone(), resource);
            }
            Err(violations) => errors.extend(locate(document, violations)),
        }
    }
    // A Mesh may come after its Dataplanes, so its constraints are checked last.
    for document in documents {
        let key = &document.resource.key;
        let mesh = stored.get(&ResourceKey::of::<Mesh>("", &key.mesh));
        if let Some((mesh, resource)) = mesh.zip(stored.get(key))
            && let Err(violations) =
                membership::check(key, &resource.labels, &resource.spec, &mesh.spec)
        {
            errors.extend(locate(document, violations));
        }
    }
    if !errors.is_empty() {
        return Err(OfflineError::Rejected(errors));
    }
    let mut all = defaults::default_resources(&stored, &meshes);
    all.extend(stored.into_values().map(Arc::new));
    Ok(all)
}

fn locate(document: &Document, violations: Violations) -> impl Iterator<Item = FieldViolation> {
    violations.into_iter().map(move |violation| FieldViolation {
        location: document.location_of(&violation.field).to_string(),
        field: violation.field,
        reason: violation.reason,
    })
}

/// Returns a stamp that records creation order. Default resources have the zero stamp and so are
/// older.
fn stamp(number: u64) -> Stamp {
    Stamp {
        revision: Revision(number),
        ..Stamp::default()
    }
}

fn validate(
    parsed: &ParsedResource,
    existing: Option<&Resource>,
    meshes: &BTreeSet<&str>,
    zone: Option<&str>,
) -> Result<Resource, Violations> {
    let mut violations = Violations::new();
    if parsed.kind.descriptor.access == Access::Internal {
        violations.add(
            "type",
            "is an internal kind and cannot be written; remove the document",
        );
        return Err(violations);
    }
    let mesh = parsed.key.mesh.as_str();
    if !mesh.is_empty() && !meshes.contains(mesh) {
        violations.add(
            "mesh",
            format!("mesh {mesh:?} does not exist: add a document of type Mesh with this name"),
        );
    }
    let (parsed, mode) = select_mode(parsed, zone);
    match admit(&parsed, existing, &mode) {
        Ok(admitted) if violations.is_empty() => Ok(Resource {
            key: parsed.key,
            labels: admitted.labels,
            spec: admitted.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        }),
        Ok(_) => Err(violations),
        Err(admission_errors) => {
            violations.extend(admission_errors);
            Err(violations)
        }
    }
}

/// Chooses whether global or zone rules apply to a document.
///
/// Zone rules apply to zone-scoped kinds and to resources labeled as originating in a zone, as
/// `torii get --context ZONE` prints them. Without `zone`, the document may name any zone, and the
/// origin and zone labels are removed.
fn select_mode(parsed: &ParsedResource, zone: Option<&str>) -> (ParsedResource, Mode) {
    let mut parsed = parsed.clone();
    let sync = parsed.kind.descriptor.sync;
    let from_zone = parsed.labels.get(label::ORIGIN) == Some(ORIGIN_ZONE);
    if sync.writable_in(&Mode::Global) && !(from_zone && sync.provided_by_zone) {
        return (parsed, Mode::Global);
    }
    match zone {
        Some(zone) => (parsed, Mode::Zone(zone.to_owned())),
        None => {
            parsed.labels.remove(label::ORIGIN);
            parsed.labels.remove(label::ZONE);
            (parsed, Mode::Global)
        }
    }
}
