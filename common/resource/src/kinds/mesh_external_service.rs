//! MeshExternalService.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};

/// The MeshExternalService kind.
#[derive(Debug)]
pub struct MeshExternalService;

impl JsonKind for MeshExternalService {
    type Spec = serde_json::Map<String, serde_json::Value>;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshExternalService",
        "meshexternalservices",
        &["extsvc"],
        SyncFlags::BOTH,
    );
}
