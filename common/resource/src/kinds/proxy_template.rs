//! ProxyTemplate: modifies a proxy's Envoy configuration using Envoy's own API.

#[cfg(test)]
mod tests;
mod validate;
mod validate_strict;

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::proxy_policy;
use crate::violation::Violations;

/// The `ProxyTemplate` kind.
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

proxy_policy!(ProxyTemplate applies_to Gateway);
