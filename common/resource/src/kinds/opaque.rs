//! Opaque kinds: newer Kuma kinds that Torii stores unchanged and syncs to Kuma zones. They have no
//! effect on Torii's proxies (decision 005).
//!
//! Their specs are JSON, both on disk and on the wire. Only the structure is validated: top-level
//! fields, target kinds and durations. Each kind is one line in [`crate::registry`].

mod durations;

use serde_json::{Map, Value};

use crate::format::proto_json::nearest;
use crate::kind::{Access, Descriptor, KindEntry, Scope, SyncFlags};
use crate::violation::Violations;

/// A top-level field of a spec.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) field_type: FieldType,
    pub(crate) required: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldType {
    String,
    Number,
    Object,
    List,
    /// A target reference: an object with a `kind`.
    Target,
    /// A list of objects, each with a `targetRef`.
    Targets,
}

pub(super) const fn optional(name: &'static str, field_type: FieldType) -> Field {
    Field {
        name,
        field_type,
        required: false,
    }
}

pub(super) const fn required(name: &'static str, field_type: FieldType) -> Field {
    Field {
        name,
        field_type,
        required: true,
    }
}

const TARGET: Field = optional("targetRef", FieldType::Target);
const TO: Field = optional("to", FieldType::Targets);
const FROM: Field = optional("from", FieldType::Targets);
const RULES: Field = optional("rules", FieldType::List);

/// Policies for outbound traffic.
pub(crate) const OUTBOUND: &[Field] = &[TARGET, TO];
/// Policies for inbound traffic.
pub(crate) const INBOUND: &[Field] = &[TARGET, FROM, RULES];
/// Policies for both directions.
pub(crate) const BIDIRECTIONAL: &[Field] = &[TARGET, TO, FROM, RULES];
/// Policies with a single configuration per proxy.
pub(crate) const PROXY: &[Field] = &[TARGET, optional("default", FieldType::Object)];

pub(crate) const HOSTNAME_GENERATOR: &[Field] = &[
    required("template", FieldType::String),
    optional("selector", FieldType::Object),
    optional("extension", FieldType::Object),
];
pub(crate) const EXTERNAL_SERVICE: &[Field] = &[
    required("match", FieldType::Object),
    optional("endpoints", FieldType::List),
    optional("tls", FieldType::Object),
    optional("extension", FieldType::Object),
];
pub(crate) const IDENTITY: &[Field] = &[
    optional("selector", FieldType::Object),
    optional("spiffeID", FieldType::Object),
    optional("provider", FieldType::Object),
];
pub(crate) const MULTI_ZONE_SERVICE: &[Field] = &[
    required("selector", FieldType::Object),
    required("ports", FieldType::List),
];
pub(crate) const OPEN_TELEMETRY_BACKEND: &[Field] = &[
    optional("endpoint", FieldType::Object),
    optional("protocol", FieldType::String),
    optional("env", FieldType::Object),
];
pub(crate) const SERVICE: &[Field] = &[
    optional("selector", FieldType::Object),
    optional("ports", FieldType::List),
    optional("identities", FieldType::List),
    optional("state", FieldType::String),
];
pub(crate) const TRUST: &[Field] = &[
    required("trustDomain", FieldType::String),
    required("caBundles", FieldType::List),
    optional("origin", FieldType::Object),
];
pub(crate) const ZONE_ADDRESS: &[Field] = &[
    required("address", FieldType::String),
    required("port", FieldType::Number),
];
pub(crate) const WORKLOAD: &[Field] = &[];

/// Kinds that a `targetRef` may select.
pub(crate) const TARGET_KINDS: [&str; 9] = [
    "Mesh",
    "MeshSubset",
    "MeshGateway",
    "MeshService",
    "MeshExternalService",
    "MeshMultiZoneService",
    "MeshServiceSubset",
    "MeshHTTPRoute",
    "Dataplane",
];

/// Returns the entry for a mesh-scoped policy that is written on any control plane and synced to
/// every zone (kds §4.2).
pub(crate) const fn policy(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    fields: &'static [Field],
) -> KindEntry {
    mesh_scoped(name, plural, short_names, SyncFlags::BOTH, fields)
}

/// Returns the entry for any other mesh-scoped kind.
pub(crate) const fn mesh_scoped(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    sync: SyncFlags,
    fields: &'static [Field],
) -> KindEntry {
    KindEntry::opaque(
        Descriptor {
            name,
            plural,
            aliases: &[],
            short_names,
            scope: Scope::Mesh,
            sync,
            access: Access::Open,
            message: "",
            hashed: true,
            namespaced: true,
        },
        fields,
    )
}

