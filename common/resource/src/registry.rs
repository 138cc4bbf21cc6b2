//! The registry of all resource kinds, each as a type-erased [`KindEntry`].

mod listing;

use std::sync::OnceLock;

use prost::Message;
use serde_json::Value;

use crate::edge;
use crate::format::proto_json::nearest;
use crate::format::spec::decode_fields;
use crate::ignored_fields::IgnoredField;
use crate::json_kind::{JsonKind, Shape};
use crate::kind::{Access, AdmissionContext, Descriptor, Kind, ValidatedSpec};
use crate::meta::{KindName, Resource};
use crate::namespace::NamespaceAccess;
use crate::policy::{PolicyEntry, PolicyKind};
use crate::targetref::{TargetRefKind, TargetRefPolicy};
use crate::violation::Violations;
use crate::{gateway_api, ignored_fields, json_kind, kinds};

/// Every kind that this build supports, sorted by name.
// Not a `const`, because each crate that used it would compile every decoder again.
pub static KINDS: &[KindEntry] = &[
    KindEntry::json::<edge::ACMECertificate>().listed(),
    KindEntry::json::<edge::ACMEStatus>().unconfined(),
    KindEntry::json::<kinds::AccessRole>().listed(),
    KindEntry::json::<kinds::AccessRoleBinding>().listed(),
    KindEntry::json::<edge::AuthenticationPolicy>().listed(),
    KindEntry::json::<edge::AuthorizationPolicy>().listed(),
    KindEntry::json::<gateway_api::BackendService>()
        .listed()
        .unconfined(),
    KindEntry::json::<gateway_api::BackendTLSPolicy>().listed(),
    KindEntry::json::<edge::BackendTrafficPolicy>().listed(),
    KindEntry::json::<edge::BodyLimitPolicy>().listed(),
    KindEntry::json::<gateway_api::CABundle>(),
    KindEntry::json::<edge::CORSPolicy>().listed(),
    KindEntry::policy::<kinds::CircuitBreaker>(),
    KindEntry::json::<edge::ClientTrafficPolicy>().listed(),
    KindEntry::json::<edge::CompressionPolicy>().listed(),
    KindEntry::new::<kinds::Config>(),
    KindEntry::json::<gateway_api::ConfigMapData>(),
    KindEntry::new::<kinds::Dataplane>().unconfined(),
    KindEntry::json::<edge::ErrorPagePolicy>().listed(),
    KindEntry::new::<kinds::ExternalService>(),
    KindEntry::json::<kinds::FailoverPort>(),
    KindEntry::policy::<kinds::FaultInjection>(),
    KindEntry::json::<gateway_api::GRPCRoute>().listed(),
    KindEntry::json::<gateway_api::Gateway>().listed(),
    KindEntry::json::<gateway_api::GatewayClass>(),
    KindEntry::new::<kinds::GlobalSecret>(),
    KindEntry::json::<edge::GlobalTrafficPolicy>().listed(),
    KindEntry::json::<gateway_api::HTTPRoute>().listed(),
    KindEntry::json::<edge::HTTPRouteFilter>().listed(),
    KindEntry::policy::<kinds::HealthCheck>(),
    KindEntry::json::<kinds::HostnameGenerator>(),
    KindEntry::json::<edge::IssuerMetadata>().unconfined(),
    KindEntry::json::<gateway_api::KubernetesNamespace>(),
    KindEntry::json::<kinds::KubernetesService>().unconfined(),
    KindEntry::json::<gateway_api::ListenerSet>().listed(),
    KindEntry::new::<kinds::Mesh>(),
    KindEntry::target_ref_policy::<kinds::MeshAccessLog>(),
    KindEntry::target_ref_policy::<kinds::MeshCircuitBreaker>(),
    KindEntry::json::<kinds::MeshExternalService>(),
    KindEntry::target_ref_policy::<kinds::MeshFaultInjection>(),
    KindEntry::new::<kinds::MeshGateway>(),
    KindEntry::new::<kinds::MeshGatewayRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshHTTPRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshHealthCheck>(),
    KindEntry::json::<kinds::MeshIdentity>(),
    KindEntry::target_ref_policy::<kinds::MeshLoadBalancingStrategy>(),
    KindEntry::target_ref_policy::<kinds::MeshMetric>(),
    KindEntry::json::<kinds::MeshMultiZoneService>().unconfined(),
    KindEntry::json::<kinds::MeshOpenTelemetryBackend>(),
    KindEntry::target_ref_policy::<kinds::MeshPassthrough>(),
    KindEntry::target_ref_policy::<kinds::MeshProxyPatch>(),
    KindEntry::target_ref_policy::<kinds::MeshRateLimit>(),
    KindEntry::target_ref_policy::<kinds::MeshRetry>(),
    KindEntry::json::<kinds::MeshService>(),
    KindEntry::target_ref_policy::<kinds::MeshTCPRoute>(),
    KindEntry::target_ref_policy::<kinds::MeshTLS>(),
    KindEntry::target_ref_policy::<kinds::MeshTimeout>(),
    KindEntry::target_ref_policy::<kinds::MeshTrace>(),
    KindEntry::target_ref_policy::<kinds::MeshTrafficPermission>(),
    KindEntry::json::<kinds::MeshTrust>(),
    KindEntry::json::<kinds::MeshZoneAddress>(),
    KindEntry::json::<gateway_api::OpaqueSecret>().listed(),
    KindEntry::policy::<kinds::ProxyTemplate>(),
    KindEntry::policy::<kinds::RateLimit>(),
    KindEntry::json::<edge::RateLimitPolicy>().listed(),
    KindEntry::json::<gateway_api::ReferenceGrant>().listed(),
    KindEntry::json::<edge::RetainedMatches>().unconfined(),
    KindEntry::policy::<kinds::Retry>(),
    KindEntry::json::<kinds::RolloutStrategy>().listed(),
    KindEntry::new::<kinds::Secret>(),
    KindEntry::json::<edge::SessionPersistencePolicy>().listed(),
    KindEntry::json::<gateway_api::TCPRoute>().listed(),
    KindEntry::json::<gateway_api::TLSRoute>().listed(),
    KindEntry::json::<gateway_api::TLSSecret>().listed(),
    KindEntry::policy::<kinds::Timeout>(),
    KindEntry::policy::<kinds::TrafficLog>(),
    KindEntry::policy::<kinds::TrafficPermission>(),
    KindEntry::policy::<kinds::TrafficRoute>(),
    KindEntry::policy::<kinds::TrafficTrace>(),
    KindEntry::json::<gateway_api::UDPRoute>().listed(),
    KindEntry::policy::<kinds::VirtualOutbound>(),
    KindEntry::json::<kinds::Workload>().unconfined(),
    KindEntry::new::<kinds::Zone>(),
    KindEntry::new::<kinds::ZoneEgress>(),
    KindEntry::new::<kinds::ZoneIngress>(),
    KindEntry::json::<kinds::ZoneRollout>(),
];

