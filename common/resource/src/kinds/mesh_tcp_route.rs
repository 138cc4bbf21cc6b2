//! MeshTCPRoute.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshTCPRoute kind.
#[derive(Debug)]
pub struct MeshTCPRoute;

impl JsonKind for MeshTCPRoute {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTCPRoute", "meshtcproutes", &["mtcpr"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshTCPRoute {
    type Conf = serde_json::Value;
}
