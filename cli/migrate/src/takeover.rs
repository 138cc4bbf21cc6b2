//! Decides whether a Torii zone can take over the running proxies of a Kuma zone.

pub(crate) mod batches;
mod kubernetes;
pub(crate) mod vips;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::Deserialize as _;
use serde_json::{Value, json};
use torii_index::ProxyId;
use torii_resource::ResourceKey;
use torii_resource::kinds::KubernetesService;
use torii_resource::labels::{ENV_KUBERNETES, ORIGIN_GLOBAL};
use torii_resource::meta::label;
use torii_zone::AgentRedirection;

use super::imported::ImportedResource;
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::text;

pub use kubernetes::{UnsyncedObjects, cluster_services, is_cluster_export, withheld_keys};

const PROXY_KINDS: [&str; 3] = ["Dataplane", "ZoneIngress", "ZoneEgress"];
pub(super) const EXPORT: &str = "kumactl export --profile all --include-admin --format universal";
const CLUSTER_EXPORT: &str =
    "export the objects of its cluster with `kubectl get`, as the guide shows";

/// Returns why the zone with this export cannot be taken over, with one line for each reason.
pub fn refusal_reasons(documents: &[KumaDocument], zone: &str) -> Vec<String> {
    let of_kind = |kind: &'static str| {
        documents
            .iter()
            .filter(move |document| document.kind() == kind)
    };
    let names_zone = |document: &KumaDocument| document.label(label::ZONE) == Some(zone);
    let is_cluster = is_cluster_export(documents);
    if !is_cluster
        && of_kind("Dataplane").any(|proxy| proxy.label(label::ENV) == Some(ENV_KUBERNETES))
    {
        return vec![format!("the zone runs on Kubernetes; {CLUSTER_EXPORT}")];
    }
    // A global control plane has only copies of Dataplanes, and none of the zone's secrets.
    let is_complete = of_kind("Zone").any(|document| document.key.name == zone)
        && of_kind("DataplaneInsight").next().is_some()
        && (is_cluster || of_kind("GlobalSecret").next().is_some())
        && of_kind("Dataplane").any(names_zone)
        && !of_kind("Dataplane").any(KumaDocument::is_copy);
    if !is_complete {
        return vec![format!(
            "the input is not a complete export of zone {zone} with its proxies; run `{EXPORT}` against the control plane of that zone, or on Kubernetes, {CLUSTER_EXPORT}"
        )];
    }
    let metadata = node_metadata(documents);
    let redirected = of_kind("Dataplane").filter(|proxy| {
        // `kuma-dp run --transparent-proxy` leaves the Dataplane as it is.
        let metadata = metadata.get(&proxy.key);
        proxy.spec()["networking"]["transparentProxying"].is_object()
            || metadata.is_some_and(|metadata| metadata["transparentProxy"].is_object())
    });
    let mut meshes: BTreeSet<_> = redirected.map(|proxy| proxy.key.mesh.as_str()).collect();
    let has_no_table = |mesh: &&KumaDocument| mesh.spec()["meshServices"]["mode"] == "Exclusive";
    let covered = of_kind("Mesh")
        .filter(has_no_table)
        .map(|mesh| mesh.key.name.as_str());
    for mesh in covered.chain(documents.iter().filter_map(vips::table_mesh)) {
        meshes.remove(mesh);
    }
    let unknown_vips = meshes.into_iter().map(|mesh| {
        format!(
            "mesh {mesh} has transparent proxies, and the export lacks kuma-{mesh}-dns-vips with the VIPs that their applications have cached; add it from Kuma's store, as the guide shows"
        )
    });
    let mut reasons: Vec<String> = unknown_vips.collect();
    reasons.extend(vips::collect(documents).err());
    if is_cluster {
        for object in documents {
            if let Some(reason) = kubernetes::refusal_reason(object, zone) {
                reasons.push(format!("{}: {reason}", object.key));
            }
        }
    }
    reasons
}

/// Returns whether a resource in the export of a zone was written or generated there.
fn is_own(document: &KumaDocument) -> bool {
    document.label(label::ORIGIN) != Some(ORIGIN_GLOBAL)
}

/// Returns a reason for each proxy of `zone` that only one of the export and the global control plane
/// has. The comparison reads those of the global, and the import those of the export.
pub fn absent_proxies(export: &[KumaDocument], global: &[KumaDocument], zone: &str) -> Vec<String> {
    let is_proxy = |document: &&KumaDocument| {
        PROXY_KINDS.contains(&document.kind())
            && document.label(label::ZONE) == Some(zone)
            && document.namespace.is_none()
    };
    let sides = [
        (
            global,
            export,
            "is not in the export; export the zone again",
        ),
        (
            export,
            global,
            "is not at the global control plane; wait until the zone has synced, and export it again",
        ),
    ];
    let absent = sides.into_iter().flat_map(|(documents, other, reason)| {
        let other: BTreeSet<_> = other.iter().map(|document| &document.key).collect();
        let proxies = documents.iter().filter(is_proxy);
        let absent = proxies.filter(move |proxy| !other.contains(&proxy.key));
        absent.map(move |proxy| format!("{} {reason}", proxy.key))
    });
    absent.collect()
}

/// Identifies an export, so that the import can tell whether it is the one that was checked.
pub fn checksum(documents: &[KumaDocument]) -> String {
    let mut hasher = DefaultHasher::new();
    for document in documents {
        document.value.to_string().hash(&mut hasher);
    }
    format!("{:016x}\n", hasher.finish())
}

/// Returns the node metadata that each proxy last connected with, by the key of its resource.
fn node_metadata(documents: &[KumaDocument]) -> BTreeMap<ResourceKey, &Value> {
    let insights = documents.iter().filter_map(|document| {
        let kind = document.kind().strip_suffix("Insight")?;
        let key = ResourceKey::new(kind, &document.key.mesh, &document.key.name);
        Some((key, &document.value["metadata"]))
    });
    insights.collect()
}

