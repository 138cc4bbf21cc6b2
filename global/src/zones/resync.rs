//! Zones that have to tell everything again: what they had told is gone here, and they do not know it (kds §10.2 P14). Their
//! streams end, and new ones begin with all there is.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::kinds::{Mesh, Zone};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource};
use torii_store::{ResourceChange, Store, StoreEvent};

use super::registry::{Direction, ZoneRegistry};

const REPLACED: &str = "a backup has taken the place of what the zone had told, or this node was far behind: the zone tells it again";
const DELETED: &str = "the Zone was deleted while the zone is connected: it begins anew";
const RETURNED: &str =
    "a mesh is there again, but not what the zone had in it: the zone tells it again";

/// Ends the streams of such zones at this node, until the store stops.
pub(crate) async fn resync(store: Store, roster: ZoneRegistry) {
    let mut feed = store.watch(store.view().revision());
    let mut meshes = DeletedMeshes::default();
    while let Some(event) = feed.next().await {
        let StoreEvent::Batch(batch) = event else {
            roster.end(REPLACED, |_, direction| direction == Direction::Up);
            continue;
        };
        let deleted = deleted_zones(&batch.changes);
        if !deleted.is_empty() {
            // All of them: the zone also lost the private keys of meshes, and shows its right to them with a new connection.
            roster.end(DELETED, |zone, _| deleted.contains(zone));
        }
        let lacking = meshes.follow(&batch.changes);
        if !lacking.is_empty() {
            let is_meant =
                |zone: &str, direction| direction == Direction::Up && lacking.contains(zone);
            roster.end(RETURNED, is_meant);
        }
    }
}

fn deleted_zones(changes: &[ResourceChange]) -> BTreeSet<&str> {
    let zones = changes.iter().filter(|changed| {
        changed.key.kind.as_str() == Zone::DESCRIPTOR.name && changed.after.is_none()
    });
    zones.map(|changed| changed.key.name.as_str()).collect()
}

/// Meshes that were deleted, each with the zones that had something in it.
#[derive(Debug, Default)]
struct DeletedMeshes(BTreeMap<String, BTreeSet<String>>);

impl DeletedMeshes {
    /// Learns of changes. Returns the zones that had something in a mesh that is there again. PURE.
    fn follow(&mut self, changes: &[ResourceChange]) -> BTreeSet<String> {
        let mut lacking = BTreeSet::new();
        for ResourceChange { key, before, after } in changes {
            if key.kind.as_str() != Mesh::DESCRIPTOR.name {
                continue;
            }
            match (before, after) {
                (_, None) => drop(self.0.entry(key.name.clone()).or_default()),
                (None, Some(_)) => lacking.extend(self.0.remove(&key.name).unwrap_or_default()),
                _ => {}
            }
        }
        if self.0.is_empty() {
            return lacking;
        }
        for ResourceChange { key, before, after } in changes {
            if let (Some(before), None) = (before, after)
                && let Some(zones) = self.0.get_mut(&key.mesh)
            {
                zones.extend(teller(before).map(str::to_owned));
            }
        }
        lacking
    }
}

/// The zone that a resource is a copy of.
fn teller(resource: &Resource) -> Option<&str> {
    let is_told = resource.label(label::ORIGIN) == Some("zone");
    resource.label(label::ZONE).filter(|_| is_told)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use torii_resource::kinds::Timeout;

    use super::*;

    #[test]
    fn a_zone_is_asked_again_for_what_it_had_in_a_mesh_that_comes_back() {
        let mesh = |name| {
            Resource::new::<Mesh>("", name, &<Mesh as torii_resource::Kind>::Spec::default())
        };
        let of_zone = |mesh: &str, zone: &str| {
            let spec = <Timeout as torii_resource::Kind>::Spec::default();
            let mut told = Resource::new::<Timeout>(mesh, zone, &spec);
            told.labels
                .extend([(label::ORIGIN, "zone"), (label::ZONE, zone)]);
            told
        };
        let change = |resource: Resource, is_there: bool| {
            let key = resource.key.clone();
            let (now, other) = (Some(Arc::new(resource)), None);
            let (before, after) = if is_there { (other, now) } else { (now, other) };
            ResourceChange { key, before, after }
        };
        let mut meshes = DeletedMeshes::default();
        let mut follow = |changes: Vec<ResourceChange>| Vec::from_iter(meshes.follow(&changes));
        let gone = |resource| change(resource, false);
        assert!(follow(vec![gone(of_zone("a", "north"))]).is_empty());
        assert!(follow(vec![gone(of_zone("a", "east")), gone(mesh("a"))]).is_empty());
        // It came between the look and the deletion.
        assert!(follow(vec![gone(of_zone("a", "west"))]).is_empty());
        assert!(follow(vec![gone(of_zone("b", "south")), change(mesh("b"), true)]).is_empty());
        assert_eq!(follow(vec![change(mesh("a"), true)]), ["east", "west"]);
        assert!(follow(vec![gone(of_zone("a", "east"))]).is_empty());
        assert!(follow(vec![change(mesh("a"), true)]).is_empty());
    }
}