/// Returns the entry for a global-scoped kind that is written on any control plane.
pub(crate) const fn global(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    fields: &'static [Field],
) -> KindEntry {
    let mut entry = mesh_scoped(name, plural, short_names, SyncFlags::BOTH, fields);
    entry.descriptor.scope = Scope::Global;
    entry
}

/// Returns whether specs with these fields target proxies.
pub(crate) fn selects_proxies(fields: &[Field]) -> bool {
    fields
        .iter()
        .any(|field| field.field_type == FieldType::Target)
}

/// Validates the structure of an encoded spec.
pub(crate) fn check(fields: &[Field], spec: &[u8]) -> Violations {
    let mut violations = Violations::new();
    match serde_json::from_slice::<Map<String, Value>>(spec) {
        Ok(spec) => {
            check_fields(fields, &spec, &mut violations);
            durations::check(&spec, &mut violations);
        }
        Err(error) => violations.add("spec", format!("must be an object: {error}")),
    }
    violations
}

fn check_fields(fields: &[Field], spec: &Map<String, Value>, violations: &mut Violations) {
    for (name, value) in spec {
        let path = format!("spec.{name}");
        match fields.iter().find(|field| field.name == name) {
            Some(_) if value.is_null() => {}
            Some(field) => check_value(field.field_type, &path, value, violations),
            None => {
                let names = fields.iter().map(|field| field.name);
                let suggestion = nearest(name, names)
                    .map(|suggestion| format!(", did you mean {suggestion:?}?"))
                    .unwrap_or_default();
                violations.add(path, format!("unknown field{suggestion}"));
            }
        }
    }
    for field in fields.iter().filter(|field| field.required) {
        if spec.get(field.name).is_none_or(Value::is_null) {
            violations.add(format!("spec.{}", field.name), "cannot be empty");
        }
    }
}

fn check_value(field_type: FieldType, path: &str, value: &Value, violations: &mut Violations) {
    let (valid, expected) = match field_type {
        FieldType::String => (value.is_string(), "a string"),
        FieldType::Number => (value.is_number(), "a number"),
        FieldType::Object | FieldType::Target => (value.is_object(), "an object"),
        FieldType::List | FieldType::Targets => (value.is_array(), "a list"),
    };
    if !valid {
        violations.add(path, format!("must be {expected}"));
        return;
    }
    match field_type {
        FieldType::Target => check_target(path, value, violations),
        FieldType::Targets => {
            for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                let path = format!("{path}[{index}].targetRef");
                match item.get("targetRef") {
                    Some(target) if target.is_object() => check_target(&path, target, violations),
                    _ => violations.add(path, "must be an object that selects a target"),
                }
            }
        }
        FieldType::String | FieldType::Number | FieldType::Object | FieldType::List => {}
    }
}

fn check_target(path: &str, target: &Value, violations: &mut Violations) {
    let kind = target.get("kind").and_then(Value::as_str);
    if !kind.is_some_and(|kind| TARGET_KINDS.contains(&kind)) {
        violations.add(
            format!("{path}.kind"),
            format!("must be one of {}", TARGET_KINDS.join(", ")),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, kuma_violations};

    #[test]
    fn policy_structure_is_validated_but_not_semantics() {
        let policy = "type: MeshTimeout\nname: t\nspec: ";
        for valid in [
            "{}",
            "{targetRef: {kind: Mesh}, to: [{targetRef: {kind: MeshService, name: b}, default: {of: tomorrow}}]}",
        ] {
            assert!(
                kuma_violations(&format!("{policy}{valid}")).is_empty(),
                "{valid}"
            );
        }
        let invalid =
            "{form: [], to: [{}, {targetRef: {kind: Me}}], rules: 1, targetRef: {kind: Mesh}}";
        let found = kuma_violations(&format!("{policy}{invalid}"));
        assert_eq!(found[0], "spec.form: unknown field, did you mean \"from\"?");
        assert_eq!(
            kuma_fields(&format!("{policy}{invalid}"))[1..],
            [
                "spec.to[0].targetRef",
                "spec.to[1].targetRef.kind",
                "spec.rules"
            ]
        );
    }

    #[test]
    fn missing_required_field_is_rejected() {
        assert_eq!(
            kuma_violations("type: HostnameGenerator\nname: g\nspec: {template: null}"),
            ["spec.template: cannot be empty"]
        );
    }
}
