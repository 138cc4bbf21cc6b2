//! MeshCircuitBreaker.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshCircuitBreaker kind.
#[derive(Debug)]
pub struct MeshCircuitBreaker;

impl JsonKind for MeshCircuitBreaker {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshCircuitBreaker",
        "meshcircuitbreakers",
        &["mcb"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshCircuitBreaker {
    type Conf = serde_json::Value;
}
