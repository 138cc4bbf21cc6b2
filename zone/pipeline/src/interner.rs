//! What the renderers of different proxies share.

pub(crate) mod resources;

use std::sync::Arc;

use torii_render::TypeUrl;

use crate::sidecar::SharedSidecarState;
use resources::ResourceInterner;

/// Holds weak references to the xDS resources and the sidecar state in use. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct XdsInterner {
    pub(crate) resources: ResourceInterner,
    pub(crate) sidecars: Arc<SharedSidecarState>,
}

impl XdsInterner {
    /// Returns how many resources of a type the renderers have encoded, including duplicates.
    pub fn encoded(&self, type_url: TypeUrl) -> usize {
        self.resources.count(type_url)
    }
}
