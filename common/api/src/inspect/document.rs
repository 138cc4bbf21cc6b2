//! The forms that all overviews have in common. PURE.

use jiff::Timestamp;
use serde_json::{Map, Value, json};
use torii_resource::Resource;
use torii_resource::redact::RedactionMode;

use crate::resources::redact;

/// Fields of a document's metadata; all others are of its spec.
const META: [&str; 6] = [
    "type",
    "mesh",
    "name",
    "creationTime",
    "modificationTime",
    "labels",
];

/// A resource's metadata under the type of its overview, its spec in a field of its own, and its insight, if there is one.
pub(super) fn overview(resource: &Resource, field: &str, insight: Option<Value>) -> Value {
    let Value::Object(mut fields) = redact::universal(resource, RedactionMode::Masked) else {
        return Value::Null;
    };
    let mut document = meta(&mut fields);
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

/// The document of something that is known of a mesh, and is no resource itself.
pub(super) fn insight(kind: &str, mesh: &Resource, name: &str) -> Map<String, Value> {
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

/// A resource without its spec.
pub(super) fn metadata(resource: &Resource) -> Value {
    match redact::universal(resource, RedactionMode::Masked) {
        Value::Object(mut fields) => meta(&mut fields).into(),
        other => other,
    }
}

fn meta(fields: &mut Map<String, Value>) -> Map<String, Value> {
    let taken = META.iter();
    taken
        .filter_map(|name| fields.remove_entry(*name))
        .collect()
}

/// A number in all, and by health. Kuma writes no zeros.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) online: usize,
    pub(super) degraded: usize,
    pub(super) offline: usize,
}

/// Health of a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Online,
    /// Some of its inbounds are out of use.
    Degraded,
    Offline,
}

impl Count {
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

    pub(super) fn document(self) -> Value {
        let parts = [
            ("total", self.total()),
            ("online", self.online),
            ("partiallyDegraded", self.degraded),
            ("offline", self.offline),
        ];
        numbers(parts)
    }
}

/// An object of numbers, without those that are zero.
pub(super) fn numbers<'a>(parts: impl IntoIterator<Item = (&'a str, usize)>) -> Value {
    let parts = parts.into_iter().filter(|(_, number)| *number > 0);
    let parts: Map<_, _> = parts
        .map(|(name, number)| (name.to_owned(), json!(number)))
        .collect();
    parts.into()
}

/// A time in milliseconds since 1970 as Kuma writes it.
pub(super) fn time(unix_ms: u64) -> Value {
    let time = i64::try_from(unix_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.map_or(Value::Null, |time| time.to_string().into())
}
