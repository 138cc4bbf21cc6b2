//! Renders the configuration of the gateway named `floor` with the same renderers that zones use.

use std::error::Error;
use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_pipeline::render_gateway;
use torii_render::XdsSnapshot;
use torii_resource::admission::admit;
use torii_resource::format::universal;
use torii_resource::{Mode, Resource, Revision, Stamp};

/// Returns the gateway's xDS snapshot for the given resource documents.
///
/// # Errors
/// Fails if a document is invalid or the documents do not define the gateway.
pub fn render(documents: &[String]) -> Result<XdsSnapshot, Box<dyn Error>> {
    let mode = Mode::Zone("floor".to_owned());
    let mut index = Index::new("floor");
    for (number, document) in documents.iter().enumerate() {
        for document in universal::parse(document, "bench")? {
            let parsed = document.resource;
            // Bypass the write path: a zone would reject global kinds, but the index accepts them.
            let admitted =
                admit(&parsed, None, &mode).map_err(|violations| violations.to_string())?;
            let stamp = Stamp {
                revision: Revision(number as u64 + 1),
                ..Stamp::default()
            };
            let resource = Resource {
                key: parsed.key.clone(),
                labels: admitted.labels,
                spec: admitted.spec,
                created: stamp,
                modified: stamp,
            };
            index.apply([(parsed.key, Some(Arc::new(resource)))]);
        }
    }
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "floor".to_owned(),
    };
    let view = index
        .view(&id)
        .ok_or("baseline gateway not found in the index")?;
    Ok(render_gateway(&view).resources)
}
