//! MeshTrafficPermission.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshTrafficPermission kind.
#[derive(Debug)]
pub struct MeshTrafficPermission;

impl JsonKind for MeshTrafficPermission {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshTrafficPermission",
        "meshtrafficpermissions",
        &["mtp"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshTrafficPermission {
    type Conf = serde_json::Value;
}
