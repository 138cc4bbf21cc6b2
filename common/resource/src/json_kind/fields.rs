//! Field types that many JSON kinds share.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::duration;

/// A duration in Go's syntax.
pub(crate) const DURATION_PATTERN: &str =
    r"^[-+]?(0|(([0-9]+(\.[0-9]*)?|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)$";

/// A duration in Go's syntax, such as `1h30m`. It may be negative, which validators reject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GoDuration {
    /// The length in nanoseconds.
    pub nanos: i64,
}

impl GoDuration {
    /// Returns the duration, or `None` if it is negative.
    pub fn to_std(self) -> Option<std::time::Duration> {
        let nanos = u64::try_from(self.nanos).ok()?;
        Some(std::time::Duration::from_nanos(nanos))
    }
}

impl<'de> Deserialize<'de> for GoDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let text = value.as_str().ok_or("a unit is missing");
        let nanos = text.and_then(duration::parse_nanos).map_err(|cause| {
            D::Error::custom(format!("must be a duration such as 5s or 1h30m: {cause}"))
        })?;
        Ok(Self { nanos })
    }
}

impl serde::Serialize for GoDuration {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}ns", self.nanos))
    }
}

impl JsonSchema for GoDuration {
    fn schema_name() -> Cow<'static, str> {
        "GoDuration".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": DURATION_PATTERN})
    }
}

/// Kubernetes' `IntOrString`, which Kuma uses for ports, percentages and factors. A fraction must
/// be quoted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, serde::Serialize)]
#[serde(
    untagged,
    expecting = "must be an integer or a string; quote a fraction, as in \"0.5\""
)]
pub enum IntOrString {
    /// An integer.
    Int(i32),
    /// A name, or a decimal number.
    String(String),
}

impl IntOrString {
    /// Returns the value as a finite number, or `None` if it is not one.
    pub fn to_f64(&self) -> Option<f64> {
        match self {
            Self::Int(number) => Some(f64::from(*number)),
            Self::String(text) => text.parse().ok().filter(|number: &f64| number.is_finite()),
        }
    }
}

impl fmt::Display for IntOrString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => number.fmt(f),
            Self::String(text) => text.fmt(f),
        }
    }
}

impl JsonSchema for IntOrString {
    fn schema_name() -> Cow<'static, str> {
        "IntOrString".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": ["integer", "string"]})
    }
}
