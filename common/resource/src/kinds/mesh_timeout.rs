//! MeshTimeout.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshTimeout kind.
#[derive(Debug)]
pub struct MeshTimeout;

impl JsonKind for MeshTimeout {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTimeout", "meshtimeouts", &["mt"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshTimeout {
    type Conf = serde_json::Value;
}
