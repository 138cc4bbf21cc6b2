//! Building blocks shared by all overviews.

use jiff::Timestamp;
use serde_json::{Map, Value};
use torii_api_types::inspect::{ProxyCounts, ResourceMetadata};
use torii_resource::Resource;
use torii_resource::redact::RedactionMode;

use crate::resources::redact;

/// Top-level fields of a resource that do not belong to its spec.
const METADATA_FIELDS: [&str; 7] = [
    "type",
    "mesh",
    "name",
    "creationTime",
    "modificationTime",
    "labels",
    "kri",
];

/// Returns the metadata of a resource's overview, and the resource's spec.
pub(super) fn overview(resource: &Resource) -> (ResourceMetadata, Map<String, Value>) {
    let (metadata, spec) = split(resource);
    let r#type = format!("{}Overview", metadata.r#type);
    (ResourceMetadata { r#type, ..metadata }, spec)
}

/// Returns a resource without its spec.
pub(super) fn metadata(resource: &Resource) -> ResourceMetadata {
    split(resource).0
}

fn split(resource: &Resource) -> (ResourceMetadata, Map<String, Value>) {
    let mut spec = match redact::universal(resource, RedactionMode::Masked) {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    let metadata = METADATA_FIELDS
        .iter()
        .filter_map(|name| spec.shift_remove_entry(*name));
    // Every resource in Universal format has these fields.
    let metadata = serde_json::from_value(Value::Object(metadata.collect())).unwrap_or_default();
    (metadata, spec)
}

/// Builds the metadata of an insight that is derived from a mesh and not stored as a resource.
pub(super) fn insight_metadata(kind: &str, mesh: &Resource, name: &str) -> ResourceMetadata {
    ResourceMetadata {
        r#type: kind.to_owned(),
        name: name.to_owned(),
        creation_time: mesh.created.time,
        modification_time: mesh.modified.time,
        ..ResourceMetadata::default()
    }
}

/// Health of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Online,
    /// Some of its inbounds are not ready.
    Degraded,
    Offline,
}

impl Health {
    /// Counts one proxy with this health.
    pub(super) fn add_to(self, counts: &mut ProxyCounts) {
        counts.total += 1;
        match self {
            Self::Online => counts.online += 1,
            Self::Degraded => counts.partially_degraded += 1,
            Self::Offline => counts.offline += 1,
        }
    }
}

/// Converts milliseconds since the Unix epoch. A value out of range becomes the epoch.
pub(super) fn to_time(unix_ms: u64) -> Timestamp {
    let time = i64::try_from(unix_ms).ok();
    time.and_then(|ms| Timestamp::from_millisecond(ms).ok())
        .unwrap_or_default()
}
