//! Test helpers.

use std::sync::Arc;

use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

/// Parses a document into a resource for the index.
pub(crate) fn resource(text: &str) -> Arc<Resource> {
    let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}
