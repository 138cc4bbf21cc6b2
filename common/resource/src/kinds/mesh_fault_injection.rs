//! MeshFaultInjection.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshFaultInjection kind.
#[derive(Debug)]
pub struct MeshFaultInjection;

impl JsonKind for MeshFaultInjection {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshFaultInjection",
        "meshfaultinjections",
        &["mfi"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshFaultInjection {
    type Conf = serde_json::Value;
}