/// Returns the kinds for which [`is_torii_only`] is false.
pub fn kuma_kinds() -> impl Iterator<Item = &'static KindEntry> {
    KINDS
        .iter()
        .filter(|kind| !is_torii_only(kind.descriptor.name))
}

/// Returns whether a kind has no `kuma.io` CRD and is unknown to Kuma's control planes and tools:
/// those of Gateway API, failover ports, rollouts, and roles and their bindings.
pub fn is_torii_only(kind: &str) -> bool {
    gateway_api::is_kind(kind)
        || kind == kinds::FailoverPort::DESCRIPTOR.name
        || kind == kinds::RolloutStrategy::DESCRIPTOR.name
        || kind == kinds::ZoneRollout::DESCRIPTOR.name
        || kinds::access_role::is_kind(kind)
}

/// Looks up a kind by its type name. Case-sensitive, as in YAML and on the wire.
pub fn by_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| kind.descriptor.name == name)
}

/// Looks up a kind by its REST path or an alias.
pub fn by_plural(path: &str) -> Option<&'static KindEntry> {
    KINDS
        .iter()
        .find(|kind| kind.descriptor.plural == path || kind.descriptor.aliases.contains(&path))
}

/// Looks up a kind from user input: a type name in any case, a REST path or a short name.
pub fn by_any_name(name: &str) -> Option<&'static KindEntry> {
    KINDS.iter().find(|kind| {
        let descriptor = &kind.descriptor;
        descriptor.name.eq_ignore_ascii_case(name)
            || descriptor.plural.eq_ignore_ascii_case(name)
            || descriptor.aliases.contains(&name)
            || descriptor.short_names.contains(&name)
    })
}

