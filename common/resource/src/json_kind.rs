//! Kinds whose spec is JSON rather than protobuf: Kuma's targetRef policies and service kinds.
//!
//! A spec is stored as received, with Kuma's defaults filled in, so that Kuma zones also get the
//! fields that Torii does not know. The kind's Rust type gives its schema.

mod fields;
mod reserved_keys;
mod shape;
#[cfg(test)]
mod tests;
mod walk;

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::kind::{AdmissionContext, Descriptor, ValidatedSpec};
use crate::registry;
use crate::violation::Violations;

pub(crate) use fields::DURATION_PATTERN;
pub use fields::{GoDuration, IntOrString};
pub(crate) use shape::{Shape, stored_default};
pub(crate) use walk::unknown_fields;

/// A resource kind with a JSON spec. Field paths in its violations start with `spec`.
pub trait JsonKind: 'static {
    /// The spec. It must accept unknown fields. A scalar default other than zero, `false` or `""`
    /// in its schema is stored with the resource.
    type Spec: DeserializeOwned + JsonSchema + Send + Sync + 'static;

    /// Whether a Kubernetes object of the kind must be in the control plane's namespace, because it
    /// affects the whole mesh and has no role to confine it (targetref §1.1). Otherwise the kind is
    /// [confined](crate::namespace::NamespaceAccess::Confined) to its namespace.
    const SYSTEM_NAMESPACE_ONLY: bool;

    /// Whether Torii only stores the kind and syncs it to Kuma zones. Writing such a resource gives a
    /// warning.
    const STORED_ONLY: bool = false;

    /// Static properties of the kind.
    const DESCRIPTOR: Descriptor;

    /// Validates the spec with Kuma's rules.
    fn validate(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    /// Rejects specs that Kuma accepts but that Envoy rejects or that fail later.
    fn validate_strict(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    /// Returns warnings about an accepted spec, such as deprecations.
    fn warnings(_spec: &Self::Spec) -> Violations {
        Violations::new()
    }

    /// Decodes a stored spec. `null` means the same as omitting a field.
    ///
    /// # Errors
    /// Returns the path of the first field that does not have the right type.
    fn decode(spec: &[u8]) -> Result<Self::Spec, Violations> {
        from_value::<Self>(&parse(spec)?)
    }
}

/// Returns the same as [`JsonKind::decode`], but builds no JSON tree for a regular spec. It compiles the
/// spec's decoder a second time, so only kinds with very many resources use it.
pub(crate) fn decode_directly<K: JsonKind>(spec: &[u8]) -> Result<K::Spec, Violations> {
    let kind = registry::by_name(K::DESCRIPTOR.name);
    if kind.is_some_and(|kind| kind.json_shape().is_regular(spec))
        && let Ok(decoded) = serde_json::from_slice(spec)
    {
        return Ok(decoded);
    }
    from_value::<K>(&parse(spec)?)
}

/// Parses a spec, and removes the fields that are `null`.
pub(crate) fn parse(spec: &[u8]) -> Result<Value, Violations> {
    reserved_keys::check(spec)?;
    let mut fields = Value::Object(serde_json::from_slice(spec).map_err(|error| {
        let mut violations = Violations::new();
        violations.add("spec", format!("must be an object: {error}"));
        violations
    })?);
    walk::remove_nulls(&mut fields);
    Ok(fields)
}

/// Decodes a parsed spec, whether it is written, stored or received over KDS.
pub(crate) fn from_value<K: JsonKind + ?Sized>(spec: &Value) -> Result<K::Spec, Violations> {
    let kind = registry::by_name(K::DESCRIPTOR.name);
    if let Some((path, reason)) =
        kind.and_then(|kind| walk::ambiguous_value(kind.json_shape(), spec))
    {
        let mut violations = Violations::new();
        violations.add(format!("spec{path}"), reason);
        return Err(violations);
    }
    serde_path_to_error::deserialize(spec).map_err(|error| {
        let field = match error.path().to_string().as_str() {
            "." => "spec".to_owned(),
            path => format!("spec.{path}"),
        };
        let mut violations = Violations::new();
        violations.add(field, error.into_inner().to_string());
        violations
    })
}

/// Returns the JSON Schema of the spec, without references.
pub(crate) fn schema<K: JsonKind>() -> Value {
    let settings = schemars::generate::SchemaSettings::draft2020_12();
    let settings = settings.with(|settings| settings.inline_subschemas = true);
    let schema = settings.into_generator().into_root_schema_for::<K::Spec>();
    schema.to_value()
}

/// Fills in the defaults of a [parsed](parse) spec, and validates the result.
pub(crate) fn validate<K: JsonKind>(
    mut fields: Value,
    shape: &Shape,
    context: &AdmissionContext<'_>,
) -> ValidatedSpec {
    let mut strict_violations = Violations::new();
    // A misspelled field would silently have no effect. Other unknown fields may come from a
    // newer Kuma, so they only cause warnings.
    for (field, similar) in unknown_fields(shape, &fields, "spec") {
        if let Some(similar) = similar {
            strict_violations.add(field, format!("unknown field, did you mean {similar:?}?"));
        }
    }
    walk::set_defaults(shape, &mut fields);
    let violations = match from_value::<K>(&fields) {
        Ok(spec) => {
            strict_violations.extend(K::validate_strict(&spec, context));
            K::validate(&spec, context)
        }
        Err(violations) => violations,
    };
    ValidatedSpec {
        violations,
        strict_violations,
        labels: Vec::new(),
        spec: serde_json::to_vec(&fields).unwrap_or_default(),
    }
}

/// Returns the kind's own warnings, and one for each unknown field.
pub(crate) fn warnings<K: JsonKind>(spec: &[u8], shape: &Shape) -> Violations {
    let decoded = K::decode(spec);
    let mut warnings = decoded.map(|spec| K::warnings(&spec)).unwrap_or_default();
    if shape.is_regular(spec) {
        return warnings;
    }
    let reason = if crate::gateway_api::is_kind(K::DESCRIPTOR.name) {
        "unknown field: the listener, rule or object that has it is not served"
    } else {
        UNKNOWN_FIELD
    };
    for (field, _) in unknown_fields(shape, &parse(spec).unwrap_or_default(), "spec") {
        warnings.add(field, reason);
    }
    warnings
}

/// The warning for a field that this version does not know.
pub const UNKNOWN_FIELD: &str =
    "unknown field: it is stored and sent to Kuma zones, but has no effect in Torii zones";
