//! Finds what an export seems to lack. Importing it anyway could replace a CA, invalidate tokens,
//! remove gateways or widen access.

use std::collections::{BTreeMap, BTreeSet};

use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::meta::label;
use torii_resource::{Mode, ResourceKey, admit, secret_refs};

use super::imported::ImportedResource;
use super::options::{ACCESS_KINDS, ImportOptions, StoredResources};
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::{items, ownership, text};

const ADVICE: &str = "use --from URL of the global control plane, or `kumactl export --profile federation-with-policies`";

/// Reports the secrets that the imported meshes need for their certificates and tokens.
pub(super) fn report_credentials(resources: &[ImportedResource], report: &mut MigrationReport) {
    let keys: BTreeSet<_> = resources.iter().map(ImportedResource::key).collect();
    let mut needed = BTreeSet::new();
    for mesh in resources.iter().filter(|mesh| mesh.kind() == "Mesh") {
        let name = &mesh.key().name;
        let dataplane = TokenFamily::Dataplane { mesh: name.clone() };
        needed.extend([TokenFamily::User, TokenFamily::Zone, dataplane]);
        // A secret of the same name in Torii may hold another CA.
        for secret in secret_refs::referenced_by(mesh.key(), &mesh.parsed.spec).into_keys() {
            let key = ResourceKey::new("Secret", name, &secret);
            if !keys.contains(&key) {
                let detail = format!("the mesh's certificates would not stay valid; {ADVICE}");
                report.add(MigrationStatus::Missing, &key, detail);
            }
        }
    }
    for key in keys {
        if let Some((family, KeySecretRole::Signing(_))) = TokenFamily::from_resource_key(key) {
            needed.remove(&family);
        }
    }
    for family in needed {
        let detail = format!("the tokens that it signed would not stay valid; {ADVICE}");
        report.add(MigrationStatus::Missing, &family.signing_key(1), detail);
    }
}

/// Reports the resources that others in an export refer to, and the kinds that the default profile of
/// `kumactl export` omits. `documents` includes the skipped ones.
pub(super) fn report_omissions(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    stored: &StoredResources,
    report: &mut MigrationReport,
) {
    let keys: BTreeSet<_> = documents
        .iter()
        .map(|document| &document.key)
        .chain(stored.keys())
        .collect();
    let gateways = keys.iter().filter(|key| key.kind.as_str() == "MeshGateway");
    let meshes_with_gateway: BTreeSet<_> = gateways.map(|key| &key.mesh).collect();
    let has_omitted_kinds = documents.iter().any(|document| {
        let fields = ["targetRef", "to", "from", "rules", "default"];
        let is_policy = fields
            .iter()
            .any(|field| document.spec().get(field).is_some());
        is_policy || document.kind() == "MeshGateway"
    });
    report_lost_labels(documents, resources, report);
    let mut add = |key: ResourceKey, effect: &str| {
        let detail = format!("{effect}; {ADVICE}");
        report.add(MigrationStatus::Missing, &key, detail);
    };
    for resource in resources {
        let ResourceKey { mesh, name, .. } = resource.key();
        let target = &resource.spec()["targetRef"];
        let gateway = ResourceKey::new("MeshGateway", mesh, text(&target["name"]));
        match resource.kind() {
            "Mesh" if !has_omitted_kinds => add(
                ResourceKey::new("Mesh*", name, "*"),
                "the input has no MeshGateway and no targetRef policy, which the default profile omits",
            ),
            "Mesh" => {}
            "MeshGatewayRoute" if !meshes_with_gateway.contains(mesh) => add(
                ResourceKey::new("MeshGateway", mesh, "*"),
                "the mesh has MeshGatewayRoutes but no MeshGateway",
            ),
            _ if target["kind"] == "MeshGateway"
                && !gateway.name.is_empty()
                && !items(&resource.spec()["to"]).is_empty()
                && !keys.contains(&gateway) =>
            {
                add(gateway, "routes or policies select it");
            }
            _ => {
                for secret in referenced_secrets(resource) {
                    let key = ResourceKey::new("Secret", mesh, &secret);
                    if !keys.contains(&key) {
                        add(key, &format!("{} refers to it", resource.key()));
                    }
                }
            }
        }
    }
}

/// Reports the policies and services whose labels the export has dropped. A shadow policy takes
/// effect without its label.
fn report_lost_labels(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    report: &mut MigrationReport,
) {
    let unlabeled: BTreeSet<_> = documents
        .iter()
        .filter(|document| document.lacks_labels())
        .map(|document| &document.key)
        .collect();
    for resource in resources {
        let key = resource.key();
        let is_json = resource.parsed.kind.descriptor.is_json();
        if is_json && !key.mesh.is_empty() && unlabeled.contains(key) {
            let status = if ACCESS_KINDS.contains(&resource.kind()) {
                MigrationStatus::Missing
            } else {
                MigrationStatus::Warning
            };
            let detail = "the input lacks its labels, such as kuma.io/effect: shadow; a Universal Kuma exports them only with --format universal";
            report.add(status, key, detail);
        }
    }
}

fn referenced_secrets(resource: &ImportedResource) -> Vec<String> {
    if !resource.parsed.kind.descriptor.is_json() {
        let secrets = secret_refs::referenced_by(resource.key(), &resource.parsed.spec);
        return secrets.into_keys().collect();
    }
    // `referenced_by` returns every string of a JSON spec. Only a MeshExternalService has these.
    let sources = resource.spec()["tls"]["verification"]
        .as_object()
        .into_iter()
        .flat_map(|sources| sources.values());
    let names = sources.filter_map(|source| source["secret"].as_str());
    names.map(str::to_owned).collect()
}

/// Reports the security policies of a renamed Kuma zone that the new zone would lack, or get in an
/// older version. `current` is what the zones have sent to Torii's global control plane.
pub(super) fn report_later_changes(
    documents: &[KumaDocument],
    current: &[KumaDocument],
    stored: &StoredResources,
    options: &ImportOptions,
    report: &mut MigrationReport,
) {
    let Some(zone) = options.rename().map(|rename| rename.old) else {
        return;
    };
    // The policies of a Kubernetes zone are never imported.
    let is_compared = |document: &&KumaDocument| {
        ACCESS_KINDS.contains(&document.kind())
            && document.namespace.is_none()
            && ownership::zone_of(document, true) == Some(zone)
            && ownership::is_in_selected_mesh(document, options)
    };
    let input: BTreeMap<_, _> = documents
        .iter()
        .filter(is_compared)
        .map(|document| (&document.key, document))
        .collect();
    for policy in current.iter().filter(is_compared) {
        let applied = stored.get(&policy.key).map(|value| {
            KumaDocument::new(String::new(), value.clone(), &options.system_namespace)
        });
        let version = input.get(&policy.key).copied().or(applied.as_ref());
        if !version.is_some_and(|version| has_same_effect(version, policy)) {
            let detail = format!(
                "zone {zone} has a version that the input lacks; pass the REST API of that zone to --from"
            );
            report.add(MigrationStatus::Missing, &policy.key, detail);
        }
    }
}

fn has_same_effect(left: &KumaDocument, right: &KumaDocument) -> bool {
    let with_defaults = |document| {
        let (resource, _) = ImportedResource::convert(document, None, &Mode::Global).ok()?;
        let admitted = admit(&resource.parsed, None, &Mode::Global).ok()?;
        Some(admitted.spec)
    };
    left.label(label::EFFECT) == right.label(label::EFFECT)
        && (left.spec() == right.spec()
            || with_defaults(left).is_some_and(|spec| Some(spec) == with_defaults(right)))
}
