//! Merges configurations, and finds the policy that set each value (targetref §2.6).

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use torii_core::{ResourceRef, Source};

use super::{PolicyItem, TargetRefPolicy};

/// One item of one policy.
#[derive(Clone, Copy, Debug)]
pub struct Layer<'a> {
    /// The policy.
    pub policy: &'a Arc<TargetRefPolicy>,
    /// The item.
    pub item: &'a PolicyItem,
}

impl<'a> Layer<'a> {
    /// Pairs `policy` with each of `items`, which must be its own.
    pub fn all(
        policy: &'a Arc<TargetRefPolicy>,
        items: &'a [PolicyItem],
    ) -> impl Iterator<Item = Self> + Clone {
        items.iter().map(move |item| Self { policy, item })
    }

    /// Returns the location of a field of the item's `default`. `path` has dots between names, and
    /// is empty for the whole `default`.
    pub fn origin(&self, path: &str) -> FieldOrigin<'a> {
        let dot = if path.is_empty() { "" } else { "." };
        FieldOrigin {
            policy: self.policy,
            field: format!("{}.default{dot}{path}", self.item.field),
        }
    }

    /// Returns whether the item's `default` has a value at `path`.
    pub fn sets(&self, path: &str) -> bool {
        let mut names = path.split_terminator('.');
        let found = names.try_fold(&self.item.default, |value, name| value.get(name));
        found.is_some()
    }
}

/// The policy field that set a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldOrigin<'a> {
    /// The policy.
    pub policy: &'a TargetRefPolicy,
    /// The path of the field, such as `spec.to[0].default.http.requestTimeout`.
    pub field: String,
}

impl From<FieldOrigin<'_>> for Source {
    fn from(origin: FieldOrigin<'_>) -> Self {
        ResourceRef::from(origin.policy).field(origin.field)
    }
}

/// A configuration that was merged from at least one item.
#[derive(Clone, Debug)]
pub struct Merged<'a, C> {
    /// The result.
    pub conf: C,
    /// The strongest layer.
    last: Layer<'a>,
    layers: Vec<Layer<'a>>,
}

impl<'a, C: DeserializeOwned> Merged<'a, C> {
    /// Merges layers that are ordered from weakest to strongest. Returns `None` if there are none,
    /// or if `C` is not their type.
    pub fn new(layers: Vec<Layer<'a>>) -> Option<Self> {
        let last = *layers.last()?;
        let merged = merge_json(layers.iter().map(|layer| &layer.item.default));
        let conf = serde_json::from_value(merged).ok()?;
        Some(Self { conf, last, layers })
    }
}

impl<'a, C> Merged<'a, C> {
    /// Returns the merged items, weakest first.
    pub fn layers(&self) -> &[Layer<'a>] {
        &self.layers
    }

    /// Returns the field that set the value at `path`, such as `http.requestTimeout`. If no item
    /// sets it, returns the `default` of the strongest item.
    pub fn origin(&self, path: &str) -> FieldOrigin<'a> {
        match self.layers.iter().rfind(|layer| layer.sets(path)) {
            Some(layer) => layer.origin(path),
            None => self.last.origin(""),
        }
    }
}

/// Merges configurations in order: objects by key, lists whose name starts with `append` by
/// concatenation, and anything else by replacement.
pub fn merge_json<'a>(confs: impl IntoIterator<Item = &'a Value>) -> Value {
    let mut merged = Value::Object(Map::new());
    for conf in confs {
        merge_field("", &mut merged, conf);
    }
    merged
}

fn merge_field(name: &str, merged: &mut Value, next: &Value) {
    match (merged, next) {
        (_, Value::Null) => {}
        (Value::Object(merged), Value::Object(next)) => {
            for (name, value) in next {
                merge_field(name, merged.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::Array(merged), Value::Array(next)) if name.starts_with("append") => {
            merged.extend_from_slice(next);
        }
        (merged, _) => *merged = next.clone(),
    }
}
