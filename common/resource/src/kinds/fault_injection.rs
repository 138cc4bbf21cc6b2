//! FaultInjection: delays, errors and slow answers on purpose.

mod bandwidth;
#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::FaultInjection as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::violation::Violations;

/// The kind `FaultInjection`.
#[derive(Clone, Copy, Debug)]
pub struct FaultInjection;

impl FaultInjection {
    /// The limit of a `responseBandwidth` such as `50 mbps`, in kilobits per second. `None`: it is not one.
    pub fn kbps(limit: &str) -> Option<u64> {
        bandwidth::kbps(limit)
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
        validate::check(spec)
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate::check_strict(spec)
    }
}

connection_policy!(FaultInjection governs Listener, Sidecar);
