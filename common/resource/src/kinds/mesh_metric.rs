//! MeshMetric.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshMetric kind.
#[derive(Debug)]
pub struct MeshMetric;

impl JsonKind for MeshMetric {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshMetric", "meshmetrics", &["mm"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshMetric {
    type Conf = serde_json::Value;
}
