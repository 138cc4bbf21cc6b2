//! Helpers of this crate's tests.

use serde_json::Value;
use torii_resource::{Resource, ResourceKey, Stamp};

/// Returns an object named `NAME.NAMESPACE`.
pub(crate) fn object(kind: &str, name: &str, labels: &[(&str, &str)], spec: &Value) -> Resource {
    Resource {
        key: ResourceKey::new(kind, "", name),
        labels: labels.iter().copied().collect(),
        spec: spec.to_string().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}
