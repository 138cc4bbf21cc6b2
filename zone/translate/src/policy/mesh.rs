//! Converts the values of merged targetRef policies, and finds the fields that set them.
//!
//! A policy with a value that Envoy would reject has no items, so callers only need to reconcile
//! values that conflict after merging.

use serde_json::Value;

use torii_ir::{Duration, Source};
use torii_resource::json_kind::{GoDuration, IntOrString};
use torii_resource::targetref::{Merged, merge_json};

/// Returns the source of the value at `path`, such as `http.requestTimeout`.
pub(super) fn source<C>(merged: &Merged<'_, C>, path: &str) -> Source {
    merged.origin(path).into()
}

/// Returns the source of each value at or below `path`, which is empty for the whole configuration.
pub(super) fn sources<C>(merged: &Merged<'_, C>, path: &str) -> Vec<Source> {
    fn leaves(path: &str, value: &Value) -> Vec<String> {
        let Some(fields) = value.as_object().filter(|fields| !fields.is_empty()) else {
            return vec![path.to_owned()];
        };
        let dot = if path.is_empty() { "" } else { "." };
        fields
            .iter()
            .flat_map(|(name, value)| leaves(&format!("{path}{dot}{name}"), value))
            .collect()
    }
    let conf = merge_json(merged.layers().iter().map(|layer| &layer.item.default));
    let value = path
        .split_terminator('.')
        .try_fold(&conf, |value, name| value.get(name));
    let mut paths = value.map(|value| leaves(path, value)).unwrap_or_default();
    paths.sort_unstable();
    paths.iter().map(|path| source(merged, path)).collect()
}

/// Converts a duration, or returns `None` if it is negative or too long for Envoy. One below 1 ms
/// is rounded up, because Envoy would truncate it to zero.
pub(super) fn duration(value: Option<GoDuration>) -> Option<Duration> {
    let nanos = match value?.nanos {
        1..1_000_000 => 1_000_000,
        nanos => nanos,
    };
    Duration::new(
        nanos / 1_000_000_000,
        i32::try_from(nanos % 1_000_000_000).ok()?,
    )
}

/// Converts a duration for a field in which Envoy rejects zero.
pub(super) fn positive_duration(value: Option<GoDuration>) -> Option<Duration> {
    duration(value)?.nonzero()
}

/// Converts a percentage, or returns `None` if it is not from 0 to 100.
pub(super) fn percentage(value: Option<&IntOrString>) -> Option<f64> {
    value?
        .to_f64()
        .filter(|percent| (0.0..=100.0).contains(percent))
}
