//! MeshAccessLog.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshAccessLog kind.
#[derive(Debug)]
pub struct MeshAccessLog;

impl JsonKind for MeshAccessLog {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshAccessLog", "meshaccesslogs", &["mal"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshAccessLog {
    type Conf = serde_json::Value;
}
