//! Finds the fields that name a zone. They do not match a Torii zone that replaces it under another
//! name.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_resource::meta::label;
use torii_resource::tags::SERVICE;

use crate::imported::ENVELOPE_FIELDS;
use crate::source::KumaDocument;
use crate::{items, text};

/// The paths of the fields that name each zone.
pub(super) type ZoneReferences = BTreeMap<String, BTreeSet<String>>;

/// What identifies the zones of an installation inside a longer text.
#[derive(Default)]
pub(super) struct ZoneNames<'a> {
    pub(super) names: BTreeSet<&'a str>,
    /// The zone of each hash in the name of a synced resource, which depends on it (kds §4.7).
    hashes: BTreeMap<&'a str, &'a str>,
}

impl<'a> ZoneNames<'a> {
    /// Collects the zones of a multi-zone installation.
    pub(super) fn new(documents: impl IntoIterator<Item = &'a KumaDocument>) -> Self {
        let mut zones = Self::default();
        for document in documents {
            if document.kind() == "Zone" {
                zones.names.insert(&document.key.name);
            }
            if let Some(zone) = document.label(label::ZONE) {
                zones.names.insert(zone);
                zones
                    .hashes
                    .extend(document.hash.as_deref().zip(Some(zone)));
            }
        }
        zones
    }

    /// Returns the references of a document. `is_global` says that it belongs to the global control
    /// plane of a multi-zone installation, where only users set the zone label.
    pub(super) fn references(&self, document: &KumaDocument, is_global: bool) -> ZoneReferences {
        let mut found = ZoneReferences::new();
        let mut add = |zone: &str, path: &str| {
            if !["", "*"].contains(&zone) {
                let paths = found.entry(zone.to_owned()).or_default();
                paths.insert(path.to_owned());
            }
        };
        for name in [label::ZONES, label::ZONE] {
            if (is_global || name == label::ZONES)
                && let Some(zones) = document.label(name)
            {
                for zone in zones.split(',') {
                    add(zone.trim(), &format!("labels.{name}"));
                }
            }
        }

        let has_envelope = document.value.get("spec").is_none();
        let prefix = if has_envelope { "" } else { "spec." };
        let fields = document.spec().as_object().into_iter().flatten();
        let mut pending: Vec<_> = fields
            .filter(|(name, _)| !(has_envelope && ENVELOPE_FIELDS.contains(&name.as_str())))
            .map(|(name, value)| (format!("{prefix}{name}"), name.as_str(), value))
            .collect();
        while let Some((path, field, value)) = pending.pop() {
            match (field, value) {
                // A proxy's own tags, which its zone sets.
                ("inbound" | "gateway", _) if document.kind() == "Dataplane" => {}
                (_, Value::Object(fields)) => pending.extend(
                    fields
                        .iter()
                        .map(|(name, value)| (format!("{path}.{name}"), &**name, value)),
                ),
                (_, Value::Array(_)) => {
                    for (index, item) in items(value).iter().enumerate() {
                        pending.push((format!("{path}[{index}]"), field, item));
                    }
                }
                // `zones` is a list of a failover rule.
                (label::ZONE | "zones", _) => add(text(value), &path),
                // A service tag contains a namespace, but never a zone.
                (SERVICE, _) => {}
                _ => {
                    for zone in self.in_text(text(value), &document.key.mesh) {
                        add(zone, &path);
                    }
                }
            }
        }
        found
    }

    fn in_text(&self, text: &str, mesh: &str) -> Vec<&'a str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric());
        let hashed = words.filter_map(|word| self.hashes.get(word));
        let named = self
            .names
            .iter()
            .filter(|zone| position(text, zone, mesh).is_some());
        hashed.chain(named).copied().collect()
    }
}

/// Returns where `zone` is one part of a generated name in a resource of `mesh`: of a hostname, a
/// server name, a SPIFFE ID, a KRI, an Envoy cluster name or a list of tags (names §8.1).
pub(super) fn position(text: &str, zone: &str, mesh: &str) -> Option<usize> {
    let spiffe_id = text.strip_prefix("spiffe://");
    // The Mesh's own CA issues spiffe://MESH/SERVICE in every zone.
    if spiffe_id.is_some_and(|id| id.split('/').next() == Some(mesh)) {
        return None;
    }
    let mut positions = text.match_indices(zone).map(|(start, _)| start);
    positions.find(|&start| {
        let before = &text[..start];
        let after = &text[start + zone.len()..];
        let starts_part = before.ends_with(['.', '_'])
            || spiffe_id.is_some() && before.ends_with('/')
            || before
                .strip_suffix('=')
                .is_some_and(|tag| tag.ends_with(label::ZONE));
        starts_part && !after.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '-')
    })
}
