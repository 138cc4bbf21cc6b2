//! MeshLoadBalancingStrategy.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshLoadBalancingStrategy kind.
#[derive(Debug)]
pub struct MeshLoadBalancingStrategy;

impl JsonKind for MeshLoadBalancingStrategy {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshLoadBalancingStrategy",
        "meshloadbalancingstrategies",
        &["mlbs"],
        SyncFlags::BOTH,
    );
}

impl TargetRefKind for MeshLoadBalancingStrategy {
    type Conf = serde_json::Value;
}
