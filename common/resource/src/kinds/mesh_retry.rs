//! MeshRetry.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshRetry kind.
#[derive(Debug)]
pub struct MeshRetry;

impl JsonKind for MeshRetry {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshRetry", "meshretries", &["mr"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshRetry {
    type Conf = serde_json::Value;
}
