//! Decides whether a Torii zone can take over the running proxies of a Kuma zone.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde_json::{Value, json};
use torii_resource::labels::{ENV_KUBERNETES, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::{Mode, ResourceKey};
use torii_zone::KUMA_IMPORT_SECRET;

use super::imported::{ImportedResource, secret};
use super::report::{MigrationReport, MigrationStatus};
use super::source::KumaDocument;
use super::text;

pub(super) const EXPORT: &str = "kumactl export --profile all --include-admin --format universal";
const RENAME: &str = "start a Torii zone under a new name instead";

/// Returns why the zone with this export cannot be taken over, with one line for each reason.
pub(crate) fn obstacles(documents: &[KumaDocument], zone: &str) -> Vec<String> {
    let of_kind = |kind: &'static str| {
        documents
            .iter()
            .filter(move |document| document.kind() == kind)
    };
    let names_zone = |document: &KumaDocument| document.label(label::ZONE) == Some(zone);
    // A global control plane has only copies of Dataplanes, and none of the zone's secrets.
    let is_complete = of_kind("Zone").any(|document| document.key.name == zone)
        && of_kind("DataplaneInsight").next().is_some()
        && of_kind("GlobalSecret").next().is_some()
        && of_kind("Dataplane").any(names_zone)
        && !of_kind("Dataplane").any(KumaDocument::is_copy);
    if !is_complete {
        return vec![format!(
            "the input is not a complete export of zone {zone} with its proxies; run `{EXPORT}` against the control plane of that zone"
        )];
    }
    if of_kind("Dataplane").any(|proxy| proxy.label(label::ENV) == Some(ENV_KUBERNETES)) {
        return vec![format!("the zone runs on Kubernetes; {RENAME}")];
    }
    let metadata = node_metadata(documents);
    let redirected = of_kind("Dataplane").filter(|proxy| {
        // `kuma-dp run --transparent-proxy` leaves the Dataplane as it is.
        let metadata = metadata.get(&proxy.key);
        proxy.spec()["networking"]["transparentProxying"].is_object()
            || metadata.is_some_and(|metadata| metadata["transparentProxy"].is_object())
    });
    let reason = "uses a transparent proxy, and Torii does not keep the VIPs that its application has cached";
    redirected
        .map(|proxy| format!("{} {reason}; {RENAME}", proxy.key))
        .collect()
}

/// Returns a reason for each proxy that the global control plane has in `zone` and the export lacks.
pub(crate) fn absent_proxies(
    export: &[KumaDocument],
    global: &[KumaDocument],
    zone: &str,
) -> Vec<String> {
    let exported: BTreeSet<_> = export.iter().map(|document| &document.key).collect();
    let absent = global.iter().filter(|document| {
        ["Dataplane", "ZoneIngress", "ZoneEgress"].contains(&document.kind())
            && document.label(label::ZONE) == Some(zone)
            && document.namespace.is_none()
            && !exported.contains(&document.key)
    });
    absent
        .map(|proxy| format!("{} is not in the export; export the zone again", proxy.key))
        .collect()
}

/// Identifies an export, so that the import can tell whether it is the one that was checked.
pub(crate) fn checksum(documents: &[KumaDocument]) -> String {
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

/// Labels the proxies that registered themselves, so that the zone removes them when they stop.
pub(super) fn mark_registered(documents: &[KumaDocument], resources: &mut [ImportedResource]) {
    let metadata = node_metadata(documents);
    for resource in resources {
        let metadata = metadata.get(resource.key());
        if metadata.is_some_and(|metadata| !text(&metadata["dataplane.resource"]).is_empty()) {
            resource.document["labels"][label::REGISTERED] = json!("true");
        }
    }
}

/// Returns the secret that ends the zone's wait for the import.
pub(super) fn release(mode: &Mode) -> Result<ImportedResource, String> {
    let key = ResourceKey::new("GlobalSecret", "", KUMA_IMPORT_SECRET);
    let mut document = secret(&key, b"imported");
    document["labels"] = json!({label::ORIGIN: ORIGIN_ZONE});
    ImportedResource::new(document, mode)
}

/// Reports the imported MeshServices that have the name of one in another zone. The import makes
/// them the newer ones.
pub(super) fn report_namesakes(
    documents: &[KumaDocument],
    resources: &[ImportedResource],
    report: &mut MigrationReport,
) {
    let remote = documents
        .iter()
        .filter(|document| document.kind() == "MeshService" && document.is_copy());
    let remote: BTreeSet<_> = remote.map(|document| &document.key).collect();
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
    use crate::migrate::source::parse_export;

    const COMPLETE: &str = "\
{type: Zone, name: east}
---
{type: GlobalSecret, name: admin-user-token, data: YQ==}
---
{type: Dataplane, mesh: default, name: web, labels: {kuma.io/zone: east, kuma.io/env: universal}, networking: {address: a}}
---
{type: DataplaneInsight, mesh: default, name: web, metadata: {workdir: b}}";

    #[test]
    fn unsafe_and_incomplete_exports_are_refused() {
        let check = |export: &str| {
            obstacles(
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
                "default/web uses a transparent proxy",
            ),
            (
                "workdir: b",
                "transparentProxy: {}",
                "default/web uses a transparent proxy",
            ),
        ] {
            let found = check(&COMPLETE.replace(from, to));
            assert!(found.contains(reason), "{to}: {found}");
        }
    }
}
