//! MeshTrace.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshTrace kind.
#[derive(Debug)]
pub struct MeshTrace;

impl JsonKind for MeshTrace {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTrace", "meshtraces", &["mtr"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshTrace {
    type Conf = serde_json::Value;
}
