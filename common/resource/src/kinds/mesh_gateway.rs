//! MeshGateway: the listeners of builtin gateways.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `MeshGateway` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshGateway;

impl Kind for MeshGateway {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "MeshGateway",
        plural: "meshgateways",
        aliases: &[],
        short_names: &["mgw"],
        scope: Scope::Mesh,
        sync: SyncFlags::BOTH,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.MeshGateway",
        hashed: true,
        namespaced: false,
    };

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }
}
