//! The inputs of an import that its plan and its reports share.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_resource::{Mode, ResourceKey};

/// Kinds whose absence can let requests through.
pub(super) const ACCESS_KINDS: [&str; 4] = [
    "MeshPassthrough",
    "MeshTLS",
    "MeshTrafficPermission",
    "TrafficPermission",
];

/// What Torii has before the import, in Universal format.
pub type StoredResources = BTreeMap<ResourceKey, Value>;

/// What to import, and into which control plane.
#[derive(Clone, Debug)]
pub struct ImportOptions {
    /// The role of the control plane that receives the import.
    pub mode: Mode,
    /// The Kuma zone whose resources a Torii zone gets, if its name is different.
    pub kuma_zone: Option<String>,
    /// The meshes to import. Empty means all.
    pub meshes: Vec<String>,
    /// The namespace of Kuma's control plane on Kubernetes.
    pub system_namespace: String,
    /// Whether Dataplanes are imported too.
    pub include_dataplanes: bool,
    /// Whether the documents are the export of a Kuma zone whose running proxies the zone takes over.
    pub is_takeover: bool,
    /// Whether the documents come from files, which may lack resources, instead of Kuma's API.
    pub is_export: bool,
}

/// A Kuma zone, and the Torii zone that replaces it.
#[derive(Clone, Copy, Debug)]
pub struct ZoneRename<'a> {
    /// The name in Kuma.
    pub old: &'a str,
    /// The name in Torii.
    pub new: &'a str,
}

impl ImportOptions {
    /// Returns the two names, which may be equal, if the import is into a zone.
    pub fn zones(&self) -> Option<ZoneRename<'_>> {
        let Mode::Zone(new) = &self.mode else {
            return None;
        };
        let old = self.kuma_zone.as_ref().unwrap_or(new);
        Some(ZoneRename { old, new })
    }

    /// Returns the two names, if the import is into a zone whose name is not the Kuma zone's.
    pub fn rename(&self) -> Option<ZoneRename<'_>> {
        self.zones().filter(|zones| zones.old != zones.new)
    }
}
