//! Forces a zone to resync when its resources were removed here without its knowledge (kds §10.2
//! P14).
//!
//! Closing the zone's streams makes it reconnect and send a full snapshot.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::kinds::{Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource};
use torii_store::{ResourceChange, Store, StoreEvent};

use super::registry::{Direction, ZoneRegistry};

const STATE_REPLACED: &str =
    "resync required: the state was restored from a backup, or this node fell too far behind";
const ZONE_DELETED: &str = "resync required: the Zone was deleted while the zone was connected";
const MESH_RECREATED: &str = "resync required: a mesh was recreated without the zone's resources";

/// Above this number, deleted meshes in which no zone had resources are forgotten. Such a mesh is
/// tracked only for a resource that was created while it was being deleted.
const MAX_DELETED_MESHES: usize = 1_024;

/// Closes this node's streams of the zones that need a resync, until the store stops.
pub(crate) async fn resync(store: Store, registry: ZoneRegistry) {
    let mut events = store.watch(store.view().revision());
    let mut meshes = DeletedMeshes::default();
    while let Some(event) = events.next().await {
        let StoreEvent::Batch(batch) = event else {
            registry.close_streams(STATE_REPLACED, |_, direction| {
                direction == Direction::ZoneToGlobal
            });
            continue;
        };
        let deleted = deleted_zones(&batch.changes);
        if !deleted.is_empty() {
            // Close all streams, because the zone has also lost its mesh keys and sends its
            // attestations only on a new connection.
            registry.close_streams(ZONE_DELETED, |zone, _| deleted.contains(zone));
        }
        let affected = meshes.apply(&batch.changes);
        if !affected.is_empty() {
            let is_affected = |zone: &str, direction| {
                direction == Direction::ZoneToGlobal && affected.contains(zone)
            };
            registry.close_streams(MESH_RECREATED, is_affected);
        }
    }
}

fn deleted_zones(changes: &[ResourceChange]) -> BTreeSet<&str> {
    let zones = changes.iter().filter(|changed| {
        changed.key.kind.as_str() == Zone::DESCRIPTOR.name && changed.after.is_none()
    });
    zones.map(|changed| changed.key.name.as_str()).collect()
}

/// Deleted meshes, each with the zones that had resources in it.
#[derive(Debug, Default)]
struct DeletedMeshes(BTreeMap<String, BTreeSet<String>>);

impl DeletedMeshes {
    /// Applies changes and returns the zones that had resources in a mesh that was just recreated.
    fn apply(&mut self, changes: &[ResourceChange]) -> BTreeSet<String> {
        if self.0.len() > MAX_DELETED_MESHES {
            self.0.retain(|_, zones| !zones.is_empty());
        }
        let mut affected = BTreeSet::new();
        for ResourceChange { key, before, after } in changes {
            if key.kind.as_str() != Mesh::DESCRIPTOR.name {
                continue;
            }
            match (before, after) {
                (_, None) => drop(self.0.entry(key.name.clone()).or_default()),
                (None, Some(_)) => affected.extend(self.0.remove(&key.name).unwrap_or_default()),
                _ => {}
            }
        }
        if self.0.is_empty() {
            return affected;
        }
        for ResourceChange { key, before, after } in changes {
            if let (Some(before), None) = (before, after)
                && let Some(zones) = self.0.get_mut(&key.mesh)
            {
                zones.extend(origin_zone(before).map(str::to_owned));
            }
        }
        affected
    }
}

/// Returns the zone that a resource was synced from.
fn origin_zone(resource: &Resource) -> Option<&str> {
    if resource.label(label::ORIGIN) != Some("zone") {
        return None;
    }
    resource.label(label::ZONE)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use torii_resource::kinds::Timeout;

    use super::*;

    #[test]
    fn recreating_mesh_resyncs_zones_that_had_resources_in_it() {
        let mesh = |name: &str| {
            Resource::new::<Mesh>("", name, &<Mesh as torii_resource::Kind>::Spec::default())
        };
        let zone_resource = |mesh: &str, zone: &str| {
            let spec = <Timeout as torii_resource::Kind>::Spec::default();
            let mut resource = Resource::new::<Timeout>(mesh, zone, &spec);
            resource
                .labels
                .extend([(label::ORIGIN, "zone"), (label::ZONE, zone)]);
            resource
        };
        let change = |resource: Resource, is_created: bool| {
            let key = resource.key.clone();
            let now = Some(Arc::new(resource));
            let other = None;
            let (before, after) = if is_created {
                (other, now)
            } else {
                (now, other)
            };
            ResourceChange { key, before, after }
        };
        let mut meshes = DeletedMeshes::default();
        let mut apply = |changes: Vec<ResourceChange>| Vec::from_iter(meshes.apply(&changes));
        let deleted = |resource| change(resource, false);
        assert!(apply(vec![deleted(zone_resource("a", "north"))]).is_empty());
        assert!(
            apply(vec![
                deleted(zone_resource("a", "east")),
                deleted(mesh("a"))
            ])
            .is_empty()
        );
        // A resource that was created between planning and committing the mesh deletion.
        assert!(apply(vec![deleted(zone_resource("a", "west"))]).is_empty());
        assert!(
            apply(vec![
                deleted(zone_resource("b", "south")),
                change(mesh("b"), true)
            ])
            .is_empty()
        );
        assert_eq!(apply(vec![change(mesh("a"), true)]), ["east", "west"]);
        assert!(apply(vec![deleted(zone_resource("a", "east"))]).is_empty());
        assert!(apply(vec![change(mesh("a"), true)]).is_empty());

        apply(vec![
            deleted(mesh("a")),
            deleted(zone_resource("a", "east")),
        ]);
        for number in 0..3 * MAX_DELETED_MESHES {
            apply(vec![deleted(mesh(&format!("mesh-{number}")))]);
        }
        assert_eq!(apply(vec![change(mesh("a"), true)]), ["east"]);
        assert!(meshes.0.len() <= MAX_DELETED_MESHES + 1);
    }
}
