//! MeshMultiZoneService.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The MeshMultiZoneService kind.
#[derive(Debug)]
pub struct MeshMultiZoneService;

impl JsonKind for MeshMultiZoneService {
    type Spec = serde_json::Map<String, serde_json::Value>;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshMultiZoneService",
        "meshmultizoneservices",
        &["mzsvc"],
        SyncFlags::GLOBAL_TO_ZONE,
    );
}
