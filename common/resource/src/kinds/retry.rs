//! Retry: when to retry a failed request or connection attempt.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::Retry as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::check_root;
use crate::violation::Violations;

/// The `Retry` kind.
#[derive(Clone, Copy, Debug)]
pub struct Retry;

impl Kind for Retry {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor =
        Descriptor::policy("Retry", "retries", &[], "kuma.mesh.v1alpha1.Retry");

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate_strict::check(spec, checker))
    }
}

connection_policy!(Retry applies_to Listener, Client);
