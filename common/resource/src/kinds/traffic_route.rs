//! TrafficRoute: routes the outbound traffic of sidecars. It has no effect on gateways, which use
//! MeshGatewayRoute.

mod http;
mod target;
#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_root;
use crate::violation::Violations;

/// The `TrafficRoute` kind.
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
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }
}

connection_policy!(TrafficRoute applies_to Gateway, Client);
