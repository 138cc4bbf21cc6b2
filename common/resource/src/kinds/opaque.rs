//! Kuma's newer kinds, which Torii stores as they came and passes on to Kuma zones. They have no effect on its own
//! proxies (docs/decisions: "Kuma's newer kinds").
//!
//! Their specs are JSON, on disk and on the wire. Only the shape is looked at, never what a spec means: its fields,
//! what its targets are, and its durations. A kind is a line in [`crate::registry`].

mod durations;

use serde_json::{Map, Value};

use crate::format::proto_json::nearest;
use crate::kind::{Access, Descriptor, KindEntry, Scope, SyncFlags};
use crate::violation::Violations;

/// A field at the top of a spec.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    name: &'static str,
    form: Form,
    required: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Text,
    Number,
    Object,
    List,
    /// An object that selects: it has a `kind`.
    Target,
    /// A list of objects, each with a `targetRef`.
    Targets,
}

const fn field(name: &'static str, form: Form) -> Field {
    Field {
        name,
        form,
        required: false,
    }
}

const fn required(name: &'static str, form: Form) -> Field {
    Field {
        name,
        form,
        required: true,
    }
}

const TARGET: Field = field("targetRef", Form::Target);
const TO: Field = field("to", Form::Targets);
const FROM: Field = field("from", Form::Targets);
const RULES: Field = field("rules", Form::List);

/// Policies about outgoing traffic.
pub(crate) const OUTGOING: &[Field] = &[TARGET, TO];
/// Policies about incoming traffic.
pub(crate) const INCOMING: &[Field] = &[TARGET, FROM, RULES];
/// Policies about both.
pub(crate) const BOTH_WAYS: &[Field] = &[TARGET, TO, FROM, RULES];
/// Policies with one configuration for a proxy.
pub(crate) const PROXY: &[Field] = &[TARGET, field("default", Form::Object)];

pub(crate) const HOSTNAME_GENERATOR: &[Field] = &[
    required("template", Form::Text),
    field("selector", Form::Object),
    field("extension", Form::Object),
];
pub(crate) const EXTERNAL_SERVICE: &[Field] = &[
    required("match", Form::Object),
    field("endpoints", Form::List),
    field("tls", Form::Object),
    field("extension", Form::Object),
];
pub(crate) const IDENTITY: &[Field] = &[
    field("selector", Form::Object),
    field("spiffeID", Form::Object),
    field("provider", Form::Object),
];
pub(crate) const MULTI_ZONE_SERVICE: &[Field] = &[
    required("selector", Form::Object),
    required("ports", Form::List),
];
pub(crate) const OPEN_TELEMETRY_BACKEND: &[Field] = &[
    field("endpoint", Form::Object),
    field("protocol", Form::Text),
    field("env", Form::Object),
];
pub(crate) const SERVICE: &[Field] = &[
    field("selector", Form::Object),
    field("ports", Form::List),
    field("identities", Form::List),
    field("state", Form::Text),
];
pub(crate) const TRUST: &[Field] = &[
    required("trustDomain", Form::Text),
    required("caBundles", Form::List),
    field("origin", Form::Object),
];
pub(crate) const ZONE_ADDRESS: &[Field] = &[
    required("address", Form::Text),
    required("port", Form::Number),
];
pub(crate) const WORKLOAD: &[Field] = &[];

/// Kinds that a `targetRef` may select.
const TARGET_KINDS: [&str; 9] = [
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

/// A policy: written at the global or in a zone, in a mesh, for every zone (kds §4.2).
pub(crate) const fn policy(
    name: &'static str,
    plural: &'static str,
    short_name: &'static [&'static str],
    fields: &'static [Field],
) -> KindEntry {
    in_mesh(name, plural, short_name, SyncFlags::BOTH, fields)
}

/// Another kind that lives in a mesh.
pub(crate) const fn in_mesh(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    sync: SyncFlags,
    fields: &'static [Field],
) -> KindEntry {
    KindEntry::carried(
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

/// A kind outside of meshes, written at the global or in a zone.
pub(crate) const fn global(
    name: &'static str,
    plural: &'static str,
    short_names: &'static [&'static str],
    fields: &'static [Field],
) -> KindEntry {
    let mut entry = in_mesh(name, plural, short_names, SyncFlags::BOTH, fields);
    entry.descriptor.scope = Scope::Global;
    entry
}

/// Whether specs with these fields are about proxies.
pub(crate) fn selects_proxies(fields: &[Field]) -> bool {
    fields.iter().any(|field| field.form == Form::Target)
}

/// Checks the shape of an encoded spec.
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
            Some(field) => check_value(field.form, &path, value, violations),
            None => {
                let known = fields.iter().map(|field| field.name);
                let near = nearest(name, known)
                    .map(|near| format!(", did you mean {near:?}?"))
                    .unwrap_or_default();
                violations.add(path, format!("unknown field{near}"));
            }
        }
    }
    for field in fields.iter().filter(|field| field.required) {
        if spec.get(field.name).is_none_or(Value::is_null) {
            violations.add(format!("spec.{}", field.name), "cannot be empty");
        }
    }
}

fn check_value(form: Form, path: &str, value: &Value, violations: &mut Violations) {
    let (good, wanted) = match form {
        Form::Text => (value.is_string(), "text"),
        Form::Number => (value.is_number(), "a number"),
        Form::Object | Form::Target => (value.is_object(), "an object"),
        Form::List | Form::Targets => (value.is_array(), "a list"),
    };
    if !good {
        violations.add(path, format!("must be {wanted}"));
        return;
    }
    match form {
        Form::Target => check_target(path, value, violations),
        Form::Targets => {
            for (index, item) in value.as_array().into_iter().flatten().enumerate() {
                let path = format!("{path}[{index}].targetRef");
                match item.get("targetRef") {
                    Some(target) if target.is_object() => check_target(&path, target, violations),
                    _ => violations.add(path, "must be an object: say what it is about"),
                }
            }
        }
        Form::Text | Form::Number | Form::Object | Form::List => {}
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
    use crate::kinds::test_util::{kuma, kuma_fields};

    #[test]
    fn the_shape_of_a_policy_is_checked_and_its_meaning_is_not() {
        let policy = "type: MeshTimeout\nname: t\nspec: ";
        for good in [
            "{}",
            "{targetRef: {kind: Mesh}, to: [{targetRef: {kind: MeshService, name: b}, default: {of: tomorrow}}]}",
        ] {
            assert!(kuma(&format!("{policy}{good}")).is_empty(), "{good}");
        }
        let bad =
            "{form: [], to: [{}, {targetRef: {kind: Me}}], rules: 1, targetRef: {kind: Mesh}}";
        let found = kuma(&format!("{policy}{bad}"));
        assert_eq!(found[0], "spec.form: unknown field, did you mean \"from\"?");
        assert_eq!(
            kuma_fields(&format!("{policy}{bad}"))[1..],
            [
                "spec.to[0].targetRef",
                "spec.to[1].targetRef.kind",
                "spec.rules"
            ]
        );
    }

    #[test]
    fn what_a_kind_cannot_be_without_is_missed() {
        assert_eq!(
            kuma("type: HostnameGenerator\nname: g\nspec: {template: null}"),
            ["spec.template: cannot be empty"]
        );
    }
}
