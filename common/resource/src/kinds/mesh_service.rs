//! MeshService.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The MeshService kind.
#[derive(Debug)]
pub struct MeshService;

impl JsonKind for MeshService {
    type Spec = serde_json::Map<String, serde_json::Value>;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshService",
        "meshservices",
        &["msvc"],
        SyncFlags::ACROSS_ZONES,
    );
}
