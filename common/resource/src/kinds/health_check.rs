//! HealthCheck: active health checking of a destination's endpoints.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::HealthCheck as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_root;
use crate::violation::Violations;

/// The `HealthCheck` kind.
#[derive(Clone, Copy, Debug)]
pub struct HealthCheck;

impl Kind for HealthCheck {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "HealthCheck",
        "health-checks",
        &["health-check", "healthchecks"],
        "kuma.mesh.v1alpha1.HealthCheck",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }
}

connection_policy!(HealthCheck applies_to Listener, Client);
