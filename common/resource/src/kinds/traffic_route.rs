//! TrafficRoute: where the outbounds of sidecars lead. Gateways route by MeshGatewayRoute: it has no effect on them.

mod http;
#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::violation::Violations;

/// The kind `TrafficRoute`.
#[derive(Clone, Copy, Debug)]
pub struct TrafficRoute;

impl Kind for TrafficRoute {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "TrafficRoute",
        "traffic-routes",
        &["traffic-route"],
        "kuma.mesh.v1alpha1.TrafficRoute",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate::check(spec)
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate_strict::check(spec)
    }
}

connection_policy!(TrafficRoute governs Gateway, Client);
