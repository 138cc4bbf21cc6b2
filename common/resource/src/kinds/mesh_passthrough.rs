//! MeshPassthrough.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshPassthrough kind.
#[derive(Debug)]
pub struct MeshPassthrough;

impl JsonKind for MeshPassthrough {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshPassthrough",
        "meshpassthroughs",
        &["mp"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshPassthrough {
    type Conf = serde_json::Value;
}
