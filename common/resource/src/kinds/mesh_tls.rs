//! MeshTLS.

use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::targetref::TargetRefKind;

/// The MeshTLS kind.
#[derive(Debug)]
pub struct MeshTLS;

impl JsonKind for MeshTLS {
    type Spec = crate::targetref::validate::UntypedSpec;

    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTLS", "meshtlses", &["mtls"], SyncFlags::BOTH);
}

impl TargetRefKind for MeshTLS {
    type Conf = serde_json::Value;
}
