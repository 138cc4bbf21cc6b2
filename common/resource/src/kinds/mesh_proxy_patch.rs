//! MeshProxyPatch.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshProxyPatch kind.
#[derive(Debug)]
pub struct MeshProxyPatch;

impl JsonKind for MeshProxyPatch {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshProxyPatch",
        "meshproxypatches",
        &["mpp"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshProxyPatch {
    type Conf = serde_json::Value;
}
