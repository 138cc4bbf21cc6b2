//! Generates `resources.md` from the kind registry and the schemas of the kinds.

use torii_resource::JsonKind as _;
use torii_resource::gateway_api::is_kind;
use torii_resource::kind::{Access, Descriptor, Scope};
use torii_resource::kinds::{AccessRole, AccessRoleBinding, RolloutStrategy};
use torii_resource::registry::{KINDS, KindEntry, kuma_kinds};
use torii_resource::schema::{self, Field, SchemaDialect};

use torii_testing::reference_page::{check, code, escape, table};

const INTRODUCTION: &str = "\
# Resources

This page lists the resource kinds and their fields. Every resource has a `type` (its kind) and a `name`, and can have `labels`.
A mesh-scoped resource also has a `mesh`. The plural is the kind's path in the [REST API](rest-api.md). The CLI accepts the kind,
the plural and the short name.

`torii explain KIND[.FIELD]` prints the same descriptions as the [field tables](#fields), and so can
[your editor](../guides/operations/cli.md#complete-and-check-files-in-an-editor).

## Kinds with top-level fields

The fields of these kinds are at the top level of the document, next to `type` and `name`.
For features that Torii does not implement, see [Differences from Kuma](differences-from-kuma.md).";

const JSON_KINDS: &str = "\
## Kinds with a spec

These are Kuma's [targetRef policies](../concepts/targetref-policies.md) and [services](../concepts/mesh-services.md). Their fields are
under `spec`. Torii only stores and syncs MeshIdentity, MeshTrust and Workload.

KubernetesService is not a Kuma kind. `torii-kube` writes it, it stays in its zone, and sidecars
[route its addresses](../concepts/kubernetes-addresses.md) through the mesh.";

const GATEWAY_API_KINDS: &str = "\
## Gateway API kinds

These are the kinds of Kubernetes Gateway API and the objects that they refer to. You write them as Kubernetes objects: see
[Gateway API objects](gateway-api-objects.md).";

const ACCESS_KINDS: &str = "\
## Roles

These kinds say what users may do. They have no CRDs. See [Roles and bindings](access-roles.md).";

const ROLLOUT_KINDS: &str = "## Rollouts

This kind has no CRD. See [Rollouts](rollouts.md).";

const FIELDS: &str = "\
## Fields

In a path, `[]` stands for each element of a list and `*` for each value of a map. A `duration` is a string such as `500ms` or
`1m30s`. A required field must be set if the object that has it is. Unless its description gives a default, an omitted boolean is
false, and an omitted list or map is empty. [Defaults](defaults.md) gives the reasons for the defaults that affect traffic.";

/// An object with at least this many fields is listed only once for each kind.
const MIN_SHARED_FIELDS: usize = 4;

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
        ROLLOUT_KINDS.to_owned(),
        overview(&[&RolloutStrategy::DESCRIPTOR]),
        FIELDS.to_owned(),
    ];
    let is_public = |kind: &&KindEntry| kind.descriptor.access != Access::Internal;
    blocks.extend(KINDS.iter().filter(is_public).flat_map(section));
    check("resources.md", &blocks);
}

fn overview(kinds: &[&Descriptor]) -> String {
    let rows = kinds.iter().map(|kind| {
        let name = format!("[{}](#{})", kind.name, kind.name.to_lowercase());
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
        let plural = code([kind.plural]);
        let short = code(kind.short_names);
        [name, plural, short, scope.to_owned(), written_on.to_owned()]
    });
    let columns = ["Kind", "Plural", "Short name", "Scope", "Written on"];
    table(columns, rows)
}

/// Returns the heading, the description and the field table of a kind.
fn section(kind: &KindEntry) -> Vec<String> {
    let spec = schema::spec(kind, SchemaDialect::JsonSchema);
    let mut blocks = vec![
        format!("### {}", kind.descriptor.name),
        escape(spec["description"].as_str().unwrap()),
    ];
    let prefix = if kind.has_spec_field() { "spec." } else { "" };
    let rows = rows(prefix, &schema::fields(&spec));
    if !rows.is_empty() {
        blocks.push(table(["Field", "Type", "Required", "Description"], rows));
    }
    blocks
}

/// Returns a row for each field. An object with the same fields as an earlier one refers to that.
fn rows(prefix: &str, mut fields: &[Field]) -> Vec<[String; 4]> {
    let mut rows = Vec::new();
    let mut objects: Vec<(String, Vec<Field>)> = Vec::new();
    while let [field, rest @ ..] = fields {
        fields = rest;
        let path = code([format!("{prefix}{}", field.path)]);
        let mut description = escape(&field.description);
        let nested: Vec<_> = rest
            .iter()
            .take_while(|next| next.is_below(&field.path))
            .map(|next| Field {
                path: next.path[field.path.len()..].to_owned(),
                ..next.clone()
            })
            .collect();
        if let Some((first, _)) = objects.iter().find(|(_, fields)| *fields == nested) {
            description = format!("{description} Has the same fields as {first}.");
            fields = &rest[nested.len()..];
        } else if nested.len() >= MIN_SHARED_FIELDS {
            objects.push((path.clone(), nested));
        }
        let required = if field.is_required { "yes" } else { "" };
        let type_name = field.type_name.clone();
        rows.push([path, type_name, required.to_owned(), description]);
    }
    rows
}
