//! MeshHTTPRoute.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshHTTPRoute kind.
#[derive(Debug)]
pub struct MeshHTTPRoute;

impl JsonKind for MeshHTTPRoute {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshHTTPRoute",
        "meshhttproutes",
        &["mhttpr"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshHTTPRoute {
    type Conf = serde_json::Value;
}
