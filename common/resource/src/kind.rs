//! The [`Kind`] trait, kind descriptors, and their type-erased form, [`KindEntry`].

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

/// Whether resources of a kind belong to a mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Mesh-scoped. The key includes the mesh name.
    Mesh,
    /// Not mesh-scoped. The key's mesh is empty.
    Global,
}

/// Who can access a kind through the REST API (control-plane-api §8.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Any authenticated user can read. Writing requires write permission.
    Open,
    /// Admins only, including for listing.
    Admin,
    /// Not exposed through the REST API.
    Internal,
}

/// The type of control plane on which a rule is evaluated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The global control plane.
    Global,
    /// The zone control plane with this name.
    Zone(String),
}

/// KDS flags of a kind (resources §1.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncFlags {
    /// Zones subscribe to the kind.
    pub consumed_by_zone: bool,
    /// The global control plane subscribes to the kind.
    pub consumed_by_global: bool,
    /// Zones can own resources of the kind.
    pub provided_by_zone: bool,
    /// The global control plane can own resources of the kind.
    pub provided_by_global: bool,
}

impl SyncFlags {
    /// Written on the global control plane and synced to zones.
    pub const GLOBAL_TO_ZONE: Self = Self::flags(true, false, false, true);
    /// Written in zones and synced to the global control plane.
    pub const ZONE_TO_GLOBAL: Self = Self::flags(false, true, true, false);
    /// Written on either side and synced in both directions.
    pub const BOTH: Self = Self::flags(true, true, true, true);
    /// Written in zones, synced to the global control plane, and forwarded to the other zones
    /// (kds §4.2, column X).
    pub const ACROSS_ZONES: Self = Self::flags(true, true, true, false);
    /// Written on either side, but synced only from global to zone.
    pub const GLOBAL_TO_ZONE_AND_LOCAL: Self = Self::flags(true, false, true, true);
    /// Written on either side and never synced.
    pub const LOCAL: Self = Self::flags(false, false, true, true);
    /// Written in zones and never synced.
    pub const ZONE_ONLY: Self = Self::flags(false, false, true, false);

    const fn flags(
        consumed_by_zone: bool,
        consumed_by_global: bool,
        provided_by_zone: bool,
        provided_by_global: bool,
    ) -> Self {
        Self {
            consumed_by_zone,
            consumed_by_global,
            provided_by_zone,
            provided_by_global,
        }
    }

    /// Returns whether only zones own resources of the kind. These mostly describe proxies and
    /// services.
    pub const fn is_zone_owned(self) -> bool {
        self.provided_by_zone && !self.provided_by_global
    }

    /// Returns whether the global control plane forwards one zone's resources to the other zones.
    pub const fn is_forwarded(self) -> bool {
        self.consumed_by_zone && self.provided_by_zone && !self.provided_by_global
    }

    /// Returns whether users can write the kind on this type of control plane.
    pub fn writable_in(self, mode: &Mode) -> bool {
        match mode {
            Mode::Global => self.provided_by_global,
            Mode::Zone(_) => self.provided_by_zone,
        }
    }
}

/// Static properties of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// Type name used in YAML and as the KDS type URL, e.g. `MeshGateway`.
    pub name: &'static str,
    /// REST path, e.g. `meshgateways`.
    pub plural: &'static str,
    /// Alternative REST paths.
    pub aliases: &'static [&'static str],
    /// Names that the CLI accepts in addition to `name` and `plural`, e.g. `dp`.
    pub short_names: &'static [&'static str],
    /// Mesh or global.
    pub scope: Scope,
    /// KDS directions.
    pub sync: SyncFlags,
    /// REST access.
    pub access: Access,
    /// Full name of the spec's protobuf message. Empty for a [`JsonKind`].
    pub message: &'static str,
    /// Whether a Kuma global control plane adds a hash suffix to names when syncing to a zone
    /// (kds §4.2).
    pub hashed: bool,
    /// Whether the Kubernetes object is namespaced.
    pub namespaced: bool,
}

impl Descriptor {
    /// Returns whether this is a [`JsonKind`].
    pub const fn is_json(&self) -> bool {
        self.message.is_empty()
    }

    /// Describes a mesh-scoped [`JsonKind`] (targetref §1.1).
    pub(crate) const fn json(
        name: &'static str,
        plural: &'static str,
        short_names: &'static [&'static str],
        sync: SyncFlags,
    ) -> Self {
        Self {
            sync,
            namespaced: true,
            ..Self::policy(name, plural, short_names, "")
        }
    }

    /// Describes a mesh-scoped kind that is written on the global control plane and synced to every
    /// zone, like all of Kuma's source/destination policies (resources §1.7, kds §4.2).
    pub(crate) const fn policy(
        name: &'static str,
        plural: &'static str,
        short_names: &'static [&'static str],
        message: &'static str,
    ) -> Self {
        Self {
            name,
            plural,
            aliases: &[],
            short_names,
            scope: Scope::Mesh,
            sync: SyncFlags::GLOBAL_TO_ZONE,
            access: Access::Open,
            message,
            hashed: true,
            namespaced: false,
        }
    }
}

/// Inputs to defaulting and validation, other than the spec.
#[derive(Clone, Debug)]
pub struct AdmissionContext<'a> {
    /// Global or zone.
    pub mode: &'a Mode,
    /// Mesh of the resource, empty for global scope.
    pub mesh: &'a str,
    /// Name of the resource.
    pub name: &'a str,
    /// True when the resource does not exist yet.
    pub create: bool,
}

/// A resource kind. Each file in `kinds/` implements one.
pub trait Kind: Send + Sync + 'static {
    /// The protobuf message of the spec.
    type Spec: Message + Default + Clone + PartialEq;

    /// Static properties of the kind.
    const DESCRIPTOR: Descriptor;

    /// Applies the defaults that the control plane stores with the resource (resources §3.14).
    fn set_defaults(_spec: &mut Self::Spec, _context: &AdmissionContext<'_>) {}

    /// Validates the spec with Kuma's rules. Must accept everything that Kuma stores, so that the
    /// same rules can be applied to resources received over KDS.
    fn validate(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations;

    /// Rejects specs that Kuma accepts but that Envoy rejects or that fail later. Applies to REST
    /// and CLI writes, but not to KDS (choices §1).
    fn validate_strict(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    /// Returns warnings about accepted specs that may not behave as intended. They are shown when
    /// the resource is written.
    fn warnings(_spec: &Self::Spec) -> Violations {
        Violations::new()
    }

    /// Returns the labels derived from the spec (kds §4.8), e.g. the proxy type.
    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        Vec::new()
    }
}

/// Label keys and values derived from a spec.
pub type ComputedLabels = Vec<(&'static str, String)>;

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
        matches!(
            self.descriptor.name,
            "MeshIdentity" | "MeshTrust" | "Workload"
        )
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
