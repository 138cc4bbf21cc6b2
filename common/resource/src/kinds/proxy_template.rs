//! ProxyTemplate: changes of what a proxy's Envoy gets, in Envoy's own terms.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::proxy_policy;
use crate::violation::Violations;

/// The kind `ProxyTemplate`.
#[derive(Clone, Copy, Debug)]
pub struct ProxyTemplate;

impl Kind for ProxyTemplate {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "ProxyTemplate",
        "proxytemplates",
        &["proxy-template"],
        "kuma.mesh.v1alpha1.ProxyTemplate",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate::check(spec)
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate_strict::check(spec)
    }
}

proxy_policy!(ProxyTemplate governs Gateway);
