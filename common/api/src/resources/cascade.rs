//! Cascading deletes, and the conditions that block a delete (resources §4.4, §4.5).

use torii_resource::kinds::{Dataplane, Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::{Kind as _, Mode, Resource, ResourceKey, Scope};
use torii_store::{Change, KeyPrecondition, Op, View};

use crate::server::problem::{Problem, title};

/// Returns the deletes that must accompany the deletion of `key`, or an error if it may not be
/// deleted.
pub(crate) fn dependent_deletes(
    mode: &Mode,
    view: &View,
    key: &ResourceKey,
) -> Result<Vec<Change>, Problem> {
    if is_mesh(key) {
        if view
            .list_in(Dataplane::DESCRIPTOR.name, &key.name)
            .next()
            .is_some()
        {
            return Err(Problem::invalid_field(
                title::DELETE,
                "mesh",
                "unable to delete mesh, there are still some dataplanes attached",
            ));
        }
        return Ok(mesh_deletes(view, &key.name));
    }
    if key.kind.as_str() == Zone::DESCRIPTOR.name && *mode == Mode::Global {
        return Ok(zone_deletes(view, &key.name));
    }
    Ok(Vec::new())
}

pub(crate) fn is_mesh(key: &ResourceKey) -> bool {
    key.kind.as_str() == Mesh::DESCRIPTOR.name
}

/// Returns deletes for all resources in a mesh except Dataplanes, which block the deletion of their
/// mesh.
pub(crate) fn mesh_deletes(view: &View, mesh: &str) -> Vec<Change> {
    KINDS
        .iter()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.scope == Scope::Mesh && kind.name != Dataplane::DESCRIPTOR.name)
        .flat_map(|kind| view.list_in(kind.name, mesh))
        .map(|resource| delete_change(resource))
        .collect()
}

/// Returns deletes for the resources of a mesh that no longer exists, with the precondition that
/// the mesh is not recreated concurrently. Returns nothing if the mesh exists or has no resources.
/// Dataplanes are excluded because their zones delete them.
pub fn orphan_deletes(view: &View, mesh: &str) -> Vec<Change> {
    let key = ResourceKey::of::<Mesh>("", mesh);
    if view.get(&key).is_some() {
        return Vec::new();
    }
    let mut changes = mesh_deletes(view, mesh);
    if !changes.is_empty() {
        let absent = Change {
            key,
            expect: KeyPrecondition::Absent,
            op: Op::Delete,
        };
        changes.insert(0, absent);
    }
    changes
}

/// Returns deletes for the global control plane's copies of the resources that a zone owns.
fn zone_deletes(view: &View, zone: &str) -> Vec<Change> {
    view.iter()
        .filter(|resource| owner(resource) == Some(ResourceOwner::Zone(zone)))
        .map(|resource| delete_change(resource))
        .collect()
}

fn delete_change(resource: &Resource) -> Change {
    Change {
        key: resource.key.clone(),
        expect: KeyPrecondition::Modified(resource.modified.revision),
        op: Op::Delete,
    }
}

/// Owner of a resource according to its labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResourceOwner<'a> {
    /// The global control plane.
    Global,
    /// The named zone. The name is empty if the zone label is missing.
    Zone(&'a str),
}

/// Returns the owner, or `None` if the resource has no origin label and so belongs to the local
/// control plane.
pub(crate) fn owner(resource: &Resource) -> Option<ResourceOwner<'_>> {
    match resource.label(label::ORIGIN)? {
        "global" => Some(ResourceOwner::Global),
        "zone" => Some(ResourceOwner::Zone(
            resource.label(label::ZONE).unwrap_or_default(),
        )),
        _ => None,
    }
}
