//! ExternalService: a destination outside any mesh that proxies reach by a service name.

#[cfg(test)]
mod tests;
mod validate;

use torii_proto::kuma::mesh::v1alpha1::ExternalService as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::validation::check_root;
use crate::violation::Violations;

/// The `ExternalService` kind.
#[derive(Clone, Copy, Debug)]
pub struct ExternalService;

impl Kind for ExternalService {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "ExternalService",
        "external-services",
        &["external-service"],
        "kuma.mesh.v1alpha1.ExternalService",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check(spec, checker))
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| validate::check_strict(spec, checker))
    }
}
