//! [`KindEntry`], the type-erased form of a [`Kind`] or a [`JsonKind`].

use std::fmt;
use std::sync::OnceLock;

use prost::Message;
use serde_json::Value;

use crate::json_kind::{self, JsonKind};
use crate::meta::Resource;
use crate::policy::{PolicyEntry, PolicyKind};
use crate::registry::KINDS;
use crate::targetref::{TargetRefKind, TargetRefPolicy};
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
    /// Decodes the spec once, then validates and defaults it.
    fn new<K: Kind>(
        spec: &[u8],
        context: &AdmissionContext<'_>,
    ) -> Result<Self, prost::DecodeError> {
        let mut spec = K::Spec::decode(spec)?;
        // Like Kuma, validate the submitted spec before applying defaults (resources §3.14).
        let (violations, strict_violations) = (
            K::validate(&spec, context),
            K::validate_strict(&spec, context),
        );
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

type ValidateFn = fn(&[u8], &AdmissionContext<'_>) -> Result<ValidatedSpec, prost::DecodeError>;

type DecodePolicyFn = fn(&Resource, &Value) -> TargetRefPolicy;

/// A type-erased kind, for code that handles all kinds uniformly.
#[derive(Clone, Copy, Debug)]
pub struct KindEntry {
    /// Static properties of the kind.
    pub descriptor: Descriptor,
    /// Policy-specific properties, or `None` if the kind is not a policy.
    pub policy: Option<PolicyEntry>,
    /// See [`JsonKind::SYSTEM_NAMESPACE_ONLY`].
    pub(crate) system_namespace_only: bool,
    /// See [`TargetRefKind::GATEWAY_TARGET_SYSTEM_ONLY`].
    pub(crate) gateway_target_system_only: bool,
    /// See [`JsonKind::STORED_ONLY`].
    stored_only: bool,
    validator: Validator,
}

/// How the specs of a kind are validated and defaulted.
#[derive(Clone, Copy, Debug)]
enum Validator {
    /// With the kind's [`Kind`] implementation.
    Message {
        validate: ValidateFn,
        warnings: fn(&[u8]) -> Result<Violations, prost::DecodeError>,
        normalize: fn(&[u8]) -> Result<Vec<u8>, prost::DecodeError>,
    },
    /// With the kind's [`JsonKind`] implementation. The functions take the result of `schema`.
    Json {
        schema: fn() -> Value,
        validate: fn(&[u8], &Value, &AdmissionContext<'_>) -> ValidatedSpec,
        warnings: fn(&[u8], &Value) -> Violations,
        decode_policy: Option<DecodePolicyFn>,
    },
}

impl KindEntry {
    /// Returns the entry for kind `K`.
    pub const fn new<K: Kind>() -> Self {
        Self {
            descriptor: K::DESCRIPTOR,
            policy: None,
            system_namespace_only: false,
            gateway_target_system_only: false,
            stored_only: false,
            validator: Validator::Message {
                validate: ValidatedSpec::new::<K>,
                warnings: |spec| Ok(K::warnings(&K::Spec::decode(spec)?)),
                normalize: |spec| Ok(K::Spec::decode(spec)?.encode_to_vec()),
            },
        }
    }

    /// Returns the entry for policy kind `K`.
    pub const fn policy<K: PolicyKind>() -> Self {
        let mut entry = Self::new::<K>();
        entry.policy = Some(PolicyEntry::new::<K>());
        entry
    }

    /// Returns the entry for JSON kind `K`.
    pub const fn json<K: JsonKind>() -> Self {
        Self::with_json_spec::<K>(None)
    }

    /// Returns the entry for targetRef policy kind `K`.
    pub const fn target_ref_policy<K: TargetRefKind>() -> Self {
        let mut entry = Self::with_json_spec::<K>(Some(TargetRefPolicy::decode::<K>));
        entry.gateway_target_system_only = K::GATEWAY_TARGET_SYSTEM_ONLY;
        entry
    }

    const fn with_json_spec<K: JsonKind>(decode_policy: Option<DecodePolicyFn>) -> Self {
        Self {
            descriptor: K::DESCRIPTOR,
            policy: None,
            system_namespace_only: K::SYSTEM_NAMESPACE_ONLY,
            gateway_target_system_only: false,
            stored_only: K::STORED_ONLY,
            validator: Validator::Json {
                schema: json_kind::schema::<K>,
                validate: json_kind::validate::<K>,
                warnings: json_kind::warnings::<K>,
                decode_policy,
            },
        }
    }

    /// Returns whether this is a targetRef policy kind.
    pub fn is_target_ref_policy(&self) -> bool {
        matches!(
            self.validator,
            Validator::Json {
                decode_policy: Some(_),
                ..
            }
        )
    }

    /// Returns whether Torii only stores the kind and syncs it to Kuma zones.
    pub fn is_stored_only(&self) -> bool {
        self.stored_only
    }

    /// Decodes a resource of this kind, or returns `None` if it is not a targetRef policy kind.
    pub fn decode_target_ref_policy(&self, resource: &Resource) -> Option<TargetRefPolicy> {
        match self.validator {
            Validator::Json { decode_policy, .. } => {
                Some(decode_policy?(resource, self.json_schema()))
            }
            Validator::Message { .. } => None,
        }
    }

    /// Returns the schema that is derived from the spec of a [`JsonKind`], or `Null` for any other
    /// kind.
    pub(crate) fn json_schema(&self) -> &'static Value {
        static SCHEMAS: [OnceLock<Value>; KINDS.len()] = [const { OnceLock::new() }; KINDS.len()];
        let mut cells = KINDS.iter().zip(&SCHEMAS);
        let cell = cells.find(|(kind, _)| kind.descriptor.name == self.descriptor.name);
        match (self.validator, cell) {
            (Validator::Json { schema, .. }, Some((_, cell))) => cell.get_or_init(schema),
            _ => &Value::Null,
        }
    }

    /// Validates an encoded spec and applies its defaults.
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn validate(
        &self,
        spec: &[u8],
        context: &AdmissionContext<'_>,
    ) -> Result<ValidatedSpec, prost::DecodeError> {
        match self.validator {
            Validator::Message { validate, .. } => validate(spec, context),
            Validator::Json { validate, .. } => Ok(validate(spec, self.json_schema(), context)),
        }
    }

    /// Returns the warnings for an encoded spec (see [`Kind::warnings`]).
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn warnings(&self, spec: &[u8]) -> Result<Violations, prost::DecodeError> {
        match self.validator {
            Validator::Message { warnings, .. } => warnings(spec),
            Validator::Json { warnings, .. } => Ok(warnings(spec, self.json_schema())),
        }
    }

    /// Returns the canonical encoding of a spec: maps are sorted, and default values and unknown
    /// fields are omitted. JSON specs are unchanged.
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn normalize(&self, spec: &[u8]) -> Result<Vec<u8>, prost::DecodeError> {
        match self.validator {
            Validator::Message { normalize, .. } => normalize(spec),
            Validator::Json { .. } => Ok(spec.to_vec()),
        }
    }
}
