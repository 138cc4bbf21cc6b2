//! The [`Kind`] trait with its properties, and the result of validating a spec.

use std::fmt;

use prost::Message;

use crate::violation::Violations;

pub use torii_core::kind::{
    Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Mode, Scope, SyncFlags,
};

/// The result of validating and defaulting a spec.
#[derive(Clone)]
pub struct ValidatedSpec {
    /// Violations of Kuma's rules (see [`Kind::validate`]).
    pub violations: Violations,
    /// Violations that only apply to REST and CLI writes (see [`Kind::validate_strict`]).
    pub strict_violations: Violations,
    /// Labels derived from the spec.
    pub labels: ComputedLabels,
    /// The canonically encoded spec, with defaults applied.
    pub spec: Vec<u8>,
}

impl ValidatedSpec {
    /// Returns the result for a spec that cannot be parsed.
    pub(crate) fn rejected(violations: Violations, spec: &[u8]) -> Self {
        Self {
            violations,
            strict_violations: Violations::new(),
            labels: Vec::new(),
            spec: spec.to_vec(),
        }
    }

    /// Decodes the spec once, then validates and defaults it.
    pub(crate) fn new<K: Kind>(
        spec: &[u8],
        context: &AdmissionContext<'_>,
    ) -> Result<Self, prost::DecodeError> {
        let mut spec = K::Spec::decode(spec)?;
        // Like Kuma, validate the submitted spec before applying defaults (resources §3.14).
        let violations = K::validate(&spec, context);
        let strict_violations = K::validate_strict(&spec, context);
        K::set_defaults(&mut spec, context);
        Ok(Self {
            violations,
            strict_violations,
            labels: K::computed_labels(&spec),
            spec: spec.encode_to_vec(),
        })
    }
}

impl fmt::Debug for ValidatedSpec {
    /// Omits the spec, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValidatedSpec")
            .field("violations", &self.violations)
            .field("strict", &self.strict_violations)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish()
    }
}
