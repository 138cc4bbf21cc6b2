//! Compares a Kuma global control plane with Torii's, to find what a zone loses when it moves.

use std::collections::BTreeSet;

use serde_json::Value;
use torii_api_types::adoption::{AdoptionChange, AdoptionEffect};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Admitted, Mode, ResourceKey, admit, registry};

use super::imported::ImportedResource;
use super::options::{ACCESS_KINDS, ImportOptions, StoredResources};
use super::ownership;
use super::source::KumaDocument;

/// Returns Kuma's resources that Torii lacks or has in another version, and the security policies
/// that only Torii has in Kuma's meshes. The reasons contain nothing of a spec.
pub fn find(
    documents: &[KumaDocument],
    stored: &StoredResources,
    system_namespace: &str,
) -> Vec<AdoptionChange> {
    let options = ImportOptions {
        mode: Mode::Global,
        kuma_zone: None,
        meshes: Vec::new(),
        system_namespace: system_namespace.to_owned(),
        include_dataplanes: false,
        is_takeover: false,
        is_export: false,
    };
    let is_multi_zone = ownership::is_multi_zone(documents);
    let synced = documents.iter().filter(|document| {
        is_sent_to_zones(&document.key)
            && ownership::skip_reason(document, &options, is_multi_zone).is_none()
    });
    let is_same = |document: &KumaDocument, stored: &Value| {
        let stored = KumaDocument::new(String::new(), stored.clone(), system_namespace);
        normalize(document).is_some_and(|kuma| Some(kuma) == normalize(&stored))
    };
    let mut keys = BTreeSet::new();
    let mut changes = Vec::new();
    for document in synced {
        keys.insert(&document.key);
        let reason = match stored.get(&document.key) {
            None => "it is in Kuma but not in Torii, so the zone deletes it",
            Some(stored) if is_same(document, stored) => continue,
            Some(_) => "it is different in Torii, and the zone loses Kuma's version",
        };
        changes.push(change(&document.key, reason));
    }
    let added = stored.iter().filter(|(key, resource)| {
        ACCESS_KINDS.contains(&key.kind.as_str())
            && keys.contains(&ResourceKey::new("Mesh", "", &key.mesh))
            && !keys.contains(key)
            && resource["labels"][label::ORIGIN] != ORIGIN_ZONE
    });
    let reason = "it is in Torii but not in Kuma, and may allow more than the zone does now";
    changes.extend(added.map(|(key, _)| change(key, reason)));
    changes
}

fn is_sent_to_zones(key: &ResourceKey) -> bool {
    match key.kind.as_str() {
        "Zone" => false,
        "GlobalSecret" => key.name.starts_with("zone-token-"),
        kind => registry::by_name(kind).is_some(),
    }
}

/// Returns what an import of the document would store, or `None` if it is invalid.
fn normalize(document: &KumaDocument) -> Option<Admitted> {
    let (resource, _) = ImportedResource::convert(document, None, &Mode::Global).ok()?;
    admit(&resource.parsed, None, &Mode::Global).ok()
}

fn change(key: &ResourceKey, reason: &str) -> AdoptionChange {
    let kind = key.kind.as_str();
    AdoptionChange {
        effect: if kind == "Mesh" || ACCESS_KINDS.contains(&kind) {
            AdoptionEffect::Weakened
        } else {
            AdoptionEffect::Removed
        },
        resource: key.to_string(),
        reason: reason.to_owned(),
    }
}
