//! MeshRateLimit.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshRateLimit kind.
#[derive(Debug)]
pub struct MeshRateLimit;

impl JsonKind for MeshRateLimit {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshRateLimit", "meshratelimits", &["mrl"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshRateLimit {
    type Conf = serde_json::Value;
}
