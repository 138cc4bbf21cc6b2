//! Garbage-collects resources whose mesh was deleted.
//!
//! Deleting a mesh deletes its resources too ([`torii_api::resources::write::delete`]). A resource created
//! between planning and committing that deletion is left behind if the node crashes before it
//! checks again.

use std::collections::BTreeSet;

use jiff::Timestamp;

use torii_api::orphan_deletes;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_store::{Proposal, ResourceChange, View};

/// Deletes the resources of meshes that no longer exist, except Dataplanes, which their zones
/// delete.
#[derive(Debug)]
pub(crate) struct OrphanCollector;

impl Reconciler for OrphanCollector {
    const NAME: &'static str = "garbage-collector";

    fn is_triggered_by(&self, changed: &ResourceChange) -> bool {
        changed.key.kind.as_str() == Mesh::DESCRIPTOR.name && changed.after.is_none()
    }

    /// Scans all resources, which is acceptable because meshes are rarely deleted.
    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let meshes: BTreeSet<&str> = view
            .iter()
            .map(|resource| resource.key.mesh.as_str())
            .filter(|mesh| !mesh.is_empty())
            .collect();
        let changes = meshes
            .into_iter()
            .flat_map(|mesh| orphan_deletes(view, mesh));
        let proposal = Proposal {
            changes: changes.collect(),
            ..Proposal::default()
        };
        ReconcilePlan {
            proposal,
            ..ReconcilePlan::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Resource;
    use torii_resource::kinds::{Dataplane, MeshGateway, Timeout};
    use torii_store::{KeyPrecondition, Op};

    use super::*;

    fn empty<K: torii_resource::Kind>(mesh: &str, name: &str) -> Resource {
        Resource::new::<K>(mesh, name, &K::Spec::default())
    }

    #[test]
    fn only_resources_of_deleted_meshes_are_collected() {
        let view = View::from_iter([
            empty::<Mesh>("", "here"),
            empty::<Timeout>("here", "t"),
            empty::<Timeout>("gone", "t"),
            empty::<MeshGateway>("gone", "g"),
            empty::<Dataplane>("gone", "d"),
        ]);
        let plan = OrphanCollector.reconcile(&view, Timestamp::UNIX_EPOCH);
        let deleted: Vec<_> = plan
            .proposal
            .changes
            .iter()
            .filter(|change| change.op == Op::Delete)
            .collect();
        let names = deleted.iter().map(|change| change.key.to_string());
        assert_eq!(
            names.collect::<Vec<_>>(),
            ["Mesh gone", "MeshGateway gone/g", "Timeout gone/t"]
        );
        // The deletion is conditional on the mesh not being recreated in the meantime.
        assert_eq!(deleted[0].expect, KeyPrecondition::Absent);
    }
}
