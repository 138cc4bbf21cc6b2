//! RateLimit: limits the number of requests that a proxy allows per interval.

#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::RateLimit as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::tags::{ANY, SERVICE};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `RateLimit` kind.
#[derive(Clone, Copy, Debug)]
pub struct RateLimit;

impl RateLimit {
    /// Returns whether the policy conflicts with an ExternalService for `service`. It does if a
    /// destination selects that service, or all services, together with other tags, which cannot be
    /// evaluated for an external service (policies §4.2, §4.6).
    pub fn conflicts_with_external_service(spec: &Spec, service: &str) -> bool {
        spec.destinations.iter().any(|selector| {
            selector.r#match.len() > 1
                && selector
                    .r#match
                    .get(SERVICE)
                    .is_some_and(|name| name == service || name == ANY)
        })
    }
}

impl Kind for RateLimit {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "RateLimit",
        "rate-limits",
        &["rate-limit"],
        "kuma.mesh.v1alpha1.RateLimit",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check_strict(spec, checker))
    }
}

connection_policy!(RateLimit applies_to Listener, Sidecar, Client);
