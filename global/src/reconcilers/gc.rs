//! The removal of what lost its mesh.
//!
//! A mesh goes together with everything in it ([`torii_api::write::delete`]). What came into it between the look and the
//! commit is left, when the node that removed it died before it looked again.

use std::collections::BTreeSet;

use jiff::Timestamp;

use torii_api::orphans;
use torii_reconcile::{ReconcilePlan, Reconciler};
use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_store::{Proposal, ResourceChange, View};

/// Wants nothing in a mesh that is not there, Dataplanes apart: their zones take them back.
#[derive(Debug)]
pub(crate) struct OrphanCollector;

impl Reconciler for OrphanCollector {
    const NAME: &'static str = "orphans";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        changed.key.kind.as_str() == Mesh::DESCRIPTOR.name && changed.after.is_none()
    }

    /// Looks at everything: a mesh is seldom removed.
    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let meshes: BTreeSet<&str> = view
            .iter()
            .map(|resource| resource.key.mesh.as_str())
            .filter(|mesh| !mesh.is_empty())
            .collect();
        let changes = meshes.into_iter().flat_map(|mesh| orphans(view, mesh));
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
    fn what_is_in_a_mesh_that_is_gone_goes_and_nothing_else() {
        let view = View::from_iter([
            empty::<Mesh>("", "here"),
            empty::<Timeout>("here", "t"),
            empty::<Timeout>("gone", "t"),
            empty::<MeshGateway>("gone", "g"),
            empty::<Dataplane>("gone", "d"),
        ]);
        let wish = OrphanCollector.wish(&view, Timestamp::UNIX_EPOCH);
        let gone = wish.proposal.changes.iter();
        let gone: Vec<_> = gone.filter(|change| change.op == Op::Delete).collect();
        let names = gone.iter().map(|change| change.key.to_string());
        assert_eq!(
            names.collect::<Vec<_>>(),
            ["Mesh gone", "MeshGateway gone/g", "Timeout gone/t"]
        );
        // On condition that nobody makes the mesh anew meanwhile.
        assert_eq!(gone[0].expect, KeyPrecondition::Absent);
    }
}
