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
pub(crate) type StoredResources = BTreeMap<ResourceKey, Value>;

/// What to import, and into which control plane.
#[derive(Clone, Debug)]
pub(crate) struct ImportOptions {
    pub(crate) mode: Mode,
    /// The Kuma zone whose resources a Torii zone gets, if its name is different.
    pub(crate) kuma_zone: Option<String>,
    /// The meshes to import. Empty means all.
    pub(crate) meshes: Vec<String>,
    pub(crate) system_namespace: String,
    pub(crate) include_dataplanes: bool,
    /// Whether the documents are the export of a Kuma zone whose running proxies the zone takes over.
    pub(crate) is_takeover: bool,
    /// Whether the documents come from files, which may lack resources, instead of Kuma's API.
    pub(crate) is_export: bool,
}

/// A Kuma zone, and the Torii zone that replaces it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ZoneRename<'a> {
    pub(crate) old: &'a str,
    pub(crate) new: &'a str,
}

impl ImportOptions {
    /// Returns the two names, which may be equal, if the import is into a zone.
    pub(crate) fn zones(&self) -> Option<ZoneRename<'_>> {
        let Mode::Zone(new) = &self.mode else {
            return None;
        };
        let old = self.kuma_zone.as_ref().unwrap_or(new);
        Some(ZoneRename { old, new })
    }

    /// Returns the two names, if the import is into a zone whose name is not the Kuma zone's.
    pub(crate) fn rename(&self) -> Option<ZoneRename<'_>> {
        self.zones().filter(|zones| zones.old != zones.new)
    }
}
