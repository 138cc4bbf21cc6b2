//! MeshGatewayRoute: routes the requests and connections that a MeshGateway's listeners accept.

mod header;
mod route_match;
mod shadowed;
#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::MeshGatewayRoute as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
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
        validate::check(spec)
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate_strict::check(spec)
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        shadowed::check(spec)
    }
}
