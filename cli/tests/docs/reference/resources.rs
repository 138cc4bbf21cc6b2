//! Generates `resources.md` from the kind registry and the protobuf descriptors.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use torii_resource::JsonKind as _;
use torii_resource::gateway_api::is_kind;
use torii_resource::kind::{Access, Descriptor, Scope};
use torii_resource::kinds::{AccessRole, AccessRoleBinding};
use torii_resource::registry::{KINDS, kuma_kinds};

use torii_testing::reference_page::{check, code, table};

const INTRODUCTION: &str = "\
# Resources

This page lists the resource kinds and their fields. Every resource has a `type` (its kind) and a `name`, and can have `labels`.
A mesh-scoped resource also has a `mesh`. The plural is the kind's path in the [REST API](rest-api.md). The CLI accepts the kind,
the plural and the short name.

The field tables give names and types. For meaning, defaults and validation rules, see
[Gateways and routes](../concepts/gateways-and-routes.md), [Policies](../concepts/policies.md) and the Kuma specification of
[resources](../kuma-spec/resources.md#2-schemas) and [policies](../kuma-spec/policies.md).

## Kinds with top-level fields

The fields of these kinds are at the top level of the document, next to `type` and `name`.
For features that Torii does not implement, see [Differences from Kuma](differences-from-kuma.md).";

const JSON_KINDS: &str = "\
## Kinds with a spec

These are Kuma's [targetRef policies](../concepts/targetref-policies.md) and [services](../concepts/mesh-services.md). Their fields are
under `spec`, and the [OpenAPI document](rest-api.md) and the CRDs describe them. Torii only stores and syncs MeshIdentity, MeshTrust
and Workload.

KubernetesService is not a Kuma kind. `torii-kube` writes it, it stays in its zone, and sidecars
[route its addresses](../concepts/kubernetes-addresses.md) through the mesh.";

const GATEWAY_API_KINDS: &str = "\
## Gateway API kinds

These are the kinds of Kubernetes Gateway API and the objects that they refer to. You write them as Kubernetes objects: see
[Gateway API objects](gateway-api-objects.md).";

const ACCESS_KINDS: &str = "\
## Roles

These kinds say what users may do. They have no CRDs. [Roles and bindings](access-roles.md) describes their fields.";

const FIELDS: &str = "\
## Fields

In a path, `[]` stands for each element of a list and `*` for each value of a map. A `duration` is a string such as `500ms` or
`1m30s`, `bytes` are Base64-encoded, and `JSON` is a free-form object.";

#[test]
fn page_is_up_to_date() {
    let all = KINDS.iter().map(|kind| &kind.descriptor);
    let gateway_api: Vec<_> = all.filter(|kind| is_kind(kind.name)).collect();
    let (json, protobuf): (Vec<_>, Vec<_>) = kuma_kinds()
        .map(|kind| &kind.descriptor)
        .filter(|kind| kind.access != Access::Internal)
        .partition(|kind| kind.is_json());
    let mut blocks = vec![
        INTRODUCTION.to_owned(),
        overview(&protobuf),
        JSON_KINDS.to_owned(),
        overview(&json),
        GATEWAY_API_KINDS.to_owned(),
        overview(&gateway_api),
        ACCESS_KINDS.to_owned(),
        overview(&[&AccessRole::DESCRIPTOR, &AccessRoleBinding::DESCRIPTOR]),
        FIELDS.to_owned(),
    ];
    for kind in protobuf {
        let message = torii_proto::descriptor::kuma().get_message_by_name(kind.message);
        blocks.push(format!("### {}", kind.name));
        let rows = rows("", &message.unwrap());
        blocks.push(table(["Field", "Type", "Notes"], rows));
    }
    check("resources.md", &blocks);
}

fn overview(kinds: &[&Descriptor]) -> String {
    let rows = kinds.iter().map(|kind| {
        let name = if kind.is_json() {
            kind.name.to_owned()
        } else {
            format!("[{}](#{})", kind.name, kind.name.to_lowercase())
        };
        let scope = match kind.scope {
            Scope::Mesh => "mesh",
            Scope::Global if kind.namespaced && is_kind(kind.name) => "namespace",
            Scope::Global => "global",
        };
        let written_on = match (kind.sync.provided_by_global, kind.sync.provided_by_zone) {
            (true, true) => "global or zone",
            (true, false) => "global",
            (false, _) => "zone",
        };
        let (plural, short) = (code([kind.plural]), code(kind.short_names));
        [name, plural, short, scope.to_owned(), written_on.to_owned()]
    });
    let columns = ["Kind", "Plural", "Short name", "Scope", "Written on"];
    table(columns, rows)
}

/// Returns a row for each field of `message` and of its nested messages.
fn rows(prefix: &str, message: &MessageDescriptor) -> Vec<[String; 3]> {
    let mut all = Vec::new();
    for field in message.fields() {
        let path = format!("{prefix}{}", field.json_name());
        let (kind, container, element) = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                (entry.map_entry_value_field().kind(), "map of ", ".*")
            }
            kind if field.is_list() => (kind, "list of ", "[]"),
            kind => (kind, "", ""),
        };
        let name = type_name(&kind);
        let field_type = format!("{container}{name}");
        all.push([code([&path]), field_type, notes(&field, &kind)]);
        if let (Kind::Message(nested), "object") = (&kind, name.as_str()) {
            all.extend(rows(&format!("{path}{element}."), nested));
        }
    }
    all
}

/// Returns the type of a value as it is written in YAML.
fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Enum(_) => "enum".to_owned(),
        Kind::Message(message) => match message.full_name().strip_prefix("google.protobuf.") {
            None => "object".to_owned(),
            Some("Struct") => "JSON".to_owned(),
            // `Duration`, or a wrapper such as `UInt32Value`.
            Some(name) => name.trim_end_matches("Value").to_lowercase(),
        },
        // Scalars print their protobuf name.
        scalar => format!("{scalar:?}"),
    }
}

/// Lists the values of an enum, and the other members of the field's oneof.
fn notes(field: &FieldDescriptor, kind: &Kind) -> String {
    let mut notes = Vec::new();
    if let Kind::Enum(values) = kind {
        let values = values.values().map(|value| value.name().to_owned());
        notes.push(format!("Values: {}.", code(values)));
    }
    if let Some(oneof) = field.containing_oneof()
        && oneof.fields().len() > 1
    {
        let others = oneof.fields().filter(|other| other != field);
        let others = others.map(|other| other.json_name().to_owned());
        notes.push(format!("Alternative to {}.", code(others)));
    }
    notes.join(" ")
}
