//! Decides which of Kuma's documents belong on the control plane that is being imported into.

use std::collections::BTreeSet;

use torii_auth::TokenFamily;
use torii_auth::keys::KeySecretRole;
use torii_resource::labels::{ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::{Access, Mode, gateway_api, registry};

use super::options::ImportOptions;
use super::source::KumaDocument;

/// Label of the resources that a control plane generates.
const MANAGED_BY: &str = "kuma.io/managed-by";
/// The HostnameGenerators that every zone creates for itself (targetref §1.5).
const ZONE_GENERATORS: [&str; 2] = [
    "local-mesh-external-service",
    "local-universal-mesh-service",
];

/// Returns whether the documents come from a Kuma with a global control plane. A single zone labels
/// everything as its own, although in Torii most of it belongs on the global control plane.
pub(super) fn is_multi_zone(documents: &[KumaDocument]) -> bool {
    // A single zone lists itself too, and several inputs may repeat it.
    let zones: BTreeSet<_> = documents
        .iter()
        .filter(|document| document.kind() == "Zone")
        .map(|zone| &zone.key)
        .collect();
    zones.len() > 1
        || documents.iter().any(|document| {
            document.is_copy() || document.label(label::ORIGIN) == Some(ORIGIN_GLOBAL)
        })
}

/// Returns why a document is not imported, or `None` if it is.
pub(super) fn skip_reason(
    document: &KumaDocument,
    options: &ImportOptions,
    is_multi_zone: bool,
) -> Option<String> {
    if let Some(reason) = never_imported(document, options) {
        return Some(reason.to_owned());
    }
    if !is_in_selected_mesh(document, options) {
        return Some("its mesh is not selected with --mesh".to_owned());
    }
    // A zone labels all that it receives, and may have resources that are older than its labels.
    let in_zone = zone_of(document, is_multi_zone).is_some()
        || options.is_takeover
            && !document.is_copy()
            && !document.key.mesh.is_empty()
            && document.label(label::ORIGIN).is_none();
    let zone = if is_multi_zone {
        document.label(label::ZONE)
    } else {
        None
    };
    match (&document.namespace, &options.mode) {
        (Some(_), _)
            if in_zone && options.is_takeover && document.value["apiVersion"].is_string() =>
        {
            Some("stays in the cluster".to_owned())
        }
        (Some(_), _) if in_zone => Some(
            "belongs to a Kubernetes zone; apply its manifest in the cluster of the Torii zone"
                .to_owned(),
        ),
        (Some(namespace), _) if *namespace != options.system_namespace => Some(format!(
            "is outside --system-namespace {}; apply its manifest in the cluster of the Torii zone",
            options.system_namespace
        )),
        (_, Mode::Global) if !in_zone => None,
        (_, Mode::Zone(_)) if !in_zone => Some("belongs to the global control plane".to_owned()),
        (_, Mode::Zone(name))
            if zone.is_none_or(|zone| zone == options.kuma_zone.as_ref().unwrap_or(name)) =>
        {
            None
        }
        _ => Some(match zone {
            Some(zone) => format!(
                "belongs to zone {zone}; import it into a Torii zone with --context ZONE --zone {zone}"
            ),
            None => "belongs to a zone; import it into a Torii zone with --context ZONE".to_owned(),
        }),
    }
}

/// Returns whether `--mesh` includes the document.
pub(super) fn is_in_selected_mesh(document: &KumaDocument, options: &ImportOptions) -> bool {
    let mesh = match document.kind() {
        "Mesh" => &document.key.name,
        _ => &document.key.mesh,
    };
    mesh.is_empty() || options.meshes.is_empty() || options.meshes.contains(mesh)
}

/// Returns the zone that a document belongs to, which is empty if the input does not name it, or
/// `None` for the global control plane.
pub(super) fn zone_of(document: &KumaDocument, is_multi_zone: bool) -> Option<&str> {
    let kind = registry::by_name(document.kind());
    let in_zone = kind.is_some_and(|kind| kind.descriptor.sync.is_zone_owned())
        || is_multi_zone && was_written_in_zone(document)
        || document.is_copy() && document.lacks_labels();
    in_zone.then(|| document.label(label::ZONE).unwrap_or_default())
}

/// Returns whether a document configures proxies, and is neither status nor generated from it.
pub(super) fn is_configuration(document: &KumaDocument) -> bool {
    match document.kind() {
        "Workload" | "Zone" | "ZoneEgress" | "ZoneIngress" => false,
        "MeshService" => document.label(MANAGED_BY).is_none(),
        "MeshGatewayInstance" => true,
        kind => {
            registry::by_name(kind).is_some_and(|kind| kind.descriptor.access != Access::Internal)
        }
    }
}

/// The federation profiles of `kumactl export` remove the origin label, so the labels that only a
/// zone sets count too.
fn was_written_in_zone(document: &KumaDocument) -> bool {
    let origin = document.label(label::ORIGIN);
    origin == Some(ORIGIN_ZONE)
        || document.label(label::ZONE).is_some()
            && (document.label(label::ENV).is_some() || document.is_copy() && origin.is_none())
}

fn never_imported(document: &KumaDocument, options: &ImportOptions) -> Option<&'static str> {
    let kind = document.kind();
    let name = document.key.name.as_str();
    let role = TokenFamily::from_resource_key(&document.key).map(|(_, role)| role);
    let access = registry::by_name(kind).map(|kind| kind.descriptor.access);
    Some(match (document.foreign_group.as_deref(), kind, name) {
        (Some(gateway_api::GROUP), ..) => {
            "Torii reads Gateway API objects in their cluster; give the Gateway the class torii"
        }
        (_, "MeshGatewayConfig", _) => {
            "Torii takes these settings from the Gateway's infrastructure.parametersRef"
        }
        (Some(_), ..) => "is not a Kuma resource",
        (_, "ContainerPatch", _) => "Torii does not apply it to sidecars",
        (_, "MeshGatewayInstance", _) => "apply its manifest in the cluster of the Torii zone",
        _ if kind.ends_with("Insight") || kind.ends_with("Overview") => {
            "is status, which Torii collects itself"
        }
        _ if access == Some(Access::Internal) => "is internal to a control plane",
        (_, "GlobalSecret", "envoy-admin-ca" | "inter-cp-ca" | "cluster-ca-key") => {
            "is internal to a control plane"
        }
        (_, "GlobalSecret", "admin-user-token") => {
            "Torii keeps its own admin token; Kuma's stays valid through its signing key"
        }
        _ if matches!(role, Some(KeySecretRole::Public(_))) => {
            "Torii derives it from the signing key"
        }
        (_, "Zone", _) if document.spec()["enabled"] != false => {
            "is created when the zone connects"
        }
        (_, "ZoneIngress" | "ZoneEgress" | "Dataplane" | "MeshService", _)
            if options.is_takeover =>
        {
            return None;
        }
        (_, "ZoneIngress" | "ZoneEgress", _) => "is registered by its proxy",
        (_, "Dataplane", _) if !options.include_dataplanes => {
            "is registered by its proxy; --include-dataplanes imports it into a Torii zone"
        }
        (_, "Workload", _) => "is generated by its zone",
        (_, "MeshService", _) if document.label(MANAGED_BY).is_some() => "is generated by its zone",
        (_, "HostnameGenerator", _) if ZONE_GENERATORS.contains(&name) => {
            "is a default that each zone creates"
        }
        // Imported at the global control plane, a zone's policy would apply to every zone.
        _ if document.is_copy() && document.lacks_labels() => {
            "belongs to another control plane, which the input does not name; export with --format universal"
        }
        _ => return None,
    })
}