/// Adds what only the node metadata of a proxy tells: whether it registered itself, so that the zone
/// removes it when it stops, and the ports of `kuma-dp run --transparent-proxy`.
pub(super) fn apply_node_metadata(documents: &[KumaDocument], resources: &mut [ImportedResource]) {
    let metadata = node_metadata(documents);
    for resource in resources {
        let metadata = metadata.get(resource.key());
        if metadata.is_some_and(|metadata| !text(&metadata["dataplane.resource"]).is_empty()) {
            resource.document["labels"][label::REGISTERED] = json!("true");
        }
        if let Some(networking) = metadata.and_then(|metadata| redirected(resource, metadata)) {
            resource.document["networking"] = networking;
        }
    }
}

fn redirected(proxy: &ImportedResource, metadata: &Value) -> Option<Value> {
    let redirection = AgentRedirection::deserialize(metadata.get("transparentProxy")?).ok()?;
    let document = proxy.document.to_string();
    let id = ProxyId::from_key(proxy.key())?;
    let document = redirection.apply_to_submitted(&document, &id).ok()?;
    Some(serde_json::from_str::<Value>(&document).ok()?["networking"].take())
}

/// Makes the copies of a zone's Dataplanes at the global control plane what the Torii zone will have.
/// They get the redirect ports of the imported ones, and lose the outbounds that Kuma generates for
/// pods, in place of which Torii routes the [`cluster_services`].
pub fn adjust_copies(copies: &mut [KumaDocument], zone: &str, imported: &[Value]) {
    let dataplanes: BTreeMap<_, _> = imported
        .iter()
        .filter_map(|resource| {
            let key = ResourceKey::new(
                "Dataplane",
                text(&resource["mesh"]),
                text(&resource["name"]),
            );
            Some((key, resource["networking"].get("transparentProxying")?))
        })
        .collect();
    let mut kinds = imported.iter().map(|resource| &resource["type"]);
    let is_cluster = kinds.any(|kind| kind == KubernetesService::DESCRIPTOR.name);
    for copy in copies {
        if copy.kind() != "Dataplane" || copy.label(label::ZONE) != Some(zone) {
            continue;
        }
        if let Some(&ports) = dataplanes.get(&copy.key) {
            copy.value["networking"]["transparentProxying"] = ports.clone();
        } else if is_cluster {
            copy.value["networking"]["outbound"] = json!([]);
        }
    }
}

/// Reports the imported MeshServices that have the name of one in another zone. The import makes
/// them the newer ones.
pub(super) fn report_namesakes(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    report: &mut MigrationReport,
) {
    let remote: BTreeSet<_> = documents
        .iter()
        .filter(|document| document.kind() == "MeshService" && document.is_copy())
        .map(|document| &document.key)
        .collect();
    for resource in resources
        .iter()
        .filter(|resource| remote.contains(resource.key()))
    {
        let detail = "another zone has a service of this name, and a backend that selects both by labels can move there; add the label kuma.io/zone to such backends first";
        report.add(MigrationStatus::Differs, resource.key(), detail);
    }
}

/// Reports the ingresses that registered themselves. On each new stream, Kuma replaces such a
/// resource with the proxy's file, which lacks `availableServices`, and only later restores them.
pub(super) fn report_registered_ingresses(
    resources: &[ImportedResource],
    report: &mut MigrationReport,
) {
    for resource in resources {
        if resource.kind() == "ZoneIngress"
            && resource.document["labels"][label::REGISTERED].is_string()
        {
            let detail = "registers itself, so requests from other zones can fail for some seconds if you go back, as on any restart of kuma-cp; to avoid that, first apply it with kumactl and run kuma-dp with --name";
            report.add(MigrationStatus::Warning, resource.key(), detail);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::parse_export;

    const COMPLETE: &str = "\
{type: Zone, name: east}
---
{type: GlobalSecret, name: admin-user-token, data: YQ==}
---
{type: Dataplane, mesh: default, name: web, labels: {kuma.io/zone: east, kuma.io/env: universal}, networking: {address: a}}
---
{type: DataplaneInsight, mesh: default, name: web, metadata: {workdir: b}}";

    #[test]
    fn proxy_must_be_in_export_and_at_global() {
        let export = parse_export("e.yaml", COMPLETE, "kuma-system").unwrap();
        assert!(absent_proxies(&export, &export, "east").is_empty());
        assert!(absent_proxies(&[], &export, "east")[0].contains("not in the export"));
        assert!(absent_proxies(&export, &[], "east")[0].contains("not at the global"));
    }

    #[test]
    fn unsafe_and_incomplete_exports_are_refused() {
        let check = |export: &str| {
            refusal_reasons(
                &parse_export("e.yaml", export, "kuma-system").unwrap(),
                "east",
            )
            .join("\n")
        };
        assert_eq!(check(COMPLETE), "");
        for (from, to, reason) in [
            ("east", "west", "not a complete export"),
            ("GlobalSecret", "Other", "not a complete export"),
            ("DataplaneInsight", "Other", "not a complete export"),
            (
                "name: web",
                "name: web-5c75xw87847wvc4c",
                "not a complete export",
            ),
            ("universal", "kubernetes", "runs on Kubernetes"),
            (
                "address: a",
                "transparentProxying: {}",
                "lacks kuma-default-dns-vips",
            ),
            (
                "workdir: b",
                "transparentProxy: {}",
                "lacks kuma-default-dns-vips",
            ),
        ] {
            let found = check(&COMPLETE.replace(from, to));
            assert!(found.contains(reason), "{to}: {found}");
        }
    }
}
