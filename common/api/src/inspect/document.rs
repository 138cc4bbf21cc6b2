//! JSON building blocks shared by all overviews.

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use torii_resource::Resource;
use torii_resource::redact::RedactionMode;

use crate::resources::redact;

/// Metadata fields of a resource. All other fields belong to its spec.
const METADATA_FIELDS: [&str; 6] = [
    "type",
    "mesh",
    "name",
    "creationTime",
    "modificationTime",
    "labels",
];

/// Builds an overview: the resource's metadata with the overview type, its spec under `field`, and
/// its insight, if any.
pub(super) fn overview(resource: &Resource, field: &str, insight: Option<Value>) -> Value {
    let Value::Object(mut fields) = redact::universal(resource, RedactionMode::Masked) else {
        return Value::Null;
    };
    let mut document = take_metadata(&mut fields);
    document.insert(
        "type".to_owned(),
        format!("{}Overview", resource.key.kind.as_str()).into(),
    );
    fields.remove("kri");
    document.insert(field.to_owned(), fields.into());
    if let Some(insight) = insight {
        document.insert(format!("{field}Insight"), insight);
    }
    document.into()
}

/// Builds the metadata of an insight that is derived from a mesh and not stored as a resource.
pub(super) fn insight_metadata(kind: &str, mesh: &Resource, name: &str) -> Map<String, Value> {
    let mut document = Map::new();
    document.insert("type".to_owned(), kind.into());
    document.insert("name".to_owned(), name.into());
    for (field, stamp) in [
        ("creationTime", &mesh.created),
        ("modificationTime", &mesh.modified),
    ] {
        document.insert(field.to_owned(), stamp.time.to_string().into());
    }
    document
}

/// Returns a resource without its spec.
pub(super) fn metadata(resource: &Resource) -> Value {
    match redact::universal(resource, RedactionMode::Masked) {
        Value::Object(mut fields) => take_metadata(&mut fields).into(),
        other => other,
    }
}

fn take_metadata(fields: &mut Map<String, Value>) -> Map<String, Value> {
    let names = METADATA_FIELDS.iter();
    names
        .filter_map(|name| fields.remove_entry(*name))
        .collect()
}

/// Proxy counts by health. Zeros are omitted from the JSON, as in Kuma.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct HealthCounts {
    pub(super) online: usize,
    pub(super) degraded: usize,
    pub(super) offline: usize,
}

/// Health of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Online,
    /// Some of its inbounds are not ready.
    Degraded,
    Offline,
}

impl HealthCounts {
    pub(super) fn add(&mut self, health: Health) {
        match health {
            Health::Online => self.online += 1,
            Health::Degraded => self.degraded += 1,
            Health::Offline => self.offline += 1,
        }
    }

    pub(super) fn total(self) -> usize {
        self.online + self.degraded + self.offline
    }

    pub(super) fn to_json(self) -> Value {
        let counts = [
            ("total", self.total()),
            ("online", self.online),
            ("partiallyDegraded", self.degraded),
            ("offline", self.offline),
        ];
        non_zero_counts(counts)
    }
}

/// Builds a JSON object from the non-zero counts.
pub(super) fn non_zero_counts<'a>(counts: impl IntoIterator<Item = (&'a str, usize)>) -> Value {
    let counts = counts.into_iter().filter(|(_, number)| *number > 0);
    let counts: Map<_, _> = counts
        .map(|(name, number)| (name.to_owned(), json!(number)))
        .collect();
    counts.into()
}

/// Formats milliseconds since the Unix epoch as Kuma does.
pub(super) fn format_time(unix_ms: u64) -> Value {
    let time = i64::try_from(unix_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.map_or(Value::Null, |time| time.to_string().into())
}
