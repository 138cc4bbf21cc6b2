//! MeshHealthCheck.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshHealthCheck kind.
#[derive(Debug)]
pub struct MeshHealthCheck;

impl JsonKind for MeshHealthCheck {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshHealthCheck",
        "meshhealthchecks",
        &["mhc"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshHealthCheck {
    type Conf = serde_json::Value;
}
