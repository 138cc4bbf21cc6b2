//! MeshGatewayRoute: routes the requests and connections that a MeshGateway's listeners accept.

mod header;
mod shadowed;
#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::MeshGatewayRoute as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `MeshGatewayRoute` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshGatewayRoute;

impl Kind for MeshGatewayRoute {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "MeshGatewayRoute",
        plural: "meshgatewayroutes",
        aliases: &[],
        short_names: &["mgr", "route"],
        scope: Scope::Mesh,
        sync: SyncFlags::GLOBAL_TO_ZONE,
        access: Access::Open,
        message: "kuma.mesh.v1alpha1.MeshGatewayRoute",
        hashed: true,
        namespaced: false,
    };

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_root(|checker| shadowed::check(spec, checker))
    }
}