/// Suggests the kind whose name or path is closest to a mistyped `name`.
pub fn similar_to(name: &str) -> Option<&'static KindEntry> {
    let name = name.to_ascii_lowercase();
    let public_kinds = || {
        KINDS
            .iter()
            .filter(|kind| kind.descriptor.access != Access::Internal)
    };
    let plurals = || public_kinds().map(|kind| kind.descriptor.plural);
    let suggestion =
        nearest(&name, plurals()).or_else(|| nearest(&format!("{name}s"), plurals()))?;
    by_plural(suggestion)
}

/// Returns whether operators write resources of a kind, unlike those that only describe a zone's
/// proxies and services. False for a kind that this build does not know.
pub fn is_user_kind(kind: &KindName) -> bool {
    by_name(kind.as_str()).is_some_and(|entry| !entry.descriptor.sync.is_zone_owned())
}

type ValidateFn = fn(&[u8], &AdmissionContext<'_>) -> Result<ValidatedSpec, prost::DecodeError>;

type ValidateJsonFn = fn(Value, &Shape, &AdmissionContext<'_>) -> ValidatedSpec;

type DecodePolicyFn = fn(&Resource, &Shape) -> TargetRefPolicy;

/// A type-erased kind, for code that handles all kinds uniformly.
#[derive(Clone, Copy, Debug)]
pub struct KindEntry {
    /// Static properties of the kind.
    pub descriptor: Descriptor,
    /// Policy-specific properties, or `None` if the kind is not a policy.
    pub policy: Option<PolicyEntry>,
    /// What an object of the kind may do in an application namespace. Meaningless unless the kind
    /// is [namespaced](Descriptor::namespaced).
    pub namespace_access: NamespaceAccess,
    /// See [`TargetRefKind::GATEWAY_TARGET_SYSTEM_ONLY`].
    pub(crate) gateway_target_system_only: bool,
    /// Applies [`TargetRefKind::check_producer`] to the fields of a spec in a namespace.
    pub(crate) check_producer: fn(&Value, &str) -> Violations,
    /// Whether lists of kinds show it even if it is not [in use](Self::is_in_use). Other kinds work
    /// all the same.
    pub is_always_listed: bool,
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
    /// With the kind's [`JsonKind`] implementation. The functions take the shape of `schema`.
    Json {
        schema: fn() -> Value,
        validate: ValidateJsonFn,
        warnings: fn(&[u8], &Shape) -> Violations,
        decode_policy: Option<DecodePolicyFn>,
    },
}

impl KindEntry {
    /// Returns the entry for kind `K`.
    pub const fn new<K: Kind>() -> Self {
        Self {
            descriptor: K::DESCRIPTOR,
            policy: None,
            namespace_access: NamespaceAccess::Denied,
            gateway_target_system_only: false,
            check_producer: |_, _| Violations::new(),
            is_always_listed: false,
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
        if let Validator::Json { validate, .. } = &mut entry.validator {
            *validate = crate::targetref::kubernetes::validate::<K>;
        }
        // A spec that does not decode has no items to apply.
        entry.check_producer = |fields, namespace| {
            let spec = json_kind::from_value::<K>(fields);
            spec.map_or_else(
                |_| Violations::new(),
                |spec| K::check_producer(&spec, namespace),
            )
        };
        entry
    }

    /// Declares a kind that the users of a Gateway write.
    const fn listed(mut self) -> Self {
        self.is_always_listed = true;
        self
    }

    /// Declares the kind as [`NamespaceAccess::Unconfined`].
    const fn unconfined(mut self) -> Self {
        self.namespace_access = NamespaceAccess::Unconfined;
        self
    }

    const fn with_json_spec<K: JsonKind>(decode_policy: Option<DecodePolicyFn>) -> Self {
        Self {
            descriptor: K::DESCRIPTOR,
            policy: None,
            namespace_access: if K::SYSTEM_NAMESPACE_ONLY {
                NamespaceAccess::Denied
            } else {
                NamespaceAccess::Confined
            },
            gateway_target_system_only: false,
            check_producer: |_, _| Violations::new(),
            is_always_listed: false,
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

    /// Returns whether the Universal format has the kind's fields under `spec`, not at the top level.
    pub fn has_spec_field(&self) -> bool {
        self.descriptor.is_json() && !kinds::access_role::is_kind(self.descriptor.name)
    }

    /// Returns whether the owner of an application namespace can be allowed to write the kind. The
    /// isolation test in `torii-pipeline` covers each such kind.
    pub fn is_safe_for_tenants(&self) -> bool {
        self.descriptor.namespaced && self.namespace_access == NamespaceAccess::Confined
    }

    /// Returns whether Torii only stores the kind and syncs it to Kuma zones.
    pub fn is_stored_only(&self) -> bool {
        self.stored_only
    }

    /// Decodes a resource of this kind, or returns `None` if it is not a targetRef policy kind.
    pub fn decode_target_ref_policy(&self, resource: &Resource) -> Option<TargetRefPolicy> {
        match self.validator {
            Validator::Json { decode_policy, .. } => {
                Some(decode_policy?(resource, self.json_shape()))
            }
            Validator::Message { .. } => None,
        }
    }

    /// Returns the schema that is derived from the spec of a [`JsonKind`], or `Null` for any other
    /// kind.
    pub fn json_schema(&self) -> &'static Value {
        &self.derived().0
    }

    pub(crate) fn json_shape(&self) -> &'static Shape {
        &self.derived().1
    }

    fn derived(&self) -> &'static (Value, Shape) {
        /// The last one is for all kinds without a schema.
        static DERIVED: [OnceLock<(Value, Shape)>; KINDS.len() + 1] =
            [const { OnceLock::new() }; KINDS.len() + 1];
        let mut names = KINDS.iter().map(|kind| kind.descriptor.name);
        let index = names.position(|name| name == self.descriptor.name);
        let (schema, index): (fn() -> Value, _) = match (self.validator, index) {
            (Validator::Json { schema, .. }, Some(index)) => (schema, index),
            _ => (Value::default, KINDS.len()),
        };
        DERIVED[index].get_or_init(|| {
            let schema = schema();
            let shape = Shape::new(&schema);
            (schema, shape)
        })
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
            Validator::Json { validate, .. } => Ok(match json_kind::parse(spec) {
                Ok(fields) => self.validate_json(validate, fields, context),
                Err(violations) => ValidatedSpec::rejected(violations, spec),
            }),
        }
    }

    /// Like [`Self::validate`], for a [parsed](json_kind::parse) spec. Returns `None` unless this is a JSON
    /// kind.
    pub(crate) fn validate_fields(
        &self,
        fields: Value,
        context: &AdmissionContext<'_>,
    ) -> Option<ValidatedSpec> {
        match self.validator {
            Validator::Json { validate, .. } => Some(self.validate_json(validate, fields, context)),
            Validator::Message { .. } => None,
        }
    }

    fn validate_json(
        &self,
        validate: ValidateJsonFn,
        fields: Value,
        context: &AdmissionContext<'_>,
    ) -> ValidatedSpec {
        let validated = validate(fields, self.json_shape(), context);
        ValidatedSpec {
            violations: self.universal_paths(validated.violations),
            strict_violations: self.universal_paths(validated.strict_violations),
            ..validated
        }
    }

    /// Returns the warnings for an encoded spec: the kind's own (see [`Kind::warnings`]), and one
    /// for each [ignored field](ignored_fields) that is set.
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn warnings(&self, spec: &[u8]) -> Result<Violations, prost::DecodeError> {
        let mut warnings = match self.validator {
            Validator::Message { warnings, .. } => warnings(spec)?,
            Validator::Json { warnings, .. } => {
                self.universal_paths(warnings(spec, self.json_shape()))
            }
        };
        warnings.extend(self.ignored_fields(spec));
        Ok(warnings)
    }

    /// Returns a warning for each ignored field that an encoded spec sets.
    fn ignored_fields(&self, spec: &[u8]) -> Violations {
        let name = self.descriptor.name;
        // Most specs set none, which a JSON text shows without being parsed.
        let may_set = |field: &IgnoredField| !self.descriptor.is_json() || field.may_be_in(spec);
        if !ignored_fields::of_kind(name).any(may_set) {
            return Violations::new();
        }
        let mut document = Value::Object(decode_fields(self, spec).unwrap_or_default());
        if self.has_spec_field() {
            document = Value::from_iter([("spec", document)]);
        }
        ignored_fields::find(name, &document)
    }

    /// Removes `spec.` from the field paths of a JSON kind that has no such field.
    fn universal_paths(&self, violations: Violations) -> Violations {
        if self.has_spec_field() {
            return violations;
        }
        let mut renamed = Violations::new();
        for violation in violations {
            let field = &violation.field;
            renamed.add(
                field.strip_prefix("spec.").unwrap_or(field),
                violation.reason,
            );
        }
        renamed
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
