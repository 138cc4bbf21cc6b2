//! FaultInjection: injects delays, errors and response bandwidth limits.

mod bandwidth;
#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::FaultInjection as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_root;
use crate::violation::Violations;

/// The `FaultInjection` kind.
#[derive(Clone, Copy, Debug)]
pub struct FaultInjection;

impl FaultInjection {
    /// Parses a `responseBandwidth` limit such as `50 mbps` into kilobits per second. Returns
    /// `None` if it is invalid.
    pub fn parse_kbps(limit: &str) -> Option<u64> {
        bandwidth::parse_kbps(limit)
    }
}

impl Kind for FaultInjection {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "FaultInjection",
        "fault-injections",
        &["fault-injection"],
        "kuma.mesh.v1alpha1.FaultInjection",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check_strict(spec, checker))
    }
}

connection_policy!(FaultInjection applies_to Listener, Sidecar);
